// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { untilJoined } from "../lab/support/leased_lab.ts";
import { TwoSites } from "../lab/support/two_sites.ts";
import { dependentSteps } from "../support/dependent_steps.ts";

/** Neither the order of their names, nor that of their creation. */
const START_ORDER = ["db", "app", "cache"];
const ALL = "cache app db";
const DELAY_S = 6;

Deno.test("commands start VMs in their start order, also if their client is killed", async (t) => {
  const step = dependentSteps(t);
  await using sites = await TwoSites.up(3, { sanlock: true });
  await untilJoined(sites.hosts);
  const desk = sites.desk(1);
  const uuids = new Map<string, string>();
  const rules = { cache: "", app: "--start-order 2", db: `--start-order 1 --start-delay ${DELAY_S}s` };
  for (const [name, rule] of Object.entries(rules)) {
    const flags = `--cpu-model maximum --memory 64MiB --disk size=1MiB --host virt3 --autostart yes ${rule}`;
    uuids.set(name, (await desk.must(`virtx vm create -q --name ${name} ${flags}`)).trim());
  }
  const untilRunning = (n: number, name: string): Promise<void> =>
    sites.desk(n).shows(`sleep 0.5; virsh domstate ${uuids.get(name)}`, /running/).catch(async (cause) => {
      const { stdout } = await sites.desk(n).sh("virtx vm list; virtx operation list -o yaml --limit 10");
      throw new Error(`${name} does not run on host ${n}:\n${stdout}`, { cause });
    });
  /** By the start times of the QEMU processes on a host. */
  const requireOrder = async (n: number): Promise<void> => {
    const [db = 0, app = 0, cache = 0] = await Array.fromAsync(START_ORDER, async (name) => {
      await untilRunning(n, name);
      const pid = `$(cat /run/libvirt/qemu/${uuids.get(name)}.pid)`;
      return Number(await sites.desk(n).must(`sed 's/.*) //' /proc/${pid}/stat | cut -d' ' -f20`)) / 100;
    });
    assert.ok(app - db >= DELAY_S && cache > app, `started at ${[db, app, cache]}`);
    await sites.desk(n).shows("virtx operation list --state running -o name | wc -l", /^0/);
  };
  const stopAll = async (): Promise<void> =>
    assert.equal(
      await desk.must("virtx vm stop app db cache --force"),
      "cache: stopped\napp: stopped\ndb: stopped\n",
    );
  /** Kills a command when it reports its first start. */
  const killed = (line: string): Promise<string> =>
    desk.must(
      `: >said; ${line} >said 2>&1 & until grep started said; do kill -0 $! || { cat said; exit 1; }; sleep 0.1; done; kill -KILL $!`,
    );

  await step("the CLI, also across a crash of virtxd", async () => {
    assert.match(
      await killed(`virtx vm start ${ALL} --host virt1`),
      /db: migrated from virt3 to virt1, and started/,
    );
    await (await sites.withoutDaemon(1))[Symbol.asyncDispose]();
    await requireOrder(1);
  });

  await step("apply", async () => {
    await desk.must("virtx export site");
    await stopAll();
    await killed("virtx apply site --yes");
    await requireOrder(1);
  });
});
