// SPDX-License-Identifier: GPL-2.0-or-later
/** The candidates for passthrough (the kernel's ABI: sysfs-bus-pci, sysfs-bus-usb, vfio-mdev). */
import { MappingSources } from "../../../host/mapping_sources.ts";
import type { HostDevice } from "../../../model/api.gen.ts";
import { sourceProblem } from "../../../model/cluster/mapping.ts";
import { diskNames } from "./disks.ts";
import type { PciNames } from "./pci_names.ts";
import type { Sysfs } from "./sysfs.ts";

/** Memory controllers, bridges, system peripherals, counters and dummy functions. A server has hundreds. */
const CHIPSET_CLASS = /^0x(05|06|08|1101|13)/;
const IFF_UP = 1;

export async function readDevices(sysfs: Sysfs, names: PciNames): Promise<readonly HostDevice[]> {
  const sources = new MappingSources(sysfs.libc, sysfs.root);
  const dependents = dependentsIn(sysfs);
  const devices: HostDevice[] = [];
  for (const kind of ["pci", "usb", "mdev"] as const) {
    for (const source of sysfs.names(`bus/${kind}/devices`)) {
      const path = `bus/${kind}/devices/${source}`;
      if (sourceProblem({ kind, source }) || CHIPSET_CLASS.test(sysfs.text(`${path}/class`))) continue;
      const obstacle = sources.obstacle(kind, source);
      if (kind === "usb" && obstacle) continue; // a hub
      const driver = sysfs.target(`${path}/driver`).at(-1);
      const group = sysfs.target(`${path}/iommu_group`).at(-1);
      devices.push({
        kind,
        source,
        id: sources.productId(kind, source),
        name: kind === "usb" ? await usbName(sysfs, path) : sysfs.text(`${path}/mdev_type/name`),
        ...driver && { driver },
        ...group && { iommugroup: Number(group) },
        provides: dependents.filter(({ parents }) => parents.includes(source)).map(({ name }) => name),
        ...obstacle && { problem: `it ${obstacle}` },
      });
    }
  }
  const pciNames = await names.of(devices.filter(({ kind }) => kind === "pci").map(({ id }) => id));
  return devices.map((device) => ({
    ...device,
    name: (device.kind === "pci" ? pciNames.get(device.id) : device.name) || device.id,
  }));
}

async function usbName(sysfs: Sysfs, path: string): Promise<string> {
  return `${await sysfs.slowText(`${path}/manufacturer`)} ${await sysfs.slowText(`${path}/product`)}`.trim();
}

/** The host's disks and enabled NICs, with the devices that they are attached to. */
function dependentsIn(
  sysfs: Sysfs,
): readonly { readonly name: string; readonly parents: readonly string[] }[] {
  const nics = sysfs.names("class/net")
    .filter((name) => Number(sysfs.text(`class/net/${name}/flags`)) & IFF_UP)
    .map((name) => ({ name, parents: sysfs.target(`class/net/${name}`) }));
  const disks = diskNames(sysfs).map((name) => {
    // With NVMe multipath, a disk's parent is a virtual subsystem, which links to its controllers.
    const controllers = sysfs.names(`block/${name}/device`).filter((entry) => /^nvme\d+$/.test(entry));
    const links = [`block/${name}`, ...controllers.map((entry) => `block/${name}/device/${entry}`)];
    return { name, parents: links.flatMap((link) => sysfs.target(link)) };
  });
  return [...nics, ...disks];
}
