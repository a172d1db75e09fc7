// SPDX-License-Identifier: GPL-2.0-or-later
/** The steps of nfs_hosts_test.ts. Each needs what the previous one has left. */
import assert from "node:assert/strict";
import { until } from "../../../scripts/lab/until.ts";
import { type KernelHost, type KernelHosts, PATIENCE_MS, SMALL_VM } from "./kernel_hosts.ts";
import { EXPORTED, LEASE_S, SERVE } from "./nfs_hosts.ts";

const IMAGE = "ds/db/disk.raw";
const VIRSH = "virsh --connect=qemu:///system";
/** The only guest of a host, for a shell. */
const GUEST = `"$(${VIRSH} list --uuid)"`;
const QEMU_USER = "libvirt-qemu";

/** How many leases each host holds. */
function leases(...hosts: readonly KernelHost[]): Promise<number[]> {
  return Promise.all(
    hosts.map(async ({ guest }) => (await guest.must("sanlock client status")).match(/^r /gm)?.length ?? 0),
  );
}

/** The owners of files, as the server has them. */
async function owners({ one }: KernelHosts, files = IMAGE): Promise<string> {
  return (await one.guest.must(`cd ${EXPORTED}; stat --format=%U ${files} | sort -u`)).trim();
}

/** Has the QEMU on a host write a byte to its image. Returns whether that has reached the server. */
async function writes({ one }: KernelHosts, { guest }: KernelHost, byte: number): Promise<boolean> {
  await guest.must(`alias=$(${VIRSH} dumpxml ${GUEST} | grep -o "ua-[^']*virtio__0")
    ${VIRSH} qemu-monitor-command ${GUEST} --hmp \\
      "qemu-io -d /machine/peripheral/$alias/virtio-backend \\"write -P ${byte} 4096 512\\""`);
  return Number(await one.guest.must(`od -An -tu1 -j4096 -N1 ${EXPORTED}/${IMAGE}`)) === byte;
}

/** Waits until virtxd has logged something. Asking it again and again would slow it down. */
async function logs(host: KernelHost, pattern: RegExp): Promise<void> {
  const isLogged = async () => pattern.test(await host.log()) || undefined;
  await until(`${host.name} to log ${pattern}`, isLogged, PATIENCE_MS, 2_000);
}

