// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { MigrationState } from "../../lib/model/enums.ts";
import type { MigrationInfo, VmMigrateOptions } from "../../lib/model/vm.ts";
import { until } from "../../scripts/lab/until.ts";
import { MigrationCluster, Traveller } from "../lab/support/migration_cluster.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { sampleOf } from "../support/walk_length.ts";

/** MiB/s that any guest writes, however busy the machine is. */
const SLOW = 3;

Deno.test("a migration ends by the measures that are allowed if the guest writes too fast", async (t) => {
  const step = dependentSteps(t);
  await using up = await MigrationCluster.up(2);
  const { cluster } = up;
  const web = await Traveller.create(cluster, "web");
  await web.boot();
  let at = 1;
  const other = () => 3 - at;
  /** Migrates to the other host. Returns the result, and all reports in between. */
  const migrate = async (options: Partial<VmMigrateOptions>) => {
    await web.begin(other(), { bandwidth: 16, ...options }, other());
    return await web.followed(other());
  };
  /**
   * Migrates so slowly that any guest writes too fast, until a report matches. Then the migration may end.
   */
  const hurried = async (
    convergence: VmMigrateOptions["convergence"],
    isTold: (progress: MigrationInfo["progress"]) => boolean,
  ) => {
    await web.begin(other(), { bandwidth: SLOW, convergence }, other());
    await until(`${convergence} to help`, async () => {
      const info = await web.info(other());
      assert.ok(info.te === 0, JSON.stringify(info));
      return isTold(info.progress) || undefined;
    }, 300_000);
    await cluster.host(at).exec(["virsh", "migrate-setspeed", web.vm, "1000"]);
    return await web.followed(other());
  };
  const arrives = async (end: MigrationInfo) => {
    assert.deepEqual([end.state, end.reason], [MigrationState.completed, ""]);
    at = other();
    await web.restsOn(at);
    await web.answersOn(at);
  };
  const stays = async (end: MigrationInfo, state: MigrationState, reason: RegExp) => {
    assert.equal(end.state, state, end.reason);
    assert.match(end.reason, reason);
    await web.restsOn(at);
    await web.answersOn(at);
  };

  await web.dirty(at, [12, 12]);
  const measures: readonly (readonly [name: string, check: () => Promise<void>])[] = [
    ["given up, if nothing else may be done", async () => {
      const { end } = await migrate({ convergence: ["giveup"], bandwidth: SLOW });
      await stays(
        end,
        MigrationState.failed,
        /^given up: the guest writes faster than its memory is sent: pass \d/,
      );
    }],
    ["let stand still for longer", async () => {
      const { end } = await hurried(["downtime"], ({ downtimelimit }) => downtimelimit >= 600);
      await arrives(end);
    }],
    ["slowed down", async () => {
      const { end } = await hurried(["throttle"], ({ throttle }) => throttle > 0);
      await arrives(end);
    }],
  ];
  for (const [name, check] of sampleOf(measures, 1)) await step(name, check);
  await step("given up when the time is over", async () => {
    const { end } = await migrate({ convergence: ["downtime"], deadline: 2 });
    await stays(end, MigrationState.failed, /^given up: it exceeded its time limit of 2 s: /);
    assert.ok(end.te - end.ts < 10_000, `${end.te - end.ts} ms`);
  });
  await step("let run at the target before its memory is there, when the time is over", async () => {
    const { end } = await migrate({ convergence: ["throttle", "postcopy"], deadline: 2 });
    await arrives(end);
  });
});
