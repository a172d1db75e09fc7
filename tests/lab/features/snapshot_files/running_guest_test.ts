// SPDX-License-Identifier: GPL-2.0-or-later
/** libguestfs is slow without KVM, so this checks the disk that it is given. A long test reads files. */
import { CliHost } from "../../support/cli_host.ts";
import { installCopyingGuestfish, requireSnapshotByte } from "../../support/copying_guestfish.ts";
import { LabCluster } from "../../support/lab_cluster.ts";
import { TestLab } from "../../support/test_lab.ts";

Deno.test("snapshot files reads a snapshot's own disk while the guest runs, and leaves no reader", async () => {
  await using lab = await TestLab.up({ hosts: 1 });
  await installCopyingGuestfish(lab.host(1));
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  const flags = "-q --memory 64MiB --cpu-model maximum --disk size=8MiB --start";
  const uuid = (await desk.must(`virtx vm create --name db ${flags}`)).trim();
  const device = "/machine/peripheral/ua-M_t_virtio__0/virtio-backend";
  const write = (byte: number) =>
    desk.must(`virsh qemu-monitor-command ${uuid} --hmp 'qemu-io -d ${device} "write -P ${byte} 1M 1M"'`);
  for (const byte of [1, 2]) {
    await write(byte);
    await desk.must(`virtx snapshot create db with${byte}`);
  }
  await write(3);

  for (const byte of [1, 2]) await requireSnapshotByte(desk, "db", `with${byte}`, byte);
  // A reader's lock would keep the merges from writing.
  await desk.must("virtx snapshot delete db with1 --yes && virtx snapshot delete db with2 --yes");
});