/** They leave the VM "db" running on the second host. */
export const START_STEPS: Readonly<Record<string, (hosts: KernelHosts) => Promise<void>>> = {
  async "both hosts join the lockspace, and pass the check of the storage"({ one, two }) {
    for (const host of [one, two]) await logs(host, /in sanlock's lockspace/);
    await two.shows("storage check /vms", /virt1 +ok[^]*virt2 +ok/);
  },

  async "a host sees a new disk at once, although its kernel has cached that there is none"({ one, two }) {
    const isMissing = `test ! -e /vms/${IMAGE}`;
    await one.guest.must(`mkdir -p /vms/ds/db; ${isMissing}`);
    await two.virtx(
      `vm create --name db --host virt2 ${SMALL_VM} --lease yes --disk path=/vms/${IMAGE},size=8MiB`,
    );
    await one.guest.must(isMissing);
    await one.refuses(`vm create --name twin --host virt1 ${SMALL_VM} --disk /vms/${IMAGE}`, /VM "db"/);
  },

  async "a guest runs under its leases, and the other host is told who has them"(hosts) {
    const { one, two } = hosts;
    await two.virtx("vm start db");
    assert.deepEqual(await leases(one, two), [0, 2]);
    assert.ok(await writes(hosts, two, 1));
    await one.shows("lease list", /^db +vm +held +virt2 /m);
    await one.refuses("vm register db --host virt1 --yes", /host virt2 has it, running/);
  },
};

/** They follow START_STEPS, and leave the VM where it was. */
export const OWNERSHIP_STEPS: Readonly<Record<string, (hosts: KernelHosts) => Promise<void>>> = {
  async "a start by virsh elsewhere is refused, and the guest gets its image back from root"(hosts) {
    const { one, two } = hosts;
    const stdin = await two.guest.must(`${VIRSH} dumpxml --inactive ${GUEST}`);
    assert.doesNotMatch(stdin, /seclabel/, "earlier versions would not take such a definition over");
    const { stderr } = await one.guest.run(`cat >/tmp/db.xml; ${VIRSH} create /tmp/db.xml`, { stdin });
    assert.match(stderr, /Failed to get "write" lock/);
    assert.equal(await owners(hosts), "root");
    await two.guest.must(`${VIRSH} reset ${GUEST}`); // the firmware reads the disk
    await logs(two, /its image back[^]*had paused was resumed/);
    assert.ok(await writes(hosts, two, 2));
    assert.deepEqual(await leases(one, two), [0, 2]);
  },

  async "it migrates live, and its leases go with it"(hosts) {
    const { one, two } = hosts;
    await two.migrate("db", one);
    assert.deepEqual(await leases(one, two), [2, 0]);
    assert.ok(await writes(hosts, one, 3));
  },

  async "its end leaves the image to QEMU's user, who may have it on another host by then"(hosts) {
    const { one, two } = hosts;
    await one.virtx("vm kill db --yes");
    assert.equal(await owners(hosts), QEMU_USER);
    await one.migrate("db", two);
    await two.virtx("vm start db");
  },

  async "it keeps its leases and its lock while the server restarts"(hosts) {
    const { one, two } = hosts;
    await one.guest.must(`rpc.nfsd 0; sleep 10; ${SERVE}`);
    await two.shows("storage check /vms", /virt1 +ok[^]*virt2 +ok/);
    assert.ok(await writes(hosts, two, 4));
    assert.deepEqual(await leases(one, two), [0, 2]);
    assert.match(
      (await one.guest.run(`qemu-io -f raw -c quit /vms/${IMAGE}`)).stderr,
      /Failed to get .* lock/,
    );
  },
};

/** They follow START_STEPS, and leave the second host off. */
export const SURVIVOR_STEPS: Readonly<Record<string, (hosts: KernelHosts) => Promise<void>>> = {
  async "after a power cut it is restarted elsewhere, which waits for its lock and says so"(hosts) {
    const { one, two } = hosts;
    await two.virtx("ha enable db --accept-no-watchdog");
    await two.guest.cutPower();
    // With a delegation of a record, the dead host would keep the other one from replacing it.
    const delegated = await one.guest.must("grep -h 'type: deleg' /proc/fs/nfsd/clients/*/states || true");
    assert.doesNotMatch(delegated, /\.(json|xml)"/);
    // Its leases would outlast its lock.
    const isConfirmed = async () => (await one.run("host confirm-dead virt2 --yes")).code === 0 || undefined;
    await until("the word to be taken", isConfirmed, PATIENCE_MS, 2_000);
    await logs(one, /"a start waits".*the storage to free the locks of host virt2/);
    await one.virtx("vm wait virt1/db --for running");
    assert.deepEqual(await leases(one), [2]);
    assert.ok(await writes(hosts, one, 5));
  },

  async "UEFI variables and a backing file of root also stay with QEMU's user"(hosts) {
    const { one } = hosts;
    const disk = "path=/vms/ds/clone.qcow2,size=8MiB";
    await one.virtx(`vm create --name clone --host virt1 ${SMALL_VM} --firmware uefi --disk ${disk}`);
    await one.guest.must(`cd /vms/ds; umask 077; truncate --size=8M base.raw
      qemu-img rebase -u -F raw -b base.raw clone.qcow2`);
    await one.virtx("vm start clone");
    await one.virtx("vm kill clone --yes");
    assert.equal(await owners(hosts, "ds/base.raw ds/clone.qcow2 ds/nvram/*"), QEMU_USER);
  },

  async "layers and backups work for QEMU's user, and the server copies a clone"({ one }) {
    await one.virtx("vm kill db --yes");
    await one.virtx("ha disable db");
    await one.virtx("vm start db");
    for (
      const line of ["snapshot create db a", "vm backup db", "snapshot delete db a --yes", "vm kill db --yes"]
    ) {
      await one.virtx(line);
    }
    assert.equal(await one.guest.must("ls /vms/ds/db"), "disk.raw\n");
    await one.virtx("vm clone db copy");
    await one.guest.must(`cmp ${EXPORTED}/${IMAGE} ${EXPORTED}/ds/copy/disk0.raw`);
    assert.match(await one.guest.must("cat /proc/self/mountstats"), /^\s*COPY: [1-9]/m);
    await one.guest.must(
      "head -c 1M /dev/zero | dd of=/vms/ds/copy/disk0.raw bs=1M seek=2 conv=notrunc,fsync",
    );
    await one.virtx("vm sparsify copy");
    assert.match(await one.guest.must("cat /proc/self/mountstats"), /^\s*DEALLOCATE: [1-9]/m);
  },

  async "the doctor names a harmful option, and advises a shorter lease time"({ one }) {
    const { stdout } = await one.guest.run(`mkdir -p /vms/ds/soft /vms/other
      mount -t nfs4 -o vers=4.2,soft 192.0.2.1:/other /vms/ds/soft; /san/bin/virtxd doctor -o json`);
    assert.match(stdout, /\/vms\/ds\/soft is mounted with the option soft/);
    assert.match(stdout, new RegExp(`"advice":[^]*of /vms keeps the locks of a lost host for ${LEASE_S} s`));
    assert.doesNotMatch(stdout, /"\/vms is mounted with/);
  },
};
