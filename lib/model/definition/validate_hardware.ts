// SPDX-License-Identifier: GPL-2.0-or-later
import { BOOT_NAME } from "./boot_order.ts";
import { cpusIn } from "./cpu_list.ts";
import { GIANT_PAGE_MIB, HARDWARE_ITEMS_MAX, type Smbios } from "../hardware.ts";
import { MAPPING_NAME, MAPPING_NAME_RULE } from "../cluster/mapping.ts";
import { LABEL, LABEL_RULE } from "../placement_rules.ts";
import { duplicates, type Issues, nameProblem } from "../rules.ts";
import type { Vmdef } from "../vm.ts";
import { formatSize } from "../sizes.ts";
import { userDataProblem } from "./user_data.ts";

/** The weights that both versions of Linux's control groups accept. */
const SHARES_MIN = 2, SHARES_MAX = 10_000;
const QUOTA_MAX = 409_600;
/** A PC has no more. */
const SERIAL_PORTS_MAX = 4;
const SMBIOS_TEXT_MAX = 255;

/** Checks the settings of hardware.ts. */
export function validateHardware(issues: Issues, def: Vmdef): void {
  const { cpu_pin, cpu_shares, cpu_quota = 0, cpu_features = [], serial_ports = 1, mappings = [] } = def;
  issues.check(!cpu_pin || cpusIn(cpu_pin) !== undefined, "cpu_pin", "must be CPUs of the host: 2-5,8");
  if (cpu_shares) issues.range("cpu_shares", cpu_shares, SHARES_MIN, SHARES_MAX);
  issues.range("cpu_quota", cpu_quota, 0, QUOTA_MAX);
  issues.check(
    cpu_features.every((feature) => /^[+-][a-z0-9][\w.-]{0,63}$/.test(feature)) &&
      isShortSet(cpu_features.map((feature) => feature.slice(1))),
    "cpu_features",
    `must be at most ${HARDWARE_ITEMS_MAX} different features, each with + or - before it: +aes`,
  );
  issues.check(
    !def.machine || /^[a-z][\w.-]{0,63}$/.test(def.machine),
    "machine",
    "must be a machine type of QEMU: pc, q35, pc-q35-7.2",
  );
  validateBootOrder(issues, def);
  validatePages(issues, def);
  issues.range("serial_ports", serial_ports, 1, SERIAL_PORTS_MAX);
  validateSmbios(issues, def.smbios ?? {});
  issues.check(
    mappings.every((name) => MAPPING_NAME.test(name)) && isShortSet(mappings),
    "mappings",
    `must be at most ${HARDWARE_ITEMS_MAX} different names; each ${MAPPING_NAME_RULE}`,
  );
  if (def.user_data) issues.report("user_data", userDataProblem(def.user_data));
  issues.check(!def.cloud_init_secret || LABEL.test(def.cloud_init_secret), "cloud_init_secret", LABEL_RULE);
}

function isShortSet(names: readonly string[]): boolean {
  return names.length <= HARDWARE_ITEMS_MAX && duplicates(names).length === 0;
}

function validateBootOrder(issues: Issues, { boot_order: order = [], network_boot = "none" }: Vmdef): void {
  issues.check(
    order.every((name) => BOOT_NAME.test(name)) && isShortSet(order),
    "boot_order",
    `must be at most ${HARDWARE_ITEMS_MAX} different devices, such as cdrom0, disk0 or net0`,
  );
  issues.check(
    order.length === 0 || network_boot === "none",
    "boot_order",
    "cannot be combined with network boot; put net0 into the order instead",
  );
}

function validatePages(issues: Issues, { hugepage_size: size, memory, cpudef }: Vmdef): void {
  if (!size) return;
  const check = (holds: boolean, rule: string) => issues.check(holds, "hugepage_size", rule);
  check(size === GIANT_PAGE_MIB, `must be ${formatSize(GIANT_PAGE_MIB)}, or 0 for the host's default`) &&
    check(memory.hp, "needs memory on hugepages") &&
    check(memory.total % (size * cpudef.nodes) === 0, "needs memory of whole GiB for each node");
}

function validateSmbios(issues: Issues, { oem = [], ...strings }: Smbios): void {
  issues.check(oem.length <= HARDWARE_ITEMS_MAX, "smbios", `must have at most ${HARDWARE_ITEMS_MAX} oem`);
  for (const [name, text = ""] of [...Object.entries(strings), ...oem.map((text) => ["oem", text])]) {
    // Other hosts would take it for a path, and refuse the definition (domain_xml/checks/trust.ts).
    const problem = text.startsWith("/") ? 'must not begin with "/"' : nameProblem(text, SMBIOS_TEXT_MAX);
    issues.report("smbios", problem && `has a ${name} that ${problem}`);
  }
}
