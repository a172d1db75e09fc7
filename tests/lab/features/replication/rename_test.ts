// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { TwoSites } from "../../support/two_sites.ts";

Deno.test("the replica of a renamed and deleted VM is selected by its last name only", async () => {
  await using sites = await TwoSites.up();
  const source = sites.desk(1);
  await source.must("virtx vm create --name trial --memory 64MiB --cpu-model maximum --disk size=1MiB");
  await source.must("virtx vm replicate trial --to b --every 1d");
  await sites.until(1, "trial", ({ synced }) => synced > 0);
  await source.must("virtx vm update trial --name ledger && virtx replica sync ledger");
  await source.must("virtx vm delete ledger --storage --yes");
  for (const site of [1, 2]) {
    await sites.refuses(site, "virtx replica delete trial --yes", /There is no replica "trial"/);
    assert.equal(await sites.desk(site).must("virtx replica list -o name"), "ledger\n");
  }
  await source.must("virtx replica delete ledger --yes");
  assert.equal(await sites.desk(2).must("virtx replica list -o name"), "");
});
