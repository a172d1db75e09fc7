// SPDX-License-Identifier: GPL-2.0-or-later
/** libguestfs is slow without KVM, so this checks the disk that it is given. A long test reads files. */
import assert from "node:assert/strict";
import { CliHost } from "../../support/cli_host.ts";
import { LabCluster } from "../../support/lab_cluster.ts";
import { TestLab } from "../../support/test_lab.ts";

/** Takes guestfish's first command, which adds the drive, and copies that drive. */
const COPYING_GUESTFISH = `#!/bin/bash
read -r line
socket=$(printf %b "$(grep -o 'server:unix:[^" ]*' <<< "$line")")
qemu-img convert -f raw -O raw "nbd+unix://?socket=\${socket#server:unix:}" /tmp/drive.raw
echo 'libguestfs: error: only copied' >&2
exit 1
`;

Deno.test("snapshot files reads a snapshot's own disk while the guest runs, and leaves no reader", async () => {
  await using lab = await TestLab.up({ hosts: 1 });
  await lab.host(1).exec(["install", "-D", "/dev/stdin", "/tmp/bin/guestfish"], { stdin: COPYING_GUESTFISH });
  await lab.host(1).exec([
    "mount",
    "-t",
    "overlay",
    "-o",
    "lowerdir=/tmp/bin:/usr/bin",
    "overlay",
    "/usr/bin",
  ]);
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

  for (const byte of [1, 2]) {
    assert.match((await desk.sh(`virtx snapshot files db with${byte} /`)).stderr, /only copied/);
    await desk.must(`qemu-io -f raw -c 'read -P ${byte} 1M 1M' /tmp/drive.raw`);
  }
  // A reader's lock would keep the merges from writing.
  await desk.must("virtx snapshot delete db with1 --yes && virtx snapshot delete db with2 --yes");
});
