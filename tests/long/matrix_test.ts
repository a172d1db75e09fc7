// SPDX-License-Identifier: GPL-2.0-or-later
import { Ceph } from "../../scripts/lab/ceph.ts";
import { type Kind, KINDS } from "../lab/support/matrix/kinds.ts";
import { ALL_JOBS, type Column, runColumn } from "../lab/support/matrix/run.ts";
import { labSite } from "../lab/support/matrix/site.ts";
import { TwoSites } from "../lab/support/two_sites.ts";
import { SEED } from "../support/drawn_seed.ts";
import { sampleOf } from "../support/walk_length.ts";

/** In the short form, each kind gets two jobs in one state. */
function columnOf(kind: Kind): Column {
  const seed = 100 * SEED + 2 * Object.keys(KINDS).indexOf(kind);
  return { kind, jobs: sampleOf(ALL_JOBS, 2, seed), states: sampleOf([false, true], 1, seed + 1) };
}

/** tests/platforms/lvm_matrix_test.ts has the column of LVM. */
const FILE_KINDS = (Object.keys(KINDS) as Kind[]).filter((kind) => kind !== "LVM" && kind !== "RBD");

Deno.test("jobs on each kind of VM with disk files", async (t) => {
  await using sites = await TwoSites.up(3, { sanlock: true });
  const site = await labSite(sites);
  for (const kind of FILE_KINDS) await runColumn(t, site, columnOf(kind));
});

Deno.test("jobs on a VM on Ceph", async (t) => {
  await using sites = await TwoSites.up(3, { sanlock: true });
  await runColumn(t, await labSite(sites, await Ceph.ofLab(sites.lab.lab.record)), columnOf("RBD"));
});
