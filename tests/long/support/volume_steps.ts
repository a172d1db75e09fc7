// SPDX-License-Identifier: GPL-2.0-or-later
/** The steps of kernel_hosts_test.ts with a LUN as a pool. Each needs what the previous one has left. */
import assert from "node:assert/strict";
import { until } from "../../../scripts/lab/until.ts";
import { WriterDisk } from "../../lab/support/writer_guest.ts";
import {
  type KernelHost,
  type KernelHosts,
  PATIENCE_MS,
  POOL_LUN,
  PORTAL,
  SMALL_VM,
  SPARE_LUN,
  TARGET,
} from "./kernel_hosts.ts";
import { delay } from "../../../lib/std/delay.ts";
import { lunLeaseKey } from "../../../lib/model/storage/lease_key.ts";
import { lunId, poolId } from "../../../lib/model/storage/pool.ts";
import { checkScene } from "../../support/cli_documents.ts";

const MIB = 2 ** 20;
/** The metadata comes first on the LUN, and its copy last. */
const FIRST_VOLUME_AT = 16 * MIB, COPY_MIB = 16;
const CAPACITY = POOL_LUN.mib - FIRST_VOLUME_AT / MIB - COPY_MIB;
const LUN_PATH = `/dev/disk/by-id/wwn-0x${POOL_LUN.name}`;
const POOL = `/storage/${poolId("/dev/virtxd.san")}`;
const WEB = "/dev/virtxd.san/web.disk0";
/** An answer of /readyz that does not name the pool. */
const IN_ORDER = /^(?!.*pool san)/s;

/** The volumes that are active on a host, as device-mapper lists them. */
async function active({ guest }: KernelHost): Promise<string> {
  return (await guest.must("ls /dev/mapper")).split("\n").filter((name) => name.startsWith("virtxd")).join();
}

async function untilActive(host: KernelHost, names: string): Promise<void> {
  const isSo = async () => await active(host) === names || undefined;
  await until(`the volumes [${names}] to be active on ${host.name}`, isSo, PATIENCE_MS);
}

/** Runs LVM by hand, as the owner of the pool. */
async function lvm({ guest }: KernelHost, line: string): Promise<string> {
  return await guest.must(`${line} --config 'global/system_id_source="lvmlocal" local/system_id="virtxd"'`);
}

/** The names of all volumes, from LVM itself. */
async function volumes(host: KernelHost): Promise<string> {
  return (await lvm(host, "lvs --noheadings --options lv_name virtxd.san")).trim().split(/\s+/).join();
}

/** Kills virtxd of a host at a fault point of a command, and starts it again. */
async function killAt(host: KernelHost, point: string, line: string): Promise<void> {
  await host.haltedAt(point, line, async () => {
    await host.killDaemon();
    await host.startDaemon();
  });
}

/** Writes what a guest has at the end of a disk that is a member of a RAID, in the format 0.90. */
async function markAsRaid(file: string, diskEnd: number): Promise<void> {
  const words = new Uint32Array(1_024);
  words.set([0xa92b4efc, 0, 90, 0, 0, 1_234, 0, 1, 1_024]); // magic, version, UUID, level and size
  words[38] = words.reduce((sum, word) => sum + word);
  using opened = await Deno.open(file, { write: true });
  await opened.seek(diskEnd - 65_536, Deno.SeekMode.Start);
  await opened.write(new Uint8Array(words.buffer));
}

/** What is on a device, as blkid tells. */
async function contentOf({ guest }: KernelHost, path: string): Promise<string> {
  return (await guest.must(`blockdev --flushbufs ${path}; blkid --probe -o value -s TYPE ${path}`)).trim();
}

function create(name: string, mib: number, host: KernelHost): string {
  return `vm create --name ${name} ${SMALL_VM} --disk size=${mib}MiB,pool=san --host ${host.name}`;
}

