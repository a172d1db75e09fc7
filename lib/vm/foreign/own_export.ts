// SPDX-License-Identifier: GPL-2.0-or-later
import { DiskDevice, DiskProvisioning } from "../../model/enums.ts";
import { RESERVED_FIELDS } from "../../model/hardware.ts";
import { allDisks } from "../../model/vm.ts";
import { given } from "../../std/given.ts";
import { parseIfJson } from "../../std/json.ts";
import { refuse } from "../../storage/formats/slice.ts";
import { storedVmdef } from "../../storage/stored_vmdef.ts";
import type { ForeignVm } from "./foreign_vm.ts";

/** Anybody can forge an export, so it gets nothing of the host, and no team, placement rule or network. */
const WITHHELD = [...RESERVED_FIELDS, "custom", "network_boot"] as const;

/** Adds the settings that OVF cannot express. @param json the definition in an export of virtxd, or empty */
export function withOwnSettings(json: string, vm: ForeignVm): ForeignVm {
  if (json === "") return vm;
  const own = storedVmdef(parseIfJson(json)) ?? refuse("its virtxd definition is damaged");
  const { user, ssh_keys, packages, address } = own.cloud_init ?? {};
  const cloudInit = given({ user, ssh_keys, packages });
  const withheld = WITHHELD.filter((name) => String(own[name] ?? "") !== "");
  const cds = allDisks(own).filter(({ device }) => device === DiskDevice.cdrom);
  const disks = allDisks(own).filter((disk) => !cds.includes(disk));
  return {
    def: {
      ...own,
      ...Object.fromEntries(WITHHELD.map((name) => [name, undefined])),
      cloud_init: Object.keys(cloudInit).length > 0 ? cloudInit : undefined,
      vlanid: 0,
      genid: own.genid && "auto",
    },
    disks: vm.disks.map((disk, at) => ({
      ...disks[at],
      ...disk,
      device: disk.device ?? DiskDevice.disk,
      prov: disks[at]?.prov || DiskProvisioning.thin,
    })),
    nics: own.nets.map(({ name, nettype: _, ...net }) => ({
      ...own.vlanid && { vlan: own.vlanid },
      ...net,
      network: name,
    })),
    dropped: [
      ...vm.dropped,
      ...withheld.length > 0 ? [`settings ${withheld.join(", ")}`] : [],
      ...address ? [`static address ${address}, with its gateway and DNS servers`] : [],
      ...cds.filter(({ path }) => path).map(({ path }) => `CD "${path}"`),
    ],
  };
}
