// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { isKeptNet } from "../../model/definition/kept.ts";
import { DiskDevice, DiskProvisioning } from "../../model/enums.ts";
import { RESERVED_FIELDS } from "../../model/vm_fields.ts";
import type { OvaChoice } from "../../model/storage/ova.ts";
import { isUuid } from "../../model/uuid.ts";
import { allDisks } from "../../model/vm.ts";
import { msg } from "../../model/message.ts";
import { given } from "../../std/given.ts";
import { parseIfJson } from "../../std/json.ts";
import { refuse } from "../../storage/formats/slice.ts";
import { storedVmdef } from "../../storage/stored_vmdef.ts";
import type { ForeignVm } from "./foreign_vm.ts";

/** Anybody can forge an export, so only a trusted one gets host resources, a team or placement rules. */
const WITHHELD = [...RESERVED_FIELDS, "custom", "network_boot", "boot_order"] as const;

const Extras = z.object({
  xml: z.string(),
  tpm: z.base64().optional(),
  snapshots: z.array(z.string()),
  ha: z.object({
    class: z.enum(["anywhere", "home"]),
    ...{ priority: z.int(), order: z.int(), maxRestarts: z.int(), maxHostLosses: z.int() },
  }).optional(),
});
/** What an export has beside its definition. Of snapshots, only the names. */
export type Extras = z.infer<typeof Extras>;

/** @param stored the definition in an export. Earlier versions wrote no extras */
export function extrasIn(stored: unknown): Partial<Extras> {
  const { extras } = Object(stored);
  return extras ? Extras.safeParse(extras).data ?? refuse("its virtxd definition is damaged") : {};
}

/** Adds the settings that OVF cannot express. @param json the definition in an export of virtxd, or empty */
export function withOwnSettings(
  json: string,
  { trust: isTrusted, isAdmin }: OvaChoice,
  vm: ForeignVm,
): ForeignVm {
  if (json === "") return vm;
  const stored = parseIfJson(json), uuid = String(Object(stored).uuid);
  const own = storedVmdef(stored) ?? refuse("its virtxd definition is damaged");
  const { xml, tpm, snapshots = [], ha } = extrasIn(stored),
    restoresDomain = Boolean(xml && isTrusted && isAdmin);
  const { user, ssh_keys, packages, ...network } = own.cloud_init ?? {};
  const cloudInit = given({ user, ssh_keys, packages });
  const withheld = isTrusted ? [] : [
    ...WITHHELD.filter((name) => String(own[name] ?? "") !== ""),
    ...Object.keys(network),
  ];
  const cds = allDisks(own).filter(({ device }) => device === DiskDevice.cdrom);
  const disks = allDisks(own).filter((disk) => !cds.includes(disk));
  const fileOf = (cd: number) => vm.disks.find(({ file }) => file === `cd${cd}.iso`)?.file;
  return {
    ...vm,
    isOwn: true,
    isUuidOptional: true,
    restoresDomain,
    hasTpmState: Boolean(tpm),
    uuid: isUuid(uuid) ? uuid : undefined,
    def: {
      ...own,
      nets: own.nets.filter((net) => !isKeptNet(net)),
      ...own.nets.every(isKeptNet) && { network_boot: undefined },
      ...!isTrusted && {
        ...Object.fromEntries(WITHHELD.map((name) => [name, undefined])),
        cloud_init: Object.keys(cloudInit).length > 0 ? cloudInit : undefined,
        nets: [],
        vlanid: 0,
      },
      genid: own.genid && "auto", // the original may have run since
    },
    disks: [
      ...vm.disks.filter(({ device }) => device !== DiskDevice.cdrom).map((disk, at) => ({
        ...disks[at],
        ...disk,
        ...!isTrusted && { path: "" }, // only qcow2 stops growing before the pool is full
        device: DiskDevice.disk,
        prov: disks[at]?.prov || DiskProvisioning.thin,
      })),
      ...cds.map((cd, at) => ({ ...cd, file: fileOf(at) })),
    ],
    // Clients turn these into --net flags. The new VM gets its own IDs.
    nics: own.nets.map(({ name, nettype: _, id: _id, ...net }) => ({
      ...own.vlanid && { vlan: own.vlanid },
      ...net,
      ...!isTrusted && (net.ip || net.firewall) && { ip: undefined, firewall: undefined },
      ...!isTrusted && net.extra_ips && { extra_ips: undefined },
      network: name,
    })),
    dropped: [
      ...vm.dropped,
      ...withheld.length > 0 ? [`settings ${withheld.join(", ")}; --trust keeps them`] : [],
      ...!isTrusted && own.nets.some(({ firewall }) => firewall?.length)
        ? ["the firewall groups of its NICs; --trust keeps them, or name them in --net"]
        : [],
      ...xml && !restoresDomain
        ? [`${tpm ? "TPM state, " : ""}device addresses and any virsh edits; an admin's --trust keeps them`]
        : [],
      ...isTrusted ? own.nets.filter(isKeptNet).map(({ name }) => `the NIC on ${name}`) : [],
      ...snapshots.length > 0 ? [`snapshots ${snapshots.join(", ")}`] : [],
      // Whether this cluster can protect it is only known once it exists.
      ...ha
        ? [
          msg`HA; run [virtx ha enable VM --class ${ha.class} --priority ${ha.priority} --order ${ha.order}
            --max-restarts ${ha.maxRestarts} --max-host-losses ${ha.maxHostLosses}]`,
        ]
        : [],
      ...cds.includes(own.osdisk) && disks.length > 0 ? ["booting from its CD first"] : [],
      ...cds.filter(({ path }, at) => path && !fileOf(at)).map(({ path }) => `CD "${path}"`),
    ],
  };
}