/** They follow LOGIN_STEPS, and leave the pool with the stopped VM "web". */
export const POOL_STEPS: Readonly<Record<string, (hosts: KernelHosts) => Promise<void>>> = {
  async "only an empty LUN becomes a pool"({ one, two }) {
    const add = `storage add ${POOL_LUN.name} --name san`;
    await one.guest.must(`mkswap ${LUN_PATH}`);
    await one.refuses(add, /it must be empty.*swap signature/);
    await one.guest.must(`wipefs --all ${LUN_PATH}`);
    await one.dryRun(`POST /storage/${lunId(POOL_LUN.name)}/pool`, { name: "san" });
    assert.doesNotMatch(await one.virtx("storage list"), /virtxd\.san/);
    await one.virtx(add);
    await two.virtx(add);
    await two.shows("storage list", new RegExp(`/dev/virtxd.san +ok +lvm +${CAPACITY} MiB +${CAPACITY} MiB`));
  },

  async "the LUN of a pool is for nothing else"({ one, two }) {
    await two.refuses(
      `vm create --name raw ${SMALL_VM} --disk ${LUN_PATH} --host virt2`,
      /belongs to pool san/,
    );
    await two.refuses(`storage wipe ${POOL_LUN.name} --partitioned --yes`, /it is the pool/);
    await one.refuses(`storage add ${POOL_LUN.name} --name other`, /it is already pool san/);
  },

  async "a new volume is all zeros, and active nowhere"({ one, two, directory }) {
    await one.refuses(create("huge", CAPACITY + 1, one), new RegExp(`${CAPACITY} MiB are free`));
    await one.virtx(create("web", 9, one));
    const bytes = (await Deno.readFile(`${directory}/lun${POOL_LUN.number}`)).subarray(FIRST_VOLUME_AT);
    assert.equal(bytes.findIndex((byte) => byte !== 0), 9 * MIB);
    await two.shows("storage get san", /web\.disk0 +9 MiB +web/);
    // This is what a host does at its boot.
    await two.guest.run("pvscan --cache --activate ay; vgchange --activate y");
    assert.deepEqual([await active(one), await active(two)], ["", ""]);
  },
};

