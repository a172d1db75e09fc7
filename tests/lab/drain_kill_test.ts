// SPDX-License-Identifier: GPL-2.0-or-later
/** The short form of the first test in tests/long/drain_test.ts. */
import assert from "node:assert/strict";
import { dependentSteps } from "../support/dependent_steps.ts";
import { CliHost } from "./support/cli_host.ts";
import {
  DRAIN_TIMEOUT_MS,
  killDuringDrain,
  killDuringResume,
  startIdleVm,
  whereabouts,
} from "./support/interrupted_drain.ts";
import { MigrationCluster } from "./support/migration_cluster.ts";

const MOVABLE = ["vm1", "vm2", "vm3", "vm4", "vm5", "vm6"];

Deno.test("a drain and its resume finish, although virtxd is killed during both", async (t) => {
  const step = dependentSteps(t);
  await using up = await MigrationCluster.up(2);
  const desk = await CliHost.set(up.cluster, 2);
  const assertMovableOn = async (host: string) =>
    assert.deepEqual(await whereabouts(desk), [
      "tagged running virt1",
      ...MOVABLE.map((name) => `${name} running ${host}`),
    ]);
  await desk.must("virtx host set virt1 --tags gpu");
  await startIdleVm(desk, "tagged", "--custom virtx.host-tags=gpu");
  for (const name of MOVABLE) await startIdleVm(desk, name);
  await up.cluster.agreed();

  await step("the drain moves what can move, and says why the rest stays", async () => {
    await desk.must("virtx host drain virt1 --bandwidth 1MiB --parallel 1 --no-wait");
    await killDuringDrain(desk, [0, 2]);
    const { code, stdout, stderr } = await desk.sh(
      "virtx host drain virt1 --status -o wide",
      DRAIN_TIMEOUT_MS,
    );
    assert.equal(code, 1, stderr);
    assert.match(stdout, /^tagged +stayed +virt1 .*it lacks the tag "gpu"/m);
    await assertMovableOn("virt2");
  });

  await step("the resume brings all back", async () => {
    await killDuringResume(desk);
    await assertMovableOn("virt1");
  });
});
