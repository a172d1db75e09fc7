// SPDX-License-Identifier: GPL-2.0-or-later
/** The tests that kernel_luns_test.ts runs inside a guest. They change its kernel for good. */
import assert from "node:assert/strict";
import { VirtxError } from "../../../lib/model/error.ts";
import { Libc } from "../../../lib/posix/libc.ts";
import { lunRecords } from "../../../lib/registry/lun_record.ts";
import { BlockDevices } from "../../../lib/storage/drivers/lun/block_devices.ts";
import { OpenIscsi } from "../../../lib/storage/drivers/iscsi/open_iscsi.ts";
import { wipeDevice } from "../../../lib/storage/drivers/lun/wipe.ts";
import { IscsiSessions } from "../../../lib/vm/luns/iscsi_sessions.ts";
import { LunFences } from "../../../lib/vm/luns/lun_fences.ts";
import { until } from "../../../scripts/lab/until.ts";
import { deviceWorker } from "../../support/device_worker.ts";
import { localTree } from "../../support/local_tree.ts";
import { run } from "../../support/run.ts";

const PATIENCE_MS = 300_000;
const TARGET = "iqn.2026-01.test.lab:disks";
const PASSWORD = "Secret$&=#'word12";

/**
 * The kernel's own target has one LUN, which three initiators reach as sda, sdb and sdc. Linux only makes
 * registrations that outlast a loss of power, which this target has.
 */
const THREE_INITIATORS = `
modprobe -a target_core_file tcm_loop sd_mod
mount -t configfs none /sys/kernel/config
mkdir -p /var/target/pr /proc/1/root/var/target/pr # the kernel's threads have another root
store=/sys/kernel/config/target/core/fileio_0/lun
mkdir -p $store
echo fd_dev_name=/tmp/lun,fd_dev_size=16777216 > $store/control
echo 1 > $store/enable
echo 0123456789abcdef0123456789abcdef > $store/wwn/vpd_unit_serial
for n in 1 2 3; do
  port=/sys/kernel/config/target/loopback/naa.500140500000000$n/tpgt_1
  mkdir -p $port/lun/lun_0
  echo naa.500140510000000$n > $port/nexus
  ln -s $store $port/lun/lun_0/lun
done`;

/** sda and sdb become two paths of one host. $0 is the name of the LUN. */
const MULTIPATH = `
modprobe -a dm_multipath dm_round_robin
dmsetup create both --noudevsync --uuid "mpath-3$0" \\
  --table "0 32768 multipath 0 0 1 1 round-robin 0 2 1 /dev/sda 1 /dev/sdb 1"
dmsetup mknodes`;

const VOLUME = `
export DM_DISABLE_UDEV=1
wipefs --all --quiet /dev/sdc
vgcreate --devices /dev/sdc pool /dev/sdc
lvcreate --devices /dev/sdc --name one --size 4m pool
dd if=/dev/urandom of=/dev/mapper/pool-one bs=1M count=4 oflag=direct`;

const STEPS = { rate: 0, signal: new AbortController().signal, beforeStep: () => Promise.resolve() };

const CHAP_TARGET = `
modprobe -a iscsi_tcp sd_mod crc32c_generic
echo InitiatorName=iqn.2026-01.test.lab:host > /etc/iscsi/initiatorname.iscsi
iscsid
tgtd --iscsi portal=127.0.0.1:3260
for _ in $(seq 300); do tgtadm --mode=system --op=show && break; sleep 1; done
truncate -s 16M /tmp/lun1 /tmp/lun2
admin() { tgtadm --lld=iscsi "$@"; }
admin --mode=target --op=new --tid=1 --targetname=${TARGET}
admin --mode=logicalunit --op=new --tid=1 --lun=1 --backing-store=/tmp/lun1
admin --mode=account --op=new --user=lab "--password=$0"
admin --mode=account --op=bind --tid=1 --user=lab
admin --mode=target --op=bind --tid=1 --initiator-address=ALL`;

