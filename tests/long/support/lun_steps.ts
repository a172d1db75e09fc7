// SPDX-License-Identifier: GPL-2.0-or-later
/** The steps of kernel_hosts_test.ts with whole LUNs. Each needs what the previous one has left. */
import assert from "node:assert/strict";
import { WriterDisk } from "../../lab/support/writer_guest.ts";
import {
  FENCED_LUN,
  type KernelHost,
  type KernelHosts,
  NVME,
  PATIENCE_MS,
  POOL_LUN,
  PORTAL,
  SMALL_VM,
  TARGET,
} from "./kernel_hosts.ts";
import { checkScene } from "../../support/cli_documents.ts";

const FENCED = `/dev/disk/by-id/wwn-0x${FENCED_LUN.name}`;

/** Whether the LUN takes a write of a host. The first attempt may only collect the news of a change. */
async function writes({ guest }: KernelHost): Promise<boolean> {
  const write = `dd if=/dev/zero of=${FENCED} bs=4k seek=100 count=1 oflag=direct`;
  return (await guest.run(`${write} || ${write}`)).code === 0;
}

export const LOGIN_STEPS: Readonly<Record<string, (hosts: KernelHosts) => Promise<void>>> = {
  async "all hosts log in to a target, and find a new LUN by a rescan"(hosts) {
    const { one, two } = hosts;
    await hosts.addLun(POOL_LUN);
    checkScene("storage iscsi login", await one.virtx(`storage iscsi login ${PORTAL} ${TARGET} -o json`));
    await two.shows("storage list", new RegExp(`wwn-0x${POOL_LUN.name} .*virt1, virt2`));
    await hosts.addLun(FENCED_LUN);
    checkScene("storage iscsi rescan", await two.virtx("storage iscsi rescan -o json"));
    await one.shows("storage list", new RegExp(`wwn-0x${FENCED_LUN.name} .*virt1, virt2`));
  },
};

/** They follow LOGIN_STEPS, and no later step needs them. */
export const LUN_STEPS: Readonly<Record<string, (hosts: KernelHosts) => Promise<void>>> = {
  async "a guest migrates on a fenced LUN, and a start takes the LUN from the other host"(hosts) {
    const { one, two, directory } = hosts;
    const disk = await WriterDisk.install(`${directory}/lun${FENCED_LUN.number}`);
    const before = await disk.marker();
    await one.virtx(`vm create --name db ${SMALL_VM} --disk ${FENCED} --host virt1`);
    await two.virtx(`storage fence ${FENCED_LUN.name} on`);
    await one.virtx("vm start db");
    await disk.writtenSince(before, PATIENCE_MS);
    assert.deepEqual([await writes(one), await writes(two)], [true, false]);
    await one.migrate("db", two);
    await disk.writtenSince(before, PATIENCE_MS);
    assert.equal((await disk.marker()).starts, 1);
    assert.equal(await disk.secondWriter(), undefined);
    await two.virtx("vm kill db --yes");
    await two.virtx("vm start db");
    assert.deepEqual([await writes(one), await writes(two)], [false, true]);
    await two.refuses(`storage iscsi logout ${PORTAL} ${TARGET} --host virt2`, /belongs to VM "db"/);
    await two.virtx("vm kill db --yes");
    await two.virtx("vm delete db --yes");
  },

  async "a guest that may reserve its LUN gets qemu-pr-helper, but no fence"({ one }) {
    const create = `vm create --name raw ${SMALL_VM} --disk path=${FENCED},device=lun --host virt1`;
    const uuid = (await one.virtx(`${create} -q`)).trim();
    await one.refuses("vm start raw", /is fenced, but the guest shares it or may reserve it itself/);
    await one.virtx(`storage fence ${FENCED_LUN.name} off`);
    assert.ok(await writes(one));
    await one.virtx("vm start raw");
    const managers = await one.guest.must(
      `virsh qemu-monitor-command ${uuid} '{"execute":"query-pr-managers"}'`,
    );
    assert.match(managers, /"connected":true/);
    await one.guest.must("pgrep qemu-pr-helper");
    await one.virtx("vm kill raw --yes");
    await one.virtx("vm delete raw --yes");
  },

  async "an NVMe drive is known by its name, is wiped, and has a guest that migrates"(hosts) {
    const { one, two, directory } = hosts;
    const path = `/dev/disk/by-id/nvme-${NVME}`;
    await hosts.addNvme();
    await two.shows("storage list", new RegExp(`${path} +ok .*virt1, virt2`));
    await one.refuses(`storage fence ${NVME} on`, /persistent reservations/); // Linux 6.1's target has none
    await two.virtx(`storage wipe ${NVME} --yes`);
    assert.ok((await Deno.readFile(`${directory}/nvme`)).every((byte) => byte === 0));
    const disk = await WriterDisk.install(`${directory}/nvme`);
    const before = await disk.marker();
    await two.virtx(`vm create --name fast ${SMALL_VM} --disk ${path} --host virt2`);
    await two.virtx("vm start fast");
    await disk.writtenSince(before, PATIENCE_MS);
    await two.migrate("fast", one);
    await disk.writtenSince(before, PATIENCE_MS);
    assert.equal(await disk.secondWriter(), undefined);
    await one.virtx("vm kill fast --yes");
    await one.virtx("vm delete fast --yes");
  },
};
