// SPDX-License-Identifier: GPL-2.0-or-later
/** The options of a VM. hardware_parts.ts spreads them over its Hardware and Settings tabs. */
import { formatSize } from "../../cli/output/units.ts";
import { defaultBootOrder } from "../../model/definition/boot_order.ts";
import { START_FIELDS } from "../../model/definition/start_order.ts";
import { SMBIOS_FIELDS } from "../../model/hardware.ts";
import { LEASE_FIELD } from "../../model/lease.ts";
import { UNFILTERED_FIELD } from "../../model/definition/unfiltered_nics.ts";
import { DRAIN_FIELD, DRAIN_POLICIES, RULE_FIELDS } from "../../model/placement_rules.ts";
import { BACKUP_FIELDS, BACKUP_PLAIN_FIELD, DEFAULT_KEEP } from "../../model/storage/backup.ts";
import { vcpus, type Vmdef } from "../../model/vm.ts";
import { deviceGroups, rateLimits } from "./devices.ts";
import { fieldSettings } from "./field_settings.ts";
import { customSetting, flagSetting, type Setting, type SettingGroup } from "./setting.ts";
import { Firmware } from "../../model/enums.ts";

const SMBIOS_LABELS = {
  manufacturer: "Manufacturer",
  product: "Product",
  version: "Version",
  serial: "Serial number",
  sku: "SKU",
  family: "Family",
} as const;

export function optionGroups(def: Vmdef): readonly SettingGroup[] {
  return [
    { title: "Startup", settings: startup(def) },
    { title: "CPU", settings: cpu(def) },
    { title: "Rate limits", settings: rateLimits(def) },
    { title: "Placement", settings: placement(def) },
    { title: "Protection", settings: protection(def) },
    { title: "Memory", settings: memory(def), isAdvanced: true },
    { title: "Machine", settings: machine(def), isAdvanced: true },
    { title: "Failures", settings: failures(def), isAdvanced: true },
    ...deviceGroups(def),
    { title: "Backup interval", settings: backups(def), isAdvanced: true },
    { title: "SMBIOS", settings: smbios(def), isAdvanced: true },
  ];
}

/** A switch with the flags --NAME and --no-NAME. */
function pairedSwitch(flag: string, label: string, isOn: boolean | undefined, hint = ""): Setting {
  return {
    key: flag,
    label,
    hint,
    control: "switch",
    value: isOn ? "yes" : "no",
    flags: (value) => [[value === "yes" ? flag : `no-${flag}`]],
  };
}

function startup(def: Vmdef): readonly Setting[] {
  const delay = customSetting(def, START_FIELDS.delay, "Start delay", {
    flag: "start-delay",
    control: "duration",
    placeholder: "None",
    hint: "How long later VMs wait after its start.",
  });
  const usual = defaultBootOrder({ ...def, network_boot: undefined }).join();
  return [
    customSetting(def, START_FIELDS.autostart, "Start at boot", {
      flag: "autostart",
      control: "switch",
      absent: "no",
      hint: "It starts when its host has booted. A VM with high availability ignores this.",
    }),
    customSetting(def, START_FIELDS.order, "Start order", {
      flag: "start-order",
      placeholder: "Last",
      hint: "Lower numbers start first, and stop last.",
    }),
    { ...delay, value: delay.value && `${delay.value}s` },
    {
      key: "boot-order",
      label: "Boot order",
      control: "bootOrder",
      value: (def.boot_order ?? defaultBootOrder(def)).join(),
      flags: (order) => [["boot-order", def.boot_order && order === usual ? "none" : order]],
    },
  ];
}

function cpu({ cpudef, ...def }: Vmdef): readonly Setting[] {
  return [
    flagSetting("cpu-model", "CPU type", cpudef.model, { control: "cpuModel" }),
    ...fieldSettings(def, "CPU"),
    flagSetting("max-cpus", "Maximum vCPUs", cpudef.online && vcpus(cpudef), {
      placeholder: "No hotplug",
      hint: "vCPUs can be added up to this while it runs.",
    }),
    {
      key: "cpus",
      label: "Topology",
      control: "topology",
      value:
        `nodes=${cpudef.nodes},sockets=${cpudef.sockets},cores=${cpudef.cores},threads=${cpudef.threads}`,
      flags: (topology) => [["cpus", topology]],
    },
  ];
}

function placement(def: Vmdef): readonly Setting[] {
  const group = (name: string, label: string, hint: string): Setting =>
    customSetting(def, name, label, { control: "group", placeholder: "A group's name", hint });
  return [
    group(RULE_FIELDS.affinity, "Affinity groups", "The VMs of a group must share a host."),
    group(RULE_FIELDS.antiAffinity, "Anti-affinity groups", "The VMs of a group must not share a host."),
    group(RULE_FIELDS.softAffinity, "Soft affinity groups", "Together where possible."),
    group(RULE_FIELDS.softAntiAffinity, "Soft anti-affinity groups", "Apart where possible."),
    group(RULE_FIELDS.spread, "Spread groups", "Spread evenly over the failure domains."),
    customSetting(def, RULE_FIELDS.hostTags, "Required host tags", {
      control: "group",
      placeholder: "Any host",
      hint: "It only runs on hosts with all of these.",
    }),
    customSetting(def, DRAIN_FIELD, "When its host is drained", {
      control: "list",
      suggestions: DRAIN_POLICIES,
      placeholder: "Migrate it live",
    }),
  ];
}

