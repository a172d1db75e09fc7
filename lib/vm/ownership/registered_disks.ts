// SPDX-License-Identifier: GPL-2.0-or-later
import { ifReadable } from "../../domain_xml/xml/if_readable.ts";
import { textOfDisk } from "../../domain_xml/devices/iscsi.ts";
import { type DiskUse, heldDisks, mayName, writableDisks } from "../../domain_xml/writable_disks.ts";
import { diskRef, needsLease } from "../../model/storage/disk_ref.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { type Disk, isWritten } from "../../model/vm.ts";
import type { DefinitionIndex } from "./definition_index.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { DiskPaths } from "./disk_paths.ts";
import { type Depth, type DiskHolders, disksIn, type HeldDisk } from "./disk_users.ts";

/** Dependencies of {@link RegisteredDisks}. */
export interface RegisteredDisksOptions {
  readonly hypervisor: Pick<Hypervisor, "poolDirectory">;
  readonly index: Pick<DefinitionIndex, "search">;
  readonly storage: Pick<Storage, "paths">;
  /** The name of a host, for messages. */
  readonly hostName: (uuid: string) => string;
}

/**
 * Reads the disks of other hosts' VMs from the registry on the shared storage. (libvirt knows the VMs of this
 * host.) Hosts tell where the volumes of their storage pools are, see common_names.ts. Where that is
 * missing, a pool is expected to have the same directory on all hosts.
 */
export class RegisteredDisks implements DiskHolders {
  readonly #o: RegisteredDisksOptions;

  constructor(options: RegisteredDisksOptions) {
    this.#o = options;
  }

  async held(wanted: readonly string[], except: string, depth?: Depth): Promise<readonly HeldDisk[]> {
    const { hypervisor, index, storage, hostName } = this.#o;
    const diskPaths = new DiskPaths(hypervisor);
    const shared = new Set<string>();
    for (const path of wanted) {
      if (diskRef(path).isCommon) continue;
      // A device name such as /dev/sda can be a different device on each host, or the same LUN.
      if (diskRef(path).medium === "block" || await storage.paths.leadsToSharedMount(path)) shared.add(path);
    }
    const held: HeldDisk[] = [];
    for await (const { host, vm, xml, file } of index.search({ ...depth, disks: wanted, live: true })) {
      if (vm === except) continue;
      const { name = vm, disks } = disksIn(xml, wanted);
      const user = `VM "${name}" (${vm}) of host ${hostName(host)}, by ${file}`;
      for (const { source, ...disk } of disks) {
        const { paths, isKnown } = await diskPaths.candidates(source, wanted);
        const found: Omit<HeldDisk, "path"> = isKnown || typeof source === "string"
          ? { ...disk, user }
          : { use: "perhaps", user: `${user}, if that has its storage pool "${source.pool}" there` };
        for (const path of paths) {
          if (diskRef(path).isCommon || shared.has(path)) held.push({ ...found, path });
        }
      }
    }
    return held;
  }
}

/**
 * Whether only one VM may have the disk. Those that are only read may be shared. A disk without a path is not
 * on our storage.
 */
export function isExclusive(disk: Disk): boolean {
  return isWritten(disk) && diskRef(disk.path).identity !== "unknown";
}

/**
 * Whether the VM of a definition uses the disk in this way. `any` includes backing files. If the definition
 * cannot be parsed, it is enough that it contains the path.
 */
export function mayHold(xml: string, path: string, use: DiskUse = "own"): boolean {
  if (!mayName(xml, path)) return false;
  return ifReadable(() => heldDisks(xml, use))?.includes(path) ?? xml.includes(textOfDisk(path));
}

/** The files that the VM of a definition writes to, or undefined if the definition cannot be parsed. */
export function disksOf(xml: string): readonly string[] | undefined {
  return ifReadable(() => writableDisks(xml));
}

/** The block devices and iSCSI disks to which the VM of a definition writes, alone or with others. */
export function writtenDevices(xml: string): readonly string[] {
  return (ifReadable(() => heldDisks(xml, "write")) ?? []).filter(needsLease);
}

/** Those that it shares with others that declare the same. */
export function sharedDevices(xml: string): readonly string[] {
  const own = disksOf(xml) ?? [];
  return writtenDevices(xml).filter((path) => !own.includes(path));
}