function definition(path: string, device = "disk"): string {
  return `<domain type='qemu'><name>vm</name><uuid>${crypto.randomUUID()}</uuid><memory unit='MiB'>64</memory>
  <os><type arch='x86_64' machine='pc'>hvm</type></os><devices><disk type='block' device='${device}'>
  <driver name='qemu' type='raw'/><source dev='${path}'/><target dev='sda' bus='scsi'/></disk></devices></domain>`;
}

/** The devices that take a write. The first attempt may only collect the news of a change. */
async function writable(paths: readonly string[]): Promise<readonly string[]> {
  const write = "dd if=/dev/urandom of=$0 bs=4k count=1 oflag=direct 2>/dev/null";
  const script = `if ${write} || ${write}; then echo $0; fi`;
  const found = [];
  for (const path of paths) found.push((await run("sh", "-c", script, path)).trim());
  return found.filter((path) => path !== "");
}

Deno.test("only the host that has started a VM, and the targets of its migrations, write to a fenced LUN", async (t) => {
  await run("sh", "-ec", THREE_INITIATORS);
  using libc = Libc.open();
  const devices = new BlockDevices(libc, ["/dev/*", "/dev/mapper/*"], deviceWorker);
  const storage = { devices, paths: devices };
  const records = lunRecords(localTree(await Deno.makeTempDir(), libc));
  const paths = ["/dev/sda", "/dev/sdb", "/dev/sdc"] as const;
  const [a, b, c] = paths;
  await until(
    "the LUN to appear",
    () => paths.every((path) => devices.worldWideName(path)) || undefined,
    PATIENCE_MS,
  );
  let isLeaseHeld = false;
  const host = () =>
    new LunFences({
      host: crypto.randomUUID(),
      lunRecords: records,
      storage,
      leases: {
        underLease: (_keys, work) =>
          isLeaseHeld ? Promise.reject(new VirtxError("conflict", "held")) : work(),
      },
    });
  const [one, two, three] = [host(), host(), host()];

  await one.seize(definition(a), "start");
  assert.deepEqual(await writable(paths), paths, "no fence was asked for");
  await two.set(b, true);
  await one.seize(definition(a), "start");
  assert.deepEqual(await writable(paths), [a], "after a start");
  assert.ok(await two.join([b]));
  assert.deepEqual(await writable(paths), [a, b], "in a migration");
  isLeaseHeld = true;
  await assert.rejects(three.seize(definition(c), "start"), { message: /held/ });
  isLeaseHeld = false;
  await assert.rejects(three.seize(definition(c, "lun"), "start"), { message: /may reserve it itself/ });
  assert.deepEqual(await writable(paths), [a, b], "after starts that were refused");
  await three.seize(definition(c), "start");
  await three.seize(definition(c), "start");
  assert.deepEqual(await writable(paths), [c], "after a take-over");
  await one.set(a, false);
  assert.deepEqual(await writable(paths), paths, "without the fence");

  await t.step("with multipath, all paths of a host keep the right to write", async () => {
    await run("sh", "-ec", MULTIPATH, devices.worldWideName(a) ?? "");
    const both = "/dev/mapper/both";
    assert.match(devices.refusal(a) ?? "", /has built \/dev\/dm-\d on it/);
    await one.set(both, true);
    await three.seize(definition(c), "start");
    await one.seize(definition(both), "start");
    assert.deepEqual(await writable([both, ...paths]), [both, a, b]);
    await three.seize(definition(c), "start");
    assert.deepEqual(await writable(paths), [c]);
    await three.set(c, false);
    await run("dmsetup", "remove", "--noudevsync", "both");
  });

  await t.step("a volume of LVM has a name and can be wiped, but not its LUN", async () => {
    await run("sh", "-ec", VOLUME);
    const volume = "/dev/mapper/pool-one";
    assert.throws(() => devices.wipeableName("/dev/sdc"), { message: /has built/ });
    const name = devices.wipeableName(volume);
    assert.match(name, /^LVM-/);
    {
      await using device = await devices.open(volume, name, { exclusive: true });
      await wipeDevice(device, { ...STEPS, bytes: await device.bytes(), mode: "zero" });
    }
    await run("cmp", "--bytes=4194304", volume, "/dev/zero");
    await run("dmsetup", "remove", "--noudevsync", "pool-one");
  });

  await using device = await devices.open(a, devices.wipeableName(a), { exclusive: true });
  const how = { ...STEPS, bytes: await device.bytes() };
  await assert.rejects(wipeDevice(device, { ...how, mode: "discard" }), {
    message: /cannot discard/,
  });
  await wipeDevice(device, { ...how, mode: "zero" });
  await run("cmp", "--bytes=16777216", "/tmp/lun", "/dev/zero");
});

