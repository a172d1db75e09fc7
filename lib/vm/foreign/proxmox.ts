// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Reads Proxmox's qemu-server.conf. The readers in proxmox_*.ts take the keys and options that they carry
 * over, or whose loss changes nothing. Whatever they leave is named.
 */
import { unescape } from "node:querystring";
import { chipsetOf, machineVersion } from "../../model/cluster/machine_type.ts";
import { Firmware } from "../../model/enums.ts";
import { isUuid } from "../../model/uuid.ts";
import { listed } from "../../std/listed.ts";
import { byAddress, type ForeignDisk, type ForeignVm } from "./foreign_vm.ts";
import { proxmoxNaming } from "./nic_names.ts";
import { ANY, booleanOf, ProxmoxConfig } from "./proxmox_config.ts";
import { placeOf, readDrives } from "./proxmox_drives.ts";
import { readFacts } from "./proxmox_facts.ts";
import { readHardware } from "./proxmox_hardware.ts";
import { readNic } from "./proxmox_nics.ts";

/** Proxmox's own records, and what only belongs to a saved state, which is reported as a whole. */
const BOOKKEEPING = [
  ...["meta", "digest", "parent", "snaptime", "snapstate", "autostart"],
  ...["vmstatestorage", "runningmachine", "runningcpu", "running-nets-host-mtu"],
];

export interface ProxmoxVm extends ForeignVm {
  /** The volume with its UEFI variables, and that of its TPM 2.0. Undefined also if a backup lacks it. */
  readonly variablesVolume: ForeignDisk | undefined;
  readonly tpmVolume: ForeignDisk | undefined;
}

/** What other files than the configuration say, if they could be read. */
export interface ProxmoxEvidence {
  /** By its UEFI variables. The configuration only says which keys it began with. */
  readonly hasSecureBoot?: boolean | undefined;
  readonly hasFirewallRules?: boolean | undefined;
}

/**
 * @param devices the names of the disks in a backup. Without them, the disks are in their storages
 * @throws VirtxError invalid
 */
