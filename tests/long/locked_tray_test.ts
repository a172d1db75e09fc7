// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { GuestConsole } from "../../scripts/lab/guest_console.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";

Deno.test("a CD that the guest has locked is only ejected by force", async () => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  const uuid = await desk.createGuest("web");
  await desk.must(
    "truncate -s 1M /vms/ds/cd.iso && virtx vm update web --disk path=/vms/ds/cd.iso,bus=virtio-scsi",
  );
  await desk.must("virtx vm start web");
  await using terminal = await GuestConsole.open(desk.host, uuid);
  await terminal.up();
  // Linux locks the drive while it is open.
  await terminal.send("run exec 9</dev/sr0; sleep 600 >/dev/null 2>&1 & echo locked");
  await terminal.expect(/guest ran: locked/);

  const { stderr } = await desk.sh("virtx vm update web --cdrom none");
  assert.match(stderr, /the guest has locked the drive.*--force-eject/);
  assert.match(await desk.must(`virsh domblklist ${uuid}`), /cd\.iso/);
  await desk.must("virtx vm update web --cdrom none --force-eject");
  assert.doesNotMatch(await desk.must(`virsh domblklist ${uuid}`), /cd\.iso/);
});
