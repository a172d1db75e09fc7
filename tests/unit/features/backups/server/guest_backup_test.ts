// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { VirtxError } from "../../../../../lib/model/error.ts";
import { Freezes } from "../../../../../lib/vm/guest/freezes.ts";
import { replaced } from "../../../../support/cli_in_process.ts";
import { jobSite } from "./job_site.ts";
import { BACKUP, MIB } from "./stopped_site.ts";

Deno.test("a backup's bandwidth limit is in force before its guest can write again", async () => {
  await using site = await jobSite();
  const { vms, host: { hypervisor } } = site.host;
  const vm = await site.create("web");
  await vms.boot(vm, { cloud_init: [] });

  // libvirt's test driver has no backup jobs.
  const calls: string[] = [];
  hypervisor.diskCapacity = () => Promise.resolve(4 * MIB);
  hypervisor.backups.begin = () => Promise.resolve(void calls.push("begin"));
  hypervisor.backups.limit = (_vm, _disk, bytesPerSecond) => {
    calls.push(`limit to ${bytesPerSecond / MIB} MiB/s`);
    return Promise.resolve(true);
  };
  using _thawed = replaced(Freezes.prototype, "whileFrozen", async (_vm, task) => {
    await task();
    throw new VirtxError("refused", "the guest was thawed");
  });
  await assert.rejects(site.backups.take(vm, { ...BACKUP, bandwidthMiB: 5 }), /the guest was thawed/);
  assert.deepEqual(calls, ["begin", "limit to 5 MiB/s"]);
});
