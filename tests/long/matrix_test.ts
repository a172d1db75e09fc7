// SPDX-License-Identifier: GPL-2.0-or-later
import { Ceph } from "../../scripts/lab/ceph.ts";
import { type Kind, KINDS } from "../lab/support/matrix/kinds.ts";
import { ALL_JOBS, type Column, runColumn } from "../lab/support/matrix/run.ts";
import { labSite } from "../lab/support/matrix/site.ts";
import { TwoSites } from "../lab/support/two_sites.ts";
import { SEED } from "../support/drawn_seed.ts";
import { IS_LONG, sampleOf } from "../support/walk_length.ts";

/** In the short form, a kind gets two jobs in one state. */
function columnOf(kind: Kind): Column {
  const seed = 100 * SEED + 2 * Object.keys(KINDS).indexOf(kind);
  return { kind, jobs: sampleOf(ALL_JOBS, 2, seed), states: sampleOf([false, true], 1, seed + 1) };
}

/**
 * The short form has the kinds that all_features_test.ts lacks. tests/platforms/lvm_matrix_test.ts has the
 * column of LVM.
 */
const FILE_KINDS: readonly Kind[] = IS_LONG
  ? (Object.keys(KINDS) as Kind[]).filter((kind) => kind !== "LVM" && kind !== "RBD")
  : ["raw", "adopted"];

Deno.test("jobs on each kind of VM with disk files", async (t) => {
  await using sites = await TwoSites.up(3, { sanlock: true });
  const site = await labSite(sites);
  for (const kind of FILE_KINDS) await runColumn(t, site, columnOf(kind));
});

// The tests of Ceph have most of these jobs.
Deno.test("jobs on a VM on Ceph", { ignore: !IS_LONG }, async (t) => {
  await using sites = await TwoSites.up(3, { sanlock: true });
  await runColumn(t, await labSite(sites, await Ceph.ofLab(sites.lab.lab.record)), columnOf("RBD"));
});
