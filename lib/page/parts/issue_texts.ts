// SPDX-License-Identifier: GPL-2.0-or-later
/** Says in the web UI's words which field of a request is at fault. The API names it by its path. */
import type { FieldIssue } from "../../model/error.ts";

/** The parts of a path that are not their own words. An empty one is left out. */
const WORDS: Readonly<Record<string, string>> = {
  vmdef: "",
  body: "",
  osdisk: "boot disk",
  disks: "data disk",
  nets: "NIC",
  cpudef: "CPU",
  mac: "MAC address",
  ip: "IP address",
  vlan: "VLAN",
  vlanid: "VLAN",
  uuid: "UUID",
};

/** "vmdef.nets[0].mac" is "NIC 1 MAC address". */
export function fieldWords(path: string): string {
  return path.replace(/^--/, "").split(/[.[]/).map((part) => {
    if (/^\d+\]$/.test(part)) return String(Number.parseInt(part) + 1);
    return Object.hasOwn(WORDS, part) ? WORDS[part] : part.replaceAll(/[_-]/g, " ");
  }).filter(Boolean).join(" ");
}

/** The issues that an error's message does not have already. */
export function furtherIssues<Issue extends FieldIssue>(
  message: string,
  issues: readonly Issue[] = [],
): readonly Issue[] {
  return issues.filter((issue) => !message.includes(issue.message));
}

/** An error's message with words for the paths of its fields, where it has those before their rules. */
export function withFieldWords(text: string, issues: readonly FieldIssue[] = []): string {
  return issues.reduce((whole, { field, message }) => {
    const path = [field, field.replace(/^vmdef\./, "")].find((one) => whole.includes(`${one} ${message}`));
    return path ? whole.replace(`${path} ${message}`, () => `${fieldWords(field)} ${message}`) : whole;
  }, text);
}
