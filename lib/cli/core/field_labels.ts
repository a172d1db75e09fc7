// SPDX-License-Identifier: GPL-2.0-or-later
import type { VirtxError } from "../../model/error.ts";
import type { Flag } from "./command.ts";

/** The API's abbreviations in a VM definition. */
const WORDS: ReadonlyMap<string, string> = new Map([
  ["osdisk", "disk 1"],
  ["nets", "NICs"],
  ["cpudef", "CPU"],
  ["custom", "tags"],
  ["cloud_init", "cloud-init"],
  ["genid", "generation ID"],
  ["vlanid", "VLAN"],
  ["man", "management"],
  ["prov", "provisioning"],
  ["hp", "hugepages"],
  ["total", "size"],
  ["nettype", "type"],
  ["mac", "MAC address"],
]);

/**
 * What users call a field of an API request: its flag, or words such as "disk 2 size". Those of a VM
 * definition are always words, because it can come from flags, a file, a template or a backup.
 */
export function fieldLabel(field: string, flags: readonly Flag[] = []): string {
  if (field === "vmdef") return "the definition";
  if (field.startsWith("vmdef.")) return field.split(".").slice(1).map(definitionWord).join(" ");
  const letters = (name: string): string => name.toLowerCase().replaceAll(/[^a-z]/g, "");
  const last = field.split(".").at(-1) ?? "";
  const [flag] = [field, ...field.includes("limits.") ? [`max-${last}`] : [], last]
    .flatMap((candidate) => flags.filter(({ name }) => letters(name) === letters(candidate)));
  return flag ? `--${flag.alias ?? flag.name}` : field.replaceAll(/[._]/g, " ");
}

function definitionWord(key: string): string {
  const [, list, index] = /^(disks|nets|custom)\[(\d+)\]$/.exec(key) ?? [];
  if (list === undefined) return WORDS.get(key) ?? key.replaceAll("_", " ");
  // The OS disk is not in the list.
  if (list === "disks") return `disk ${Number(index) + 2}`;
  return `${list === "nets" ? "NIC" : "tag"} ${Number(index) + 1}`;
}

/** The message of a server's error, with labels for the fields that it names. */
export function labelledMessage({ message, issues }: VirtxError, flags?: readonly Flag[]): string {
  let text = message;
  for (const { field, message: rule } of issues) {
    const spelling = [field, field.replace(/^vmdef\./, "")].find((name) =>
      text.includes(`: ${name} ${rule}`)
    );
    if (spelling) text = text.replace(`: ${spelling} ${rule}`, () => `: ${fieldLabel(field, flags)} ${rule}`);
  }
  return text;
}
