// SPDX-License-Identifier: GPL-2.0-or-later
/** What a VM that is made from another one takes over. */
import { given } from "../../std/given.ts";
import { DiskDevice, DiskManagement, DiskProvisioning } from "../enums.ts";
import { VirtxError } from "../error.ts";
import { type CloudInit, type Disk, isWritten, type Vmdef } from "../vm.ts";
import { unlessEmpty } from "./cloud_init.ts";
import { newPath } from "./new_paths.ts";

/** A disk as another VM gets it. A read-only one exists, and is not that VM's to delete. */
export function shared(disk: Disk): Disk {
  return disk.readonly
    ? { ...disk, man: DiskManagement.unmanaged, prov: DiskProvisioning.none, size: 0 }
    : disk;
}

/** Leaves out what two VMs cannot both have. @param own has the IP addresses to use instead */
export function withOwnIdentity({ cloud_init, ...def }: Vmdef, name: string, own: CloudInit = {}): Vmdef {
  const { address, gateway, extra_addresses, extra_gateway } = own;
  const shared = given({ ...cloud_init, address, gateway, extra_addresses, extra_gateway });
  return {
    ...def,
    ...given({ cloud_init: unlessEmpty(shared) }),
    name,
    nets: def.nets.map(({ ip: _, ...net }) => ({ ...net, mac: "" })),
    genid: def.genid === "" ? "" : "auto",
  };
}

/** Protection is for the data of one VM. Its copies are often made to be thrown away. */
export function withoutProtection({ deletion_protection: _, ...def }: Vmdef): Vmdef {
  return def;
}

export function asNewFile(disk: Disk): Disk {
  return { ...disk, device: DiskDevice.disk, man: DiskManagement.managed, prov: DiskProvisioning.thin };
}

/** Gives each disk that is written to or restored a new file in the directory of the VM. */
export function withNewFiles(def: Vmdef, all: readonly Disk[], pool: string | undefined): Vmdef {
  const taken = new Set<string>();
  const [osdisk = def.osdisk, ...disks] = all.map((disk) => {
    if (!isWritten(disk) && disk.backup === undefined) return shared(disk);
    const path = newPath(disk, def.name, taken, pool);
    if (path === undefined) {
      throw new VirtxError("invalid", `No directory can have the name ${JSON.stringify(def.name)}`);
    }
    taken.add(path);
    return { ...disk, path };
  });
  return { ...def, osdisk, disks };
}
