// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Leases and iSCSI as users have them: virtxd within the limits of its unit, Debian's sanlock with softdog,
 * and the kernel's NFS. The first host serves /vms and the LUN, and the second one is a client of both.
 */
import assert from "node:assert/strict";
import { joinCommand } from "../../scripts/lab/bare_host.ts";
import { heldLeases } from "../lab/support/leased_lab.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { CREATE, Desk } from "./support/real_desk.ts";

const TARGET = "iqn.2026-01.test.lab:disks";
const PASSWORD = "correct-horse-12";
const SERVE_LUN = `systemctl start tgt; truncate --size=8M /var/lib/lun
admin() { tgtadm --lld=iscsi "$@"; }
admin --mode=target --op=new --tid=1 --targetname=${TARGET}
admin --mode=logicalunit --op=new --tid=1 --lun=1 --backing-store=/var/lib/lun
admin --mode=account --op=new --user=vms --password=${PASSWORD}
admin --mode=account --op=bind --tid=1 --user=vms
admin --mode=target --op=bind --tid=1 --initiator-address=ALL`;
/** KVM within an emulated processor would be slower still. */
const PREPARE = `mkdir -p /etc/virtxd; echo 'domain-type = "qemu"' >/etc/virtxd/virtxd.toml`;

Deno.test("leases and iSCSI work within virtxd's unit, and on the kernel's NFS", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, bare: true, real: true });
  const [server, client] = [new Desk(lab.host(1)), new Desk(lab.host(2))];
  const portal = server.host.address;
  const step = dependentSteps(t);
  const leaseCounts = () =>
    Promise.all([server, client].map(async ({ host }) => (await heldLeases(host)).length));
  /** Has the guest's QEMU write a byte to the LUN, and makes sure that it has arrived. */
  const writes = async (desk: Desk, byte: number) => {
    const write =
      `qemu-io -d /machine/peripheral/ua-U_U_virtio__0/virtio-backend "write -P ${byte} 4096 512"`;
    await desk.must(`virsh qemu-monitor-command "$(virsh list --uuid)" --hmp '${write}'`);
    assert.equal(await server.must("od -An -tu1 -j4096 -N1 /var/lib/lun"), String(byte));
  };

  await step("init and join set leases up, and the doctor only advises a shorter lease time", async () => {
    for (const desk of [server, client]) await desk.must(PREPARE);
    await client.must(joinCommand(await server.must("virtxd init --leases")).join(" "));
    const said = await client.shows("virtxd doctor", /are in order/);
    assert.match(said, /The NFS server of \/vms keeps the locks of a lost host for 90 s/);
    assert.equal(await client.must("cat /sys/class/watchdog/watchdog0/state"), "active");
    assert.match(await client.must("virtx storage check /vms"), /virt1 +ok.*virt2 +ok/s);
  });

  await step("a VM with a file and an iSCSI disk runs under its leases", async () => {
    await server.must(SERVE_LUN);
    await client.must(`printf %s ${PASSWORD} | virtx secret set san --portal ${portal} --user vms`);
    await client.must(`virtx storage allow 'iscsi://${portal}/*/*'`);
    await client.shows(`virtx storage iscsi discover ${portal}`, /:disks\/1 +8 ?MiB/);
    await client.must(`${CREATE} db --host virt2 --disk iscsi://${portal}/${TARGET}/1; virtx vm start db`);
    assert.deepEqual(await leaseCounts(), [0, 3]);
    await writes(client, 1);
  });

  await step("the other host is refused its leases, and names their holder", async () => {
    const xml = await client.must('virsh dumpxml --inactive "$(virsh list --uuid)"');
    // Without disks, neither QEMU's lock nor a missing secret can be the reason.
    const stdin = xml.replace(/<disk .*<\/disk>/s, "");
    const { stderr } = await server.host.run(["virsh", "create", "/dev/stdin"], { stdin });
    assert.match(stderr, /Failed to acquire lock/);
    await server.shows("virtx lease list", /^db +vm +held +virt2 /m);
  });

  await step("it migrates live in both directions, and its leases go with it", async () => {
    await client.must("virtx vm migrate db --host virt1");
    assert.deepEqual(await leaseCounts(), [3, 0]);
    await writes(server, 2);
    await server.must("virtx vm migrate db --host virt2");
    assert.deepEqual(await leaseCounts(), [0, 3]);
  });

  await step("the guest keeps its leases while virtxd and the NFS server restart", async () => {
    const [guests, pid] = [await client.guests(), await client.property("MainPID")];
    await client.must(`kill -KILL ${pid}`);
    await server.must("systemctl restart nfs-server");
    await client.restarted(pid);
    await client.shows("virtx storage check /vms", /virt1 +ok.*virt2 +ok/s);
    await client.shows("virtx vm get db", /^Guarded by:? +a lease$/m);
    assert.equal(await client.guests(), guests);
    await writes(client, 3);
  });

  await step("after a reboot virtxd starts the VM, which libvirt's autostart cannot", async () => {
    // It has nothing that would shut down, for which libvirt would wait.
    await client.must('virsh autostart "$(virsh list --uuid)"; virtx vm kill db --yes');
    await client.reboot();
    await client.shows("journalctl -b -u virtxd -o cat", /VM started with its host/);
    assert.deepEqual(await leaseCounts(), [0, 3]);
    await writes(client, 4);
  });

  await step("after a power cut the other host takes it over, once its leases have expired", async () => {
    await client.host.crash();
    await server.shows("virtx vm register db --host virt1 --yes", /host virt2 holds lease/);
    await server.shows("virtx lease list", /^db +vm +expired +virt2 /m);
    await server.must("virtx vm register db --host virt1 --yes; virtx vm start db");
    await writes(server, 5);
  });

  await step("its leases end with it", async () => {
    await server.must("virtx vm kill db --yes; virtx vm delete db --storage --yes");
    assert.equal(await server.must("ls /vms/lock"), "__VIRTX__DISKS__\ntiming.json");
    assert.equal(await server.must("systemctl --failed --no-legend"), "");
  });
});
