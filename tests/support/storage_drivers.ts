// SPDX-License-Identifier: GPL-2.0-or-later
import { existsSync } from "node:fs";
import { silentLogger } from "../../lib/diagnostics/log.ts";
import { type DriverKind, supports } from "../../lib/model/storage/disk_ref.ts";
import { parsePoolUrl } from "../../lib/model/network_pool.ts";
import type { Libc } from "../../lib/posix/libc.ts";
import { OpenDevice } from "../../lib/posix/open_device.ts";
import type { FaultHook } from "../../lib/std/fault.ts";
import type { FileMark } from "../../lib/storage/drivers/file_mark.ts";
import { type LogicalVolume, Lvm } from "../../lib/storage/drivers/lvm/lvm.ts";
import { VolumeMappings } from "../../lib/storage/drivers/lvm/volume_mappings.ts";
import { NO_VOLUME_POOLS } from "../../lib/storage/drivers/lvm/volume_pool_records.ts";
import { Storage } from "../../lib/storage/host/storage.ts";
import type { PoolKeys } from "../../lib/storage/network_pools.ts";
import type { Ceph } from "../../scripts/lab/ceph.ts";
import { deviceWorker } from "./device_worker.ts";
import { localTree } from "./local_tree.ts";
import { numberedUuid } from "./vm_info.ts";

const WWN = "600a098038303053453f463045727a4f";

/** What the processes of one contract test share. */
export interface DriverSite {
  readonly kind: DriverKind;
  /** Replaces /vms. */
  readonly root: string;
  /** A loop device of 16 MiB. */
  readonly device: string;
  readonly login?: Ceph["login"] | undefined;
}

/** For each driver: the path of a disk of 16 MiB, which exists if the driver creates none, and of no disk. */
export function examplePaths({ kind, device }: DriverSite): readonly [disk: string, missing: string] {
  return ({
    file: ["/vms/ds/new/deep/a.qcow2", "/vms/ds/b.qcow2"],
    lun: [device, "/dev/loop-none"],
    iscsi: ["iscsi://san/iqn.2026-01.test:disks/1", "iscsi://san/iqn.2026-01.test:disks/2"],
    rbd: ["rbd://vms/a.disk0", "rbd://vms/b.disk0"],
    lvm: ["/dev/virtxd.san/a.disk0", "/dev/virtxd.san/b.disk0"],
  } as const)[kind];
}

/** Files and LUNs are real. The iSCSI target and LVM are simulated: the lab and long tests have real ones. */
export function storageAt(site: DriverSite, libc: Libc, fault?: FaultHook): Storage {
  const pool = () => Promise.resolve({ name: "san", lun: WWN, ready: true });
  const lun = { lun: 1, identity: `naa.${WWN}`, bytes: 16 << 20 };
  const storage = new Storage({
    libc,
    tree: localTree(site.root, libc),
    hostUuid: numberedUuid(8),
    blockDevices: ["/dev/loop*", "iscsi://san/*/*"],
    initiator: { ask: ({ luns }) => Promise.resolve({ targets: [], luns: luns?.includes(1) ? [lun] : [] }) },
    volumePools: { ...NO_VOLUME_POOLS, find: pool, change: pool },
    scratch: `${site.root}/scratch`,
    log: silentLogger,
    fault,
  });
  if (site.kind === "lvm") simulateLvm(site, storage);
  if (site.login) storage.network.useKeys(fixedKeys(site.login));
  return storage;
}

/** The keys of a cluster with one network pool, without its secrets and libvirt. */
export function fixedKeys({ url, key }: Ceph["login"]): PoolKeys {
  const done = () => Promise.resolve(undefined);
  return {
    all: () => [{ ...parsePoolUrl(url), revision: "1" }],
    reveal: () => Promise.resolve(key),
    watch: () => new DisposableStack(),
    ...{ refresh: done, provide: done, set: done, delete: done },
  };
}

/** The metadata of the simulated volume group. It is in a file, so it outlasts a killed process. */
export function volumesAt({ root }: DriverSite): readonly LogicalVolume[] {
  return existsSync(`${root}/lvm.json`) ? JSON.parse(Deno.readTextFileSync(`${root}/lvm.json`)) : [];
}

/** Deletes a marked disk as a change does. */
export async function deleteDisk(storage: Storage, path: string, mark: FileMark): Promise<void> {
  if (supports(path, "destroy")) return await storage.disks.destroy(path, mark);
  const [id, vm, host] = [numberedUuid(1), numberedUuid(2), numberedUuid(8)];
  await storage.files.discard({
    id,
    vm,
    host,
    name: "web",
    xml: undefined,
    files: [{ path, mark }],
    now: false,
  });
}

/** Unit tests have neither device-mapper nor sanlock. The loop device has the blocks of every volume. */
function simulateLvm(site: DriverSite, { leases, devices }: Storage): void {
  const write = (volumes: readonly LogicalVolume[]) =>
    Deno.writeTextFile(`${site.root}/lvm.json`, JSON.stringify(volumes));
  const lvm = Lvm.prototype, done = () => Promise.resolve();
  lvm.report = () => Promise.resolve({ bytes: 1 << 30, freeBytes: 1 << 30, volumes: volumesAt(site) });
  lvm.create = (name, mib) =>
    write([...volumesAt(site), { name, identity: `LVM-${name}`, bytes: mib << 20, tags: [name] }]);
  lvm.rename = (from, name) => write(volumesAt(site).map((lv) => lv.name === from ? { ...lv, name } : lv));
  lvm.remove = (name) => write(volumesAt(site).filter((lv) => lv.name !== name));
  lvm.extents = () => Promise.resolve(["0-15"]);
  lvm.extend = (name, mib) =>
    write(volumesAt(site).map((lv) => lv.name === name ? { ...lv, bytes: mib << 20 } : lv));
  lvm.activate = done;
  VolumeMappings.prototype.requireUsable = done;
  const hold = () => Promise.resolve(new AsyncDisposableStack());
  const underLease = (_: unknown, task: () => Promise<void>) => task();
  Object.assign(leases, { requireReady: done, end: done, hold, holdLasting: hold, underLease });
  devices.mappedVolumes = () => [];
  devices.find = (path) => {
    const volume = volumesAt(site).find(({ name }) => path.endsWith(`/${name}`));
    return volume && { identity: volume.identity, sizeMiB: volume.bytes >> 20 };
  };
  devices.open = () => OpenDevice.open(deviceWorker(), site.device, { exclusive: false });
}
