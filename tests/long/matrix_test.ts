// SPDX-License-Identifier: GPL-2.0-or-later
import { Ceph } from "../../scripts/lab/ceph.ts";
import { type Kind, KINDS } from "../lab/support/matrix/kinds.ts";
import { runColumn } from "../lab/support/matrix/run.ts";
import { labSite } from "../lab/support/matrix/site.ts";
import { TwoSites } from "../lab/support/two_sites.ts";

/** lvm_matrix_test.ts has the column of LVM. */
const COLUMNS = (Object.keys(KINDS) as Kind[]).filter((kind) => kind !== "LVM");
const FILE_COLUMNS = COLUMNS.filter((kind) => kind !== "RBD");

if (FILE_COLUMNS.length > 0) {
  Deno.test("each job on each kind of VM with disk files", async (t) => {
    await using sites = await TwoSites.up(3, { sanlock: true });
    const site = await labSite(sites);
    for (const kind of FILE_COLUMNS) await runColumn(t, site, kind);
  });
}

if (COLUMNS.includes("RBD")) {
  Deno.test("each job on a VM on Ceph", async (t) => {
    await using sites = await TwoSites.up(3, { sanlock: true });
    await runColumn(t, await labSite(sites, await Ceph.ofLab(sites.lab.lab.record)), "RBD");
  });
}
