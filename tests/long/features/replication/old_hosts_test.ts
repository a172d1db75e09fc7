// SPDX-License-Identifier: GPL-2.0-or-later
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { versionBefore } from "../../support/version_before.ts";

Deno.test("a host of 0.3.0 gets no replicated VM, and is reported", async () => {
  const executable = await versionBefore("b9548cb0");
  await using sites = await TwoSites.up(3);
  const a = sites.desk(1);
  await sites.replicatedVm("web");
  await sites.hosts.killDaemon(3);
  await sites.hosts.startDaemon(3, { executable });
  await a.shows("virtx problem list", /virt3 could start replicated VMs/);
  await sites.refuses(1, "virtx vm migrate web --host virt3", /replica/);
  await a.must("virtx vm create --name db --host virt1 --cpu-model maximum --memory 64MiB --disk size=1MiB");
  await sites.refuses(1, "virtx vm replicate db --to b", /virt3 could start it without asking/);
});