function protection(def: Vmdef): readonly Setting[] {
  return [
    ...fieldSettings(def, "Protection"),
    customSetting(def, UNFILTERED_FIELD, "Unfiltered bridges", {
      control: "list",
      placeholder: "None",
      hint: "Its NICs there stay open, although a firewall group selects it.",
    }),
  ];
}

function memory(def: Vmdef): readonly Setting[] {
  return [
    flagSetting("max-memory", "Maximum memory", def.memory.max && formatSize(def.memory.max, ""), {
      control: "size",
      placeholder: "No hotplug",
      hint: "Memory can be added up to this while it runs.",
    }),
    pairedSwitch("hugepages", "Use hugepages", def.memory.hp),
    ...fieldSettings(def, "Memory"),
    pairedSwitch("numa-placement", "Let numad place it on NUMA nodes", def.numa.placement),
  ];
}

function machine(def: Vmdef): readonly Setting[] {
  const generations = new Map([["", "None"], ["auto", "Generate one"]]);
  return [
    flagSetting("os", "Guest OS", def.os ?? "other", {
      options: [["other", "Other"], ["linux", "Linux"], ["windows", "Windows"], ["windows11", "Windows 11"]],
    }),
    flagSetting("firmware", "Firmware", def.firmware === Firmware.uefi ? "uefi" : "bios", {
      options: [["bios", "BIOS"], ["uefi", "UEFI"]],
      hint: "The VM must be off, and the guest needs a boot loader for it.",
    }),
    pairedSwitch("secure-boot", "Secure Boot", def.secure_boot),
    ...fieldSettings(def, "Machine"),
    flagSetting("genid", "Generation ID", def.genid, {
      options: [...generations.set(def.genid, generations.get(def.genid) ?? def.genid)],
    }),
    flagSetting("vlan", "Default VLAN", def.vlanid || "", {
      placeholder: "Untagged",
      hint: "For NICs without one of their own.",
    }),
    pairedSwitch("tpm", "TPM 2.0", def.tpm, def.tpm ? "Removing it may lose its keys permanently." : ""),
  ];
}

function failures(def: Vmdef): readonly Setting[] {
  return [
    flagSetting("watchdog", "If the guest hangs", def.watchdog ?? "none", {
      options: [
        ["none", "No watchdog"],
        ["reset", "Reset it"],
        ["poweroff", "Power it off"],
        ["pause", "Pause it"],
      ],
    }),
    flagSetting("on-io-error", "After an I/O error", def.on_io_error ?? "resume", {
      options: [
        ["resume", "Pause, then resume"],
        ["leave", "Pause, and stay paused"],
        ["kill", "Pause, then force off"],
        ["report", "Report it to the guest"],
      ],
    }),
    customSetting(def, LEASE_FIELD, "Run under a lease, even if it needs none", {
      flag: "lease",
      control: "switch",
      absent: "no",
      hint: "HA, LUNs and network disks need one. Otherwise file locks keep it from running twice.",
    }),
  ];
}

function backups(def: Vmdef): readonly Setting[] {
  const interval = (key: "every" | "verify" | "test", label: string): Setting =>
    customSetting(def, BACKUP_FIELDS[key], label, {
      flag: `backup-${key}`,
      control: "duration",
      placeholder: "Never",
    });
  return [
    { ...interval("every", "Back up every"), hint: "For a time of day, use a backup job." },
    customSetting(def, BACKUP_FIELDS.keep, "Backups to keep", {
      flag: "backup-keep",
      placeholder: `${DEFAULT_KEEP}`,
    }),
    interval("verify", "Verify every"),
    interval("test", "Boot-test every"),
    customSetting(def, BACKUP_FIELDS.pool, "Backup pool", { flag: "backup-pool", control: "pool" }),
    customSetting(def, BACKUP_PLAIN_FIELD, "Allow unencrypted backups of encrypted disks", {
      control: "switch",
      absent: "no",
    }),
  ];
}

function smbios({ smbios = {} }: Vmdef): readonly Setting[] {
  return [
    ...SMBIOS_FIELDS.map((name): Setting => ({
      key: `smbios ${name}`,
      label: SMBIOS_LABELS[name],
      value: smbios[name] ?? "",
      flags: (text) => [["smbios", `${name}=${text.trim()}`]],
    })),
    {
      key: "smbios oem",
      label: "OEM strings",
      control: "lines",
      hint: "One on each line.",
      value: smbios.oem?.join("\n") ?? "",
      flags: (text) => [["smbios", ...text.trim().split(/\s*\n\s*/).map((line) => `oem=${line}`)]],
    },
  ];
}
