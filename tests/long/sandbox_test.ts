// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { IscsiTarget } from "../../scripts/lab/iscsi_target.ts";
import { heldLeases, untilHeld } from "../lab/support/leased_lab.ts";
import { Lun } from "../lab/support/lun.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { WriterDisk } from "../lab/support/writer_guest.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { Desk } from "./support/desk.ts";
import { SandboxedDaemon } from "./support/sandboxed_daemon.ts";

const CHAP = { user: "vms", password: "correct-horse-12" };
const DEVICE = "/dev/mapper/data";

Deno.test("leases, iSCSI, LUNs and pools work within the sandbox of virtxd's unit", async (t) => {
  await using lun = await Lun.create(8, "naa.600140500000000000000000000000f1");
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  await using daemons = new AsyncDisposableStack();
  const [one, two] = [new Desk(lab.host(1)), new Desk(lab.host(2))];
  for (const { host } of [one, two]) {
    await lun.map(host, DEVICE);
    await host.exec(["sh", "-ec", "mkdir -p /vms/fast /vms/ds/fast; mount --bind /vms/fast /vms/ds/fast"]);
  }
  const target = await IscsiTarget.start(one.host, { luns: [{ number: 1, mib: 8 }], chap: CHAP });
  const written = await WriterDisk.install(target.file(1));
  const first = daemons.use(await SandboxedDaemon.start(one.host));
  const second = daemons.use(await SandboxedDaemon.start(two.host));
  const step = dependentSteps(t);

  await step("systemd confines it", async () => {
    const proc = `/proc/${await first.property("MainPID")}`;
    assert.match(
      await one.must(`cat ${proc}/status`),
      /^NoNewPrivs:\s+1$.*^Seccomp:\s+2$/ms,
    );
    assert.match(await one.must(`cat ${proc}/mounts`), /^\S+ \/proc\/sys \S+ ro\b/m);
    assert.match(await one.must(`cat ${proc}/uid_map`), /^0 +0 +4294967295$/);
  });

  await step("a pool is added, and a portal is asked with a secret", async () => {
    await one.shows("virtx storage add /vms/ds/fast", /virt1 +ok.*virt2 +ok/s);
    await one.must(`printf %s ${CHAP.password} | virtx secret set san --portal ${target.portal} --user vms
      virtx storage allow 'iscsi://${target.portal}/*/*' ${lun.name}`);
    await two.shows(`virtx storage iscsi discover ${target.portal}`, /:disks\/1 +8 ?MiB/);
  });

  await step("a VM with each kind of disk runs under its leases, and migrates live", async () => {
    await one.must(`virtx vm create --name db --host virt1 --cpu-model maximum --memory 64MiB \\
      --disk ${target.url(1)} --disk size=8MiB,pool=fast --disk path=${DEVICE}
      virtx vm start db`);
    await written.writtenSince({ writer: 0, sequence: 0, starts: 0 });
    const leases = await heldLeases(one.host);
    assert.equal(leases.length, 4);
    await one.must("virtx vm rescan db; virtx vm migrate db --host virt2");
    await untilHeld(two.host, leases);
    await untilHeld(one.host, []);
    await one.shows("virtx lease list", /^db +vm +held +virt2 /m);
  });

  await step("it is deleted, and its LUN is wiped, under leases that virtxd holds itself", async () => {
    await two.must("virtx vm kill db --yes; virtx vm delete db --storage --yes");
    await lun.fill();
    await two.shows(`virtx storage wipe ${lun.name} --mode zero --yes && echo done`, /^done$/m);
    assert.equal(await lun.filledMiB(), 0);
    assert.equal(await one.must("ls /vms/lock"), "__VIRTX__DISKS__\ntiming.json");
  });

  await step("neither has been restarted, or been refused anything", async () => {
    for (const daemon of [first, second]) {
      assert.equal(await daemon.property("NRestarts"), "0");
      assert.doesNotMatch(
        await daemon.log(),
        /not permitted|permission denied|read-only file|"level":"error"/i,
      );
    }
  });
});