/** They follow POOL_STEPS, and no later step needs them. */
export const ACTIVE_VOLUME_STEPS: Readonly<Record<string, (hosts: KernelHosts) => Promise<void>>> = {
  async "a full pool is told, and its last volume cannot disguise the LUN"({ one, two, directory }) {
    await lvm(one, "lvcreate --name rest --extents 100%FREE --activate n --zero n virtxd.san");
    await markAsRaid(`${directory}/lun${POOL_LUN.number}`, FIRST_VOLUME_AT + CAPACITY * MIB);
    assert.equal(await contentOf(two, LUN_PATH), "LVM2_member");
    await two.tells(/pool san is full/);
    checkScene("storage delete", await two.virtx("storage delete san/rest --yes -o json"));
    await two.tells(IN_ORDER);
  },

  async "a volume is active where its guest runs, also after a live migration"({ one, two, directory }) {
    const disk = await WriterDisk.install(`${directory}/lun${POOL_LUN.number}`, FIRST_VOLUME_AT);
    await markAsRaid(disk.file, FIRST_VOLUME_AT + 9 * MIB);
    const before = await disk.marker();
    await one.virtx("vm start web");
    await disk.writtenSince(before, PATIENCE_MS);
    // The host would assemble the RAID of the guest if udev knew of it.
    assert.equal(await contentOf(one, WEB), "linux_raid_member");
    assert.doesNotMatch(await one.guest.must(`udevadm info ${WEB}`), /ID_FS_|by-uuid/);
    await one.shows("vm migrate web --dry-run", /virt2/);
    assert.deepEqual([await active(one), await active(two)], ["virtxd.san-web.disk0", ""]);
    await two.shows("storage get san", /web\.disk0 +9 MiB +web/);
    await two.refuses("storage delete san/web.disk0 --yes", /belongs to VM "web"/);
    await one.migrate("web", two);
    await untilActive(one, "");
    assert.equal(await active(two), "virtxd.san-web.disk0");
    await disk.writtenSince(before, PATIENCE_MS);
    assert.equal((await disk.marker()).starts, 1);
    assert.equal(await disk.secondWriter(), undefined);
  },

  async "a guest is not resumed on another LUN in the place of its pool"(hosts) {
    const { one, two, directory } = hosts;
    await hosts.addLun(SPARE_LUN, { isMapped: false });
    await hosts.mapLun(POOL_LUN.number, undefined);
    await two.shows("vm list", /web .*paused/);
    await one.tells(/pool san cannot be used/);
    await hosts.mapLun(POOL_LUN.number, SPARE_LUN.number);
    await two.refuses("vm resume web", /does not have it any more/);
    await hosts.mapLun(POOL_LUN.number, undefined);
    assert.ok((await Deno.readFile(`${directory}/lun${SPARE_LUN.number}`)).every((byte) => byte === 1));
    await hosts.mapLun(POOL_LUN.number, POOL_LUN.number);
    await two.shows("vm list", /web .*running/);
    await one.tells(IN_ORDER);
  },

  async "a drain moves a guest with its volume"({ one, two }) {
    await two.insists("host drain virt2 --yes");
    await untilActive(two, "");
    assert.equal(await active(one), "virtxd.san-web.disk0");
    await two.virtx("host resume virt2 --stay");
    await one.migrate("web", two);
  },

  async "the kernel removes the mapping when the guest ends, also without virtxd"(hosts) {
    const { two } = hosts;
    // Like an lvm that is writing, this holds SIGTERM back. It must not outlive virtxd.
    await two.guest.must(`
      trap "" TERM
      sleep 3600 >/dev/null 2>&1 &
      export OTHER=$!
      unshare --mount sh -ec 'mount -t cgroup2 none /mnt
        echo $OTHER > "$(find /mnt/manager -name virtxd.service)/cgroup.procs"'`);
    await two.killDaemon();
    await two.guest.must('virsh destroy "$(virsh list --uuid)"');
    await untilActive(two, "");
    await two.startDaemon();
    await hosts.agreed();
  },

  async "a stale mapping is never written through"({ one, two, directory }) {
    await two.migrate("web", one);
    await one.shows("vm list", /web .*virt1/);
    const file = `${directory}/lun${POOL_LUN.number}`;
    const disk = await WriterDisk.install(file, FIRST_VOLUME_AT);
    const decoy = await WriterDisk.install(file, FIRST_VOLUME_AT + 16 * MIB);
    const before = await disk.marker();
    // The right volume, with the blocks of another one.
    await lvm(one, "lvchange --activate y --ignoreactivationskip virtxd.san/web.disk0");
    const sector = (FIRST_VOLUME_AT + 16 * MIB) / 512;
    await one.guest.must(`
      dmsetup load virtxd.san-web.disk0 --table "0 18432 linear ${LUN_PATH} ${sector}"
      dmsetup resume virtxd.san-web.disk0
      sleep 3600 </dev/mapper/virtxd.san-web.disk0 >/dev/null 2>&1 & echo $! > /tmp/holder`);
    await one.refuses("vm start web", /has \/dev\/mapper\/virtxd.san-web.disk0 open/);
    await one.guest.must('kill "$(cat /tmp/holder)"');
    await one.virtx("vm start web");
    await disk.writtenSince(before, PATIENCE_MS);
    assert.equal((await decoy.marker()).starts, 0);
    await one.virtx("vm kill web --yes");
    await untilActive(one, "");
  },

  async "a host with multipath uses that device, and a volume that is deleted takes its lease along"(
    { two },
  ) {
    // No multipathd runs, so the link with the LUN's name still leads to the single path.
    await two.guest.must(`
      modprobe -a dm_multipath dm_round_robin
      dmsetup create mpatha --uuid mpath-3${POOL_LUN.name} \\
        --table "0 ${POOL_LUN.mib * 2_048} multipath 0 0 1 1 round-robin 0 1 1 ${LUN_PATH} 1"`);
    await two.virtx(`${create("pair", 1, two)} --disk size=1MiB,pool=san`);
    await two.virtx("vm start pair");
    assert.match(await two.guest.must("dmsetup deps -o devname virtxd.san-pair.disk1"), /\(mpatha\)/);
    await two.virtx("vm kill pair --yes");
    const lease = new RegExp(lunLeaseKey("/dev/virtxd.san/pair.disk1"));
    assert.match(await two.guest.must("ls /vms/lock"), lease);
    await two.virtx("vm update pair --remove-disk /dev/virtxd.san/pair.disk1 --storage --yes");
    assert.doesNotMatch(await two.guest.must("ls /vms/lock"), lease);
    await two.virtx("vm delete pair --storage --now --yes");
    await two.guest.must("dmsetup remove --retry mpatha");
  },
};