Deno.test("the kernel logs in with CHAP, finds new LUNs, and logs out unless they are in use", async () => {
  await run("sh", "-ec", `exec >/tmp/target.log 2>&1${CHAP_TARGET}`, PASSWORD);
  // Each call of iscsiadm leaves its arguments.
  await Deno.copyFile("/usr/sbin/iscsiadm", "/tmp/iscsiadm");
  await Deno.writeTextFile(
    "/usr/sbin/iscsiadm",
    '#!/bin/sh\necho "$@" >>/tmp/iscsiadm.calls\nexec /tmp/iscsiadm "$@"\n',
  );
  using libc = Libc.open();
  const devices = new BlockDevices(libc, ["/dev/*"]);
  const initiator = new OpenIscsi(libc);
  const node = { portal: "127.0.0.1:3260", target: TARGET };
  let password = "another-password";
  let user: string | undefined;
  const sessions = new IscsiSessions({
    initiator,
    chap: { passwordFor: () => Promise.resolve({ secret: "", usage: "", user: "lab", password }) },
    storage: { paths: { requireFreeDevice: (path) => Promise.try(() => devices.requireFree(path)) } },
    users: (paths) => Promise.resolve(new Map(paths.flatMap((path) => user ? [[path, user]] : []))),
  });
  const luns = (count: number) =>
    until(`${count} LUNs`, () => {
      const found = initiator.devices(TARGET).filter((path) => devices.worldWideName(path));
      return found.length === count ? found : undefined;
    }, PATIENCE_MS);
  const records =
    async () => (await run("sh", "-c", "grep -rs auth /etc/iscsi/nodes /var/lib/iscsi || true"));

  await assert.rejects(sessions.login(node), { kind: "conflict", message: /the target refuses the login/ });
  assert.equal(await records(), "");
  password = PASSWORD;
  await sessions.login(node);
  await sessions.login(node);
  const [first = ""] = await luns(1);
  assert.ok((await records()).includes(PASSWORD));

  await run(
    "tgtadm",
    "--lld=iscsi",
    "--mode=logicalunit",
    "--op=new",
    "--tid=1",
    "--lun=2",
    "-b",
    "/tmp/lun2",
  );
  await run("mount", "-o", "remount,bind,ro", "/sys");
  await assert.rejects(sessions.rescan(), { message: /cannot write to \/sys/ });
  await run("mount", "-o", "remount,bind,rw", "/sys");
  await sessions.rescan();
  await luns(2);

  user = "a VM";
  await assert.rejects(sessions.logout(node), { code: "disk_in_use" });
  user = undefined;
  await run("sh", "-ec", "mkswap $0; swapon $0", first);
  await assert.rejects(sessions.logout(node), { message: /swap space/ });
  await run("swapoff", first);
  await sessions.logout(node);
  await sessions.logout(node);
  await luns(0);
  assert.equal(await records(), "");
  const calls = await Deno.readTextFile("/tmp/iscsiadm.calls");
  assert.ok(calls.includes("--login") && !calls.includes(PASSWORD));
});
