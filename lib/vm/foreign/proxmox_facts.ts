// SPDX-License-Identifier: GPL-2.0-or-later
/** What a Proxmox configuration says about a VM's state, its host's devices, and how it is managed. */
import { given } from "../../std/given.ts";
import type { HostDevice, SourceFacts } from "./source_facts.ts";
import { booleanOf, type ProxmoxConfig } from "./proxmox_config.ts";

export function readFacts(config: ProxmoxConfig): SourceFacts {
  const lock = config.take("lock");
  const isSuspended = config.take("vmstate") !== undefined || lock === "suspended";
  const tags = config.take("tags")?.split(/[;,\s]+/).filter(Boolean) ?? [];
  const hostDevices = config.names.flatMap((key) => hostDevice(config, key) ?? []);
  return given({
    isTemplate: config.takeAs("template", booleanOf) || undefined,
    isOtherSystem: /^(other|solaris)$/.test(config.peek("ostype") ?? "") || undefined,
    isSuspended: isSuspended || undefined,
    lock: lock === "suspended" ? undefined : lock || undefined,
    startsAtBoot: config.takeAs("onboot", booleanOf) ?? false,
    startOrder: config.options("startup").takeAs("order", numberOf),
    startDelayS: config.options("startup").takeAs("up", numberOf),
    isProtected: config.takeAs("protection", booleanOf) || undefined,
    tags: tags.length > 0 ? tags : undefined,
    hostDevices: hostDevices.length > 0 ? hostDevices : undefined,
  });
}

function numberOf(text: string): number | undefined {
  return /^\d{1,9}$/.test(text) ? Number(text) : undefined;
}

function hostDevice(config: ProxmoxConfig, key: string): HostDevice | undefined {
  const kind = /^(hostpci|usb|virtiofs)\d+$/.exec(key)?.[1];
  // A port that SPICE redirects is no device of the host.
  if (kind === undefined || /^(host=)?spice\b/.test(config.peek(key) ?? "")) return undefined;
  const options = config.options(key);
  // The mapping decides these here.
  options.takeImplied({ pcie: /^/, usb3: /^/, rombar: true, driver: /^vfio$/, "x-vga": false });
  if (kind === "virtiofs") return { key, kind: "directory", name: options.take("dirid") };
  const name = options.take("mapping");
  const host = options.take("host")?.toLowerCase();
  if (kind === "hostpci") {
    // Without a function, it stands for all of them.
    const address = host?.replace(/^(?=[\da-f]{2}:[\da-f]{2}(\.|;|$))/, "0000:");
    return { key, kind: "pci", ...given({ name, address }) };
  }
  const [, vendor, product] = /^(?:0x)?([\da-f]{4}):(?:0x)?([\da-f]{4})$/.exec(host ?? "") ?? [];
  return { key, kind: "usb", ...given(vendor ? { id: `${vendor}:${product}` } : { name, address: host }) };
}
