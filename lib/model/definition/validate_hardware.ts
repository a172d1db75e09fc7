// SPDX-License-Identifier: GPL-2.0-or-later
import { BOOT_NAME } from "./boot_order.ts";
import { entryOf, HARDWARE_FIELDS, isSet } from "../vm_fields.ts";
import { GIANT_PAGE_MIB, HARDWARE_ITEMS_MAX, type Smbios } from "../hardware.ts";
import { MAPPING_NAME, MAPPING_NAME_RULE } from "../cluster/mapping.ts";
import { LABEL, LABEL_RULE } from "../placement_rules.ts";
import { duplicates, type Issues, nameProblem } from "../rules.ts";
import { HIDDEN } from "../secret_values.ts";
import type { Vmdef } from "../vm.ts";
import { formatSize } from "../sizes.ts";
import { userDataProblem } from "./user_data.ts";

const SMBIOS_TEXT_MAX = 255;

/** Checks the fields of vm_fields.ts. */
export function validateHardware(issues: Issues, def: Vmdef): void {
  for (const name of HARDWARE_FIELDS.filter((name) => isSet(def, name))) {
    const { type, problem } = entryOf(name);
    if (type.kind === "integer" && type.range) issues.range(name, Number(def[name]), ...type.range);
    issues.report(name, problem?.(def[name]));
  }
  const { cpu_features = [], mappings = [] } = def;
  issues.check(
    cpu_features.every((feature) => /^[+-][a-z0-9][\w.-]{0,63}$/.test(feature)) &&
      isShortSet(cpu_features.map((feature) => feature.slice(1))),
    "cpu_features",
    `must be at most ${HARDWARE_ITEMS_MAX} different features, each with + or - before it: +aes`,
  );
  validateBootOrder(issues, def);
  validatePages(issues, def);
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
  issues.check(!oem.includes(HIDDEN), "smbios", "has a placeholder for oem; export the VM as its owner");
  for (const [name, text = ""] of [...Object.entries(strings), ...oem.map((text) => ["oem", text])]) {
    // Other hosts would take it for a path, and refuse the definition (domain_xml/checks/trust.ts).
    const problem = text.startsWith("/") ? 'must not begin with "/"' : nameProblem(text, SMBIOS_TEXT_MAX);
    issues.report("smbios", problem && `has a ${name} that ${problem}`);
  }
}
