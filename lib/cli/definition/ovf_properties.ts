// SPDX-License-Identifier: GPL-2.0-or-later
import { DiskBus, DiskDevice, DiskManagement, DiskProvisioning } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { ENVIRONMENT_CD, type OvaProposal, type OvfProperty, sourceIn } from "../../model/storage/ova.ts";
import { Issues } from "../../model/rules.ts";
import type { Disk, VmCreateOptions, Vmdef } from "../../model/vm.ts";

/**
 * Applies --property, and gives the VM the CD from which it reads its properties.
 * @returns also a line for each property that can be set
 * @throws VirtxError invalid
 */
export function withProperties(
  vmdef: Vmdef,
  { path = "", environment: { id, iso, properties: declared } = { id: "", iso: false, properties: [] } }:
    OvaProposal,
  flags: readonly string[],
): Pick<VmCreateOptions, "vmdef" | "environment"> & { warnings: string[]; listing: string[] } {
  const typed = typedValues(declared, flags);
  const all = declared.map((one) => ({ ...one, value: typed.get(one.key) ?? one.value }));
  const settable = all.filter(({ configurable }) => configurable);
  const listing = settable.map(({ key, value, label, password }) =>
    `--property ${key}=${password && value ? "***" : value}${label && `  # ${label}`}`
  );
  if (all.length === 0) return { vmdef, warnings: [], listing };
  if (!iso && typed.size === 0) {
    const why = "it does not declare that it reads them from a CD; --property adds one anyway";
    return { vmdef, listing, warnings: [`not imported: OVF properties, as ${why}`] };
  }
  const missing = settable.filter((one) =>
    !typed.has(one.key) && (one.value.startsWith("${") || problemOf(one))
  );
  const cd: Disk = {
    path: vmdef.osdisk.path.replace(/[^/]*$/, "ovf-env0.iso"),
    source: sourceIn(path, ENVIRONMENT_CD),
    device: DiskDevice.cdrom,
    bus: DiskBus.sata,
    man: DiskManagement.unmanaged,
    prov: DiskProvisioning.none,
    size: 0,
  };
  return {
    vmdef: { ...vmdef, disks: [...vmdef.disks, cd] },
    environment: { id, properties: all.map(({ key, value }) => ({ key, value })) },
    listing,
    warnings: [
      ...iso ? [] : ["it may ignore its OVF properties: it does not declare that it reads them from a CD"],
      ...typed.size === 0 && settable.length > 0
        ? ["its OVF properties keep their defaults; --property sets them"]
        : [],
      ...missing.length > 0 ? [`it needs --property for ${missing.map(({ key }) => key).join(", ")}`] : [],
    ],
  };
}

/** Errors never repeat a value, which may be a password. */
function typedValues(declared: readonly OvfProperty[], flags: readonly string[]): Map<string, string> {
  const issues = new Issues(), values = new Map<string, string>();
  for (const flag of flags) {
    const [, key = "", value = ""] = /^([^=]+)=(.*)$/s.exec(flag) ?? [], field = `--property ${key}`.trim();
    const property = declared.find((one) => one.key === key);
    if (!property) {
      issues.report(field, key ? "is unknown; a dry run without it lists them" : "must be KEY=VALUE");
    } else if (!property.configurable) issues.report(field, "is fixed by the appliance");
    else issues.report(field, values.has(key) ? "is given twice" : problemOf({ ...property, value }));
    // Appliances compare with VMware's spelling.
    values.set(key, property?.type === "boolean" ? /true/i.test(value) ? "True" : "False" : value);
  }
  if (issues.found.length === 0) return values;
  throw new VirtxError("invalid", "Cannot set its properties", { issues: issues.found });
}

/** The types and qualifiers of DMTF DSP0243 §9.5. */
function problemOf({ value, type, qualifiers }: OvfProperty): string | undefined {
  const limit = (name: string) => Number(new RegExp(`${name}\\((\\d+)`).exec(qualifiers)?.[1]);
  const choices = /ValueMap\s*\{(.*)\}/.exec(qualifiers)?.[1]?.match(/"[^"]*"|[^\s,]+/g);
  if (choices && !choices.includes(`"${value}"`) && !choices.includes(value)) {
    return `must be one of ${choices.join(", ")}`;
  }
  if (value.length < limit("MinLen")) return `must have at least ${limit("MinLen")} characters`;
  if (value.length > limit("MaxLen")) return `must have at most ${limit("MaxLen")} characters`;
  if (type === "boolean" && !/^(true|false)$/i.test(value)) return "must be true or false";
  if (/^[su]?int/.test(type) && !/^(-?\d+)?$/.test(value)) return "must be a whole number";
  return type.startsWith("real") && Number.isNaN(Number(value)) ? "must be a number" : undefined;
}
