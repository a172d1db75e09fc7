// SPDX-License-Identifier: GPL-2.0-or-later
/** The CPUs, memory and small devices of a Proxmox VM. */
import { Buffer } from "node:buffer";
import { WATCHDOG_ACTIONS } from "../../model/guest_watchdog.ts";
import { GIANT_PAGE_MIB, SMBIOS_FIELDS, type VideoModel } from "../../model/hardware.ts";
import { isUuid } from "../../model/uuid.ts";
import { given } from "../../std/given.ts";
import { count, type ForeignVm } from "./foreign_vm.ts";
import { ANY, booleanOf, type ProxmoxConfig } from "./proxmox_config.ts";
import { cpuPin, cpuQuota, cpuWeight } from "./cpu_limits.ts";

/** Our default, host-model, has all that these models have. */
const COVERED_CPU_MODELS = /^(host|max|kvm(32|64)|qemu(32|64)|x86-64-v\d(-AES)?)$/;
/** These flags of Proxmox are no features of a CPU. */
const OTHER_FLAGS = /^.(hv-|nested-virt)/;
const VIDEO_CARDS: ReadonlyMap<string, VideoModel> = new Map([
  ["std", "vga"],
  ["cirrus", "cirrus"],
  ["qxl", "qxl"],
  ["none", "none"],
]);
const SERIAL_PORTS = [0, 1, 2, 3];

/** @throws VirtxError invalid */
export function readHardware(config: ProxmoxConfig): ForeignVm["def"] {
  const legacySockets = config.take("smp");
  const sockets = count(config.take("sockets") || legacySockets || "1", "sockets");
  const isWindows = config.take("ostype")?.startsWith("w") ?? false;
  const genid = config.takeAs("vmgenid", (text) => {
    const id = text.toLowerCase();
    return isUuid(id) ? id : id === "1" ? "auto" : id === "0" ? "" : undefined;
  });
  config.takeImplied({
    ...{ acpi: true, kvm: true, reboot: true, "allow-ksm": true, localtime: isWindows },
    ...{ freeze: false, keephugepages: false, tdf: false, startdate: /^now$/, cpulimit: /^0(\.0*)?$/ },
    ...{ tablet: ANY, rng0: ANY, hotplug: /^(?!.*(cpu|memory))/, numa: sockets === 1 ? ANY : false },
  });
  const agent = config.options("agent");
  agent.takeImplied({ enabled: ANY, type: /^virtio$/, fstrim_cloned_disks: false });
  const vga = config.options("vga");
  vga.takeImplied({ type: /^(virtio|serial0)$/ });
  const serialPorts = SERIAL_PORTS.filter((at) =>
    config.takeAs(`serial${at}`, (text) => text === "socket" || undefined)
  );
  const online = count(config.take("vcpus") || "0", "vcpus");
  const { model, features } = readCpu(config);
  const pageSize = config.takeAs("hugepages", (text) => /^(any|2|1024)$/.exec(text)?.[0]);
  const hasPassthrough = config.names.some((key) => /^hostpci\d+$/.test(key));
  return {
    cpudef: {
      sockets,
      cores: count(config.take("cores") || "1", "cores"),
      ...online > 0 && { online },
      ...model && { model },
    },
    memory: {
      total: count(config.options("memory").take("current") || "512", "memory"),
      ...pageSize && { hp: true },
    },
    genid: genid ?? "",
    ...given({
      os: isWindows ? "windows" as const : undefined,
      cpu_features: features.length > 0 ? features : undefined,
      cpu_pin: config.takeAs("affinity", cpuPin),
      cpu_quota: config.takeAs("cpulimit", (cpus) => cpuQuota(Number(cpus))),
      cpu_shares: config.takeAs("cpuunits", (units) => cpuWeight(Number(units))),
      hugepage_size: pageSize === String(GIANT_PAGE_MIB) ? GIANT_PAGE_MIB : undefined,
      smbios: smbiosStrings(config),
      // A guest whose graphics card stays behind needs another one.
      video: vga.takeAs(
        "type",
        (type) => type === "none" && hasPassthrough ? undefined : VIDEO_CARDS.get(type),
      ),
      serial_ports: serialPorts.some((at) => at > 0) ? Math.max(...serialPorts) + 1 : undefined,
      watchdog: watchdogAction(config),
      // Without a balloon device, the guest keeps all its memory.
      free_page_reporting: config.takeAs("balloon", (mib) => mib === "0" ? false : undefined),
      fs_freeze: agent.takeAs("freeze-fs", booleanOf) === false ? false : undefined,
    }),
  };
}

/** Without a named model, added flags need no entry: the guest gets all that this host has. */
function readCpu(
  config: ProxmoxConfig,
): { readonly model: string | undefined; readonly features: readonly string[] } {
  const cpu = config.options("cpu");
  cpu.takeImplied({ cputype: COVERED_CPU_MODELS, hidden: false });
  // Custom models are defined in a file of its cluster.
  const model = cpu.takeAs(
    "cputype",
    (name) => COVERED_CPU_MODELS.test(name) ? undefined : /^(?!custom-)[a-z\d][\w.-]{0,63}$/i.exec(name)?.[0],
  );
  const flags = cpu.peek("flags")?.split(";") ?? [];
  const isFeature = (flag: string): boolean =>
    /^[+-][a-z\d][\w.-]{0,63}$/.test(flag) && !OTHER_FLAGS.test(flag);
  if (flags.every(isFeature)) cpu.take("flags");
  const kept = flags.filter((flag) => isFeature(flag) && (model !== undefined || flag.startsWith("-")));
  // As in QEMU, the last mention of a flag counts.
  return { model, features: [...new Map(kept.map((flag) => [flag.slice(1), flag])).values()] };
}

function smbiosStrings(config: ProxmoxConfig): Readonly<Record<string, string>> | undefined {
  const smbios = config.options("smbios1");
  const encoding = smbios.takeAs("base64", booleanOf) ? "base64" : "utf8";
  const strings = SMBIOS_FIELDS.filter((name) => smbios.peek(name) !== undefined)
    .map((name) => [name, Buffer.from(smbios.take(name) ?? "", encoding).toString()]);
  return strings.length > 0 ? Object.fromEntries(strings) : undefined;
}

function watchdogAction(config: ProxmoxConfig): ForeignVm["def"]["watchdog"] {
  if (config.peek("watchdog") === undefined) return undefined;
  const watchdog = config.options("watchdog");
  watchdog.takeImplied({ model: /^i6300esb$/ });
  if (watchdog.peek("action") === undefined) return "reset";
  // Here, "none" would mean that it has no such device.
  return watchdog.takeAs(
    "action",
    (text) => WATCHDOG_ACTIONS.find((action) => action === text && text !== "none"),
  );
}