/** They follow POOL_STEPS, and remove the pool. */
export const POOL_CHANGE_STEPS: Readonly<Record<string, (hosts: KernelHosts) => Promise<void>>> = {
  async "one host at a time changes a pool"({ one, two }) {
    let second: Promise<string> | undefined;
    const first = await one.haltedAt("volume.leased", create("a", 2, one), async () => {
      second = two.virtx(create("b", 3, two));
      await two.shows("lease list", /held +virt2 /); // that of its new volume
      await delay(30_000); // far longer than lvcreate takes
      await two.shows("lease list", new RegExp(`held +virt1 +3${POOL_LUN.name}`));
      assert.equal(await volumes(two), "web.disk0");
      await one.signalDaemon("CONT");
    });
    assert.equal(first.code, 0, first.stderr);
    await second;
    assert.equal(await volumes(one), "a.disk0,b.disk0,web.disk0");
  },

  async "a volume goes with its VM, or stays until it is deleted"({ one, two }) {
    await one.refuses("vm delete a --storage --now --wipe zero --yes", /volumes are not wiped/);
    await one.refuses("vm delete a --storage --yes", /its pool has no trash; .*--now/);
    await one.virtx("vm delete a --storage --now --yes");
    await two.virtx("vm delete b --yes");
    const onKept = create("b", 3, one).replace("pool=san", "path=/dev/virtxd.san/b.disk0");
    await one.refuses(onKept, /it already exists/);
    await one.virtx(create("b", 3, one));
    assert.equal(await volumes(one), "b.disk0,b.disk1,web.disk0");
    await one.virtx("vm delete b --storage --now --yes");
    await one.refuses("storage forget san", /VMs have disks there: web/);
    await one.dryRun(`DELETE ${POOL}/volumes?name=b.disk0`);
    assert.equal(await volumes(one), "b.disk0,web.disk0");
    await one.virtx("storage delete san/b.disk0 --yes");
    assert.equal(await volumes(one), "web.disk0");
  },

  async "kill -9 leaves no volume and no mapping behind"(hosts) {
    const { one, two } = hosts;
    for (const point of ["volume.created", "volume.named"]) {
      await killAt(two, point, create("lost", 4, two));
      assert.deepEqual([await volumes(one), await active(two)], ["web.disk0", ""], point);
    }
    await killAt(one, "boot.volumes_active", "vm start web");
    assert.equal(await active(one), "");
    await killAt(one, "volume.leased", "vm delete web --storage --now --yes");
    assert.equal(await volumes(two), "");
    await hosts.agreed();
  },

  async "after a power cut the other host restarts the VM, which goes on with its data"(
    { one, two, directory },
  ) {
    await two.virtx(create("last", 8, two));
    const disk = await WriterDisk.install(`${directory}/lun${POOL_LUN.number}`, FIRST_VOLUME_AT);
    const empty = await disk.marker();
    await two.virtx("vm start last");
    await disk.writtenSince(empty, PATIENCE_MS);
    await one.refuses(`storage iscsi logout ${PORTAL} ${TARGET} --host virt2`, /belongs to VM "last"/);
    await two.insists("ha enable last --accept-no-watchdog");
    await one.shows("ha status", /last .*running/);
    await two.guest.cutPower();
    const before = await disk.marker();
    assert.equal((await disk.writtenSince(before, PATIENCE_MS)).starts, 2);
    await one.shows("vm list", /last .*running.*virt1|last .*virt1.*running/);
    await one.virtx("vm kill last --yes");
    await one.virtx("vm delete last --storage --now --yes");
  },

  async "a pool that is forgotten is an ordinary LUN again"({ one, directory }) {
    await one.dryRun(`DELETE ${POOL}`);
    await one.shows("storage list", /virtxd\.san +ok/);
    await killAt(one, "pool.closed", "storage forget san");
    await one.refuses(create("late", 1, one), /not completely added or forgotten/);
    await one.virtx("storage forget san");
    await one.shows("storage list", new RegExp(`${POOL_LUN.name} +ok +lun`));
    await one.virtx(`storage wipe ${POOL_LUN.name} --yes`);
    assert.ok((await Deno.readFile(`${directory}/lun${POOL_LUN.number}`)).every((byte) => byte === 0));
    assert.doesNotMatch(await one.virtx("lease list"), new RegExp(POOL_LUN.name));
  },

  async "the host logs out of the target"({ one }) {
    checkScene(
      "storage iscsi logout",
      await one.virtx(`storage iscsi logout ${PORTAL} ${TARGET} --host virt1 -o json`),
    );
    assert.doesNotMatch(await one.virtx("storage list"), /wwn-0x/);
  },
};
