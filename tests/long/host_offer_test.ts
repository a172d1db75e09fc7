// SPDX-License-Identifier: GPL-2.0-or-later
/** Whatever passes a dry run starts, and whatever libvirt starts passes. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import type { Reduction } from "../../scripts/lab/reduced_qemu.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import {
  compareWithLibvirt,
  type Definition,
  definitions,
  reductions,
  SMALL,
} from "../lab/support/reduced_hosts.ts";
import { FAST_POLLING, TestLab } from "../lab/support/test_lab.ts";
import { SEED } from "../support/drawn_seed.ts";
import { walkLength } from "../support/walk_length.ts";

const FIRST: Reduction = { modules: ["hw-display-qxl"], devices: ["lsi53c895a"], firmware: "q35" };
/** The first reduction strands one of these, so that every seed sees both verdicts. */
const FIXED: readonly Definition[] = ["vga", "qxl"].map((video) => ({
  flags: `${SMALL} --disk size=8MiB --video ${video} --net bridge=br0,model=virtio`,
  devices: [],
}));

Deno.test("dry runs of starts, creates and restores agree with libvirt on reduced hosts", async (t) => {
  await using lab = await TestLab.up({ hosts: 1, timeScale: FAST_POLLING });
  await using cluster = await LabCluster.start(lab);
  const draw = <T>(arbitrary: fc.Arbitrary<T>, numRuns: number) =>
    fc.sample<T>(arbitrary, { seed: SEED, numRuns, plugins: [fc.unbiased()] });
  const tally = await compareWithLibvirt(
    await CliHost.set(cluster),
    [...FIXED, ...await draw(definitions, walkLength("VIRTX_TEST_VMS", { short: 2, long: 12 }))],
    [FIRST, ...await draw(reductions, walkLength("VIRTX_TEST_HOSTS", { short: 1, long: 5 }))],
  );
  await t.step(`both verdicts were seen: ${JSON.stringify(tally)}`, () => {
    assert.ok(tally.started > 0 && tally.refused > 0 && tally.substituted > 0);
  });
});
