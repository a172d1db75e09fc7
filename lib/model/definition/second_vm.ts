// SPDX-License-Identifier: GPL-2.0-or-later
/** What a VM that is made from another one takes over. */
import { given } from "../../std/given.ts";
import { DiskManagement, DiskProvisioning } from "../enums.ts";
import type { CloudInit, Disk, Vmdef } from "../vm.ts";
import { unlessEmpty } from "./cloud_init.ts";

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