export function readProxmox(
  text: string,
  devices?: readonly string[],
  { hasSecureBoot, hasFirewallRules }: ProxmoxEvidence = {},
): ProxmoxVm {
  const config = ProxmoxConfig.parse(text);
  config.takeImplied(Object.fromEntries(BOOKKEEPING.map((key) => [key, ANY])));
  const isUefi =
    config.takeAs("bios", (text) => text === "ovmf" || (text === "seabios" ? false : undefined)) ?? false;
  const efidisk = config.options("efidisk0");
  efidisk.takeImplied({ efitype: ANY, "ms-cert": ANY });
  // The older, smaller firmware ignores that option, and is the default.
  const hasKeys = efidisk.takeAs("pre-enrolled-keys", booleanOf) && efidisk.peek("efitype") === "4m";
  const secure_boot = isUefi && (hasSecureBoot ?? hasKeys ?? false);
  const variablesVolume = placeOf(config, "efidisk0", devices);
  const hasTpm = config.peek("tpmstate0") !== undefined;
  const isTpm2 = config.options("tpmstate0").take("version") === "v2.0";
  const tpmVolume = placeOf(config, "tpmstate0", devices);

  const arch = config.take("arch")?.replace("x86_64", "") || undefined;
  const createdWith = /creation-qemu=(\d+\.\d+)/.exec(config.peek("meta") ?? "")?.[1] ?? "1.0";
  const formerMachine = pinnedForWindows(config, machineOf(config, arch), createdWith);
  const formerChipset = chipsetOf(formerMachine);
  const machine = secure_boot && formerChipset === "pc" ? "q35" : formerMachine;
  const chipset = chipsetOf(machine);
  const drives = readDrives(config, { devices, formerChipset, chipset, isUefi });
  const netKeys = config.names.filter((key) => /^net\d+$/.test(key)).sort(byAddress([]));
  const nets = netKeys.map((key) => readNic(key, config.options(key), hasFirewallRules !== undefined));
  // Proxmox lets a Linux guest keep the slots of the QEMU that it was created with.
  const version = machineVersion(formerMachine) ||
    (config.peek("ostype") === "l26" ? machineVersion(`-${createdWith}`) : Infinity);
  const isOldQ35 = version < machineVersion("pc-q35-6.1");
  const uuid = config.options("smbios1").takeAs("uuid", (text) => [text.toLowerCase()].find(isUuid));
  const notes = config.comments.filter((line) => !/^(qmdump|vzdump)#/.test(line));
  const def: ForeignVm["def"] = {
    name: config.take("name") ?? "",
    description: [...notes, ...[config.take("description") ?? []].flat()].map((line) => unescape(line)).join(
      "\n",
    ),
    ...readHardware(config),
    firmware: isUefi ? Firmware.uefi : Firmware.bios,
    machine: machine === (isUefi ? "q35" : "pc") ? undefined : machine,
    secure_boot,
    tpm: hasTpm,
    ...drives.bootOrder && { boot_order: drives.bootOrder },
    ...drives.ioErrorPolicy && { on_io_error: drives.ioErrorPolicy },
  };
  const facts = { ...readFacts(config), ...drives.facts };
  return {
    def,
    disks: drives.disks.map(({ key: _, ...disk }) => disk),
    nics: nets.map(({ nic }) => nic),
    naming: netKeys.map((key) => proxmoxNaming(Number(key.slice(3)), formerChipset, isOldQ35)),
    arch,
    uuid,
    variablesVolume: isUefi ? variablesVolume : undefined,
    tpmVolume: isTpm2 ? tpmVolume : undefined,
    // Without that volume, it has begun with new variables at each start.
    hasVariables: config.peek("efidisk0") === undefined,
    facts: { ...facts, ...config.left.length > 0 && { keysNotCarried: config.left } },
    dropped: [
      ...drives.dropped,
      ...nets.flatMap(({ dropped }) => dropped),
      ...hasTpm && !isTpm2 ? ["TPM version 1.2; it gets a TPM 2.0"] : [],
      ...machine === formerMachine
        ? []
        : [`machine type ${formerMachine}; it gets q35, which Secure Boot needs here`],
      ...config.leftOptions,
      ...hasFirewallRules ? ["firewall rules"] : [],
      ...sectionLosses(config),
    ],
  };
}

/** Proxmox defaults to i440fx with either firmware, and adds its own revision to QEMU's versions. */
function machineOf(config: ProxmoxConfig, arch: string | undefined): string {
  const options = config.options("machine");
  options.takeImplied({ "enable-s3": false, "enable-s4": false });
  return (options.take("type") || (arch ? "virt" : "pc"))
    .replace(/(\+pve\d+)?(\.pxe)?$/, "").replace(/^pc-(?=\d)/, "pc-i440fx-");
}

/**
 * Proxmox runs Windows on a fixed version even if its configuration names none (`get_vm_machine`). On a newer
 * one, the guest would see new NICs, and lose their addresses.
 */
function pinnedForWindows(config: ProxmoxConfig, machine: string, createdWith: string): string {
  if (!config.peek("ostype")?.startsWith("w") || !["pc", "q35"].includes(machine)) return machine;
  const version = machineVersion(`-${createdWith}`) >= machineVersion("-9.1") ? createdWith : "5.1";
  return `pc-${machine === "pc" ? "i440fx" : machine}-${version}`;
}

function sectionLosses({ snapshots, pending, strayLines }: ProxmoxConfig): readonly string[] {
  return [
    ...snapshots.length > 0 ? [`snapshots (${listed(snapshots)}); it arrives in its present state`] : [],
    ...pending.length > 0 ? [`pending changes of ${listed(pending)}`] : [],
    ...strayLines.length > 0 ? [`lines that are no settings: ${listed(strayLines.map(String))}`] : [],
  ];
}
