// SPDX-License-Identifier: GPL-2.0-or-later
/** Changes of a running guest, each checked from inside it. They work with both kinds of firmware. */
import assert from "node:assert/strict";
import { ExitCode } from "../../../lib/cli/core/exit_code.ts";
import { delay } from "../../../lib/std/delay.ts";
import type { dependentSteps } from "../../support/dependent_steps.ts";
import type { ServingGuest } from "./serving_guest.ts";

/** What the VM needs for them. */
export const EDITABLE = "--cpus 1 --max-cpus 2 --max-memory 1GiB --cdrom none";

export const DATA = "/vms/ds/web1/data.qcow2";
const MAC = "52:54:00:00:13:01";
const CARD = `$(grep -l ${MAC} /sys/class/net/*/address | cut -d / -f 5)`;

/** At the end the guest has one more disk, one more interface, and 640 MiB. */
export async function editGuest(step: ReturnType<typeof dependentSteps>, guest: ServingGuest): Promise<void> {
  const { cli, uuid } = guest;
  const update = (flags: string) => cli.must(`virtx vm update web1 --apply now-or-refuse ${flags}`);
  const liveXml = () => cli.must(`virsh dumpxml ${uuid}`);

  await step("a guest that has just started has nothing pending", async () => {
    assert.deepEqual(await guest.pending(), []);
    assert.match(await cli.must("virtx vm modernize web1"), /up to date/);
  });

  await step("disks are added, enlarged, limited and removed", async () => {
    const scsi = "/vms/ds/web1/scsi.raw";
    // With an I/O thread, some QEMUs would only get the limit at their next start.
    await update(`--disk ${DATA},size=8MiB,iothread=no --disk ${scsi},size=4MiB,bus=virtio-scsi`);
    await guest.shows("cat /sys/block/vdb/size /sys/block/sd?/size", /^16384 8192$/);
    await guest.run("echo precious > /dev/vdb; sync");
    await update(`--disk ${DATA},size=16MiB,iops=500,bandwidth=10MiB`);
    await guest.shows("cat /sys/block/vdb/size; head -n 1 /dev/vdb", /^32768 precious$/);
    assert.match(
      await cli.must(`virsh blkdeviotune ${uuid} ${DATA}`),
      /total_bytes_sec *: 10485760\n.*total_iops_sec *: 500\n/s,
    );
    assert.match((await cli.sh(`virtx vm update web1 --disk ${DATA},size=8MiB`)).stderr, /cannot shrink/);
    await update(`--remove-disk ${scsi} --storage`);
    await guest.shows("ls /sys/block", /^(?!.*sd)/);
    assert.equal((await cli.sh(`test -e ${scsi}`)).code, 1);
  });

  await step("a disk is not left to a guest without its definition", async () => {
    const { code, stderr } = await cli.sh(`virtx vm update web1 --remove-disk ${DATA} --apply next`);
    assert.equal(code, ExitCode.conflict);
    assert.match(stderr, /cannot remove disk/);
  });

  await step("an interface is added, its link is pulled, and another one is removed", async () => {
    const other = "52:54:00:00:13:02";
    await update(`--net bridge=br0,mac=${MAC} --net bridge=br0,mac=${other}`);
    await guest.shows(`ip link set ${CARD} up; cat /sys/class/net/${CARD}/carrier`, /^1$/);
    await update(`--net mac=${MAC},link=down --remove-net ${other}`);
    await guest.shows(
      `cat /sys/class/net/${CARD}/carrier; grep -c ${other} /sys/class/net/*/address`,
      /^0(?!.*:1)/,
    );
    await update(`--net mac=${MAC},link=up`);
    await guest.shows(`cat /sys/class/net/${CARD}/carrier`, /^1$/);
  });

  await step("a CD is inserted and ejected", async () => {
    await cli.must("truncate -s 1M /vms/ds/a.iso");
    await update("--cdrom /vms/ds/a.iso");
    const medium = () => cli.must(`virsh qemu-monitor-command --hmp ${uuid} info block`);
    assert.match(await medium(), /a\.iso/);
    await update("--cdrom none");
    assert.doesNotMatch(await medium(), /a\.iso/);
  });

  await step("a CPU comes, and without KVM it stays until the next start", async () => {
    await update("--cpus 2");
    // Newer kernels only keep room for more CPUs under a hypervisor that they know, which TCG is not.
    const hasRoom = (await guest.run("cat /sys/devices/system/cpu/possible")) !== "0";
    if (hasRoom) await guest.shows("cat /sys/devices/system/cpu/present", /^0-1$/);
    else await guest.shows("dmesg | grep lapic", /Unable to map lapic/);
    assert.match(await cli.must("virtx vm update web1 --cpus 1"), /at its next start.*without KVM/);
    await update("--cpus 2");
  });

  await step("memory shrinks, and grows beyond that of the start", async () => {
    const total = async () =>
      Math.round(Number(/\d+/.exec(await guest.run("grep MemTotal /proc/meminfo"))) / 1024);
    const before = await total();
    for (const mib of [320, 640]) {
      await update(`--memory ${mib}MiB`);
      await cli.shows(`virsh dumpxml ${uuid}`, new RegExp(`<currentMemory unit='KiB'>${mib * 1024}<`));
      assert.equal(await total() - before, mib - 384);
    }
  });

  await step("what a guest cannot get is told, and waits for its next start", async () => {
    const flags = "--cpu-model qemu64 --description 'our shop' --custom tier=web";
    const { stderr } = await cli.sh(`virtx vm update web1 ${flags} --dry-run`);
    assert.match(
      stderr,
      /^now: change the description\nnow: .*custom fields\nat the next start: change the CPU model/m,
    );
    assert.equal(
      (await cli.sh(`virtx vm update web1 ${flags} --apply now-or-refuse`)).code,
      ExitCode.conflict,
    );
    assert.doesNotMatch(await liveXml(), /our shop/);
    assert.match(
      await cli.must(`virtx vm update web1 ${flags}`),
      /changed; at its next start: change the CPU model/,
    );
    assert.match(await liveXml(), /our shop/);
    assert.deepEqual(await guest.pending(), ["change the CPU model"]);
    assert.match(await cli.must("virtx vm list --custom-name tier -o name"), /web1/);
    await update("--cpu-model maximum");
    assert.deepEqual(await guest.pending(), []);
  });

  await step("if a step fails, the guest and the definition are as before", async () => {
    const before = await cli.must("virtx vm export web1");
    const flags =
      `--remove-net ${MAC} --disk /vms/ds/web1/lost.qcow2,size=4MiB --net bridge=missing0,mac=52:54:00:00:13:03`;
    assert.match(
      (await cli.sh(`virtx vm update web1 ${flags}`)).stderr,
      /cannot add a NIC on missing0/,
    );
    assert.equal(await cli.must("virtx vm export web1"), before);
    assert.deepEqual(await guest.pending(), []);
    assert.equal((await cli.sh("test -e /vms/ds/web1/lost.qcow2")).code, 1);
    await guest.shows("cat /sys/class/net/*/address", new RegExp(MAC));
  });

  await step("a failed update does not give the guest what was pending before", async () => {
    await cli.must("virtx vm update web1 --memory 256MiB --apply next");
    const flags = "--memory 640MiB --net bridge=missing0,mac=52:54:00:00:13:03";
    assert.match((await cli.sh(`virtx vm update web1 ${flags}`)).stderr, /missing0/);
    await delay(2_000); // a balloon would have begun by now
    assert.deepEqual(await guest.pending(), ["change the memory from 640 MiB to 256 MiB"]);
    await update("--memory 640MiB");
  });

  await step("a disk that virsh has given to the guest stays", async () => {
    await cli.must(`truncate -s 1M /vms/ds/own.raw && virsh attach-disk ${uuid} /vms/ds/own.raw vdx --live`);
    await update("--custom tier=shop");
    assert.deepEqual(await guest.pending(), ['remove disk "/vms/ds/own.raw"']);
    await guest.shows("ls /sys/block", /vdc/);
    await cli.must(`virsh detach-disk ${uuid} vdx --live`);
    await cli.shows(`virsh domblklist ${uuid}`, /^(?![^]*own)/);
  });
}
