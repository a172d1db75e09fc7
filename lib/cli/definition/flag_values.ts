// SPDX-License-Identifier: GPL-2.0-or-later
import { inNetworkPool } from "../../model/storage/disk_ref.ts";
import { isIscsi } from "../../model/storage/iscsi.ts";
import { NETWORK_NAME } from "../../model/network.ts";
import type { Issues } from "../../model/rules.ts";

export const PAIR_SEPARATOR = /(?<!,),(?!,)/;

/**
 * Reads `bridge=br0,model=e1000` as a table of texts. Commas in values are written twice, as for QEMU.
 * Mistakes become issues with the name of the flag.
 */
export function pairs(issues: Issues, flag: string, text: string): Readonly<Record<string, string>> {
  const table = new Map<string, string>();
  for (const part of text.split(PAIR_SEPARATOR)) {
    const equals = part.indexOf("=");
    const key = part.slice(0, Math.max(0, equals)).trim();
    if (key === "") {
      issues.add(flag, `must be of the form key=value,key=value, not ${JSON.stringify(part)}`);
    } else if (table.has(key)) issues.add(`${flag} ${key}`, "is given twice");
    else table.set(key, part.slice(equals + 1).replaceAll(",,", ","));
  }
  return Object.fromEntries(table);
}

/**
 * The same for a disk. Its path or size can come first without a key: `20GiB`, `/vms/ds/x.qcow2,bus=sata`.
 */
export function diskPairs(issues: Issues, flag: string, text: string): Readonly<Record<string, unknown>> {
  const key = text.startsWith("/") || isIscsi(text) || inNetworkPool(text)
    ? "path="
    : /^\d/.test(text)
    ? "size="
    : "";
  return typed(pairs(issues, flag, key + text));
}

/** The same for an interface. Lists are joined by "+": `trunk=10+20`. */
export function netPairs(issues: Issues, flag: string, text: string): Readonly<Record<string, unknown>> {
  return typed(pairs(issues, flag, keyedNet(text)));
}

/** `lan,ip=…` is short for `managed=lan,ip=…`. */
export function keyedNet(text: string): string {
  return NETWORK_NAME.test(text.split(",")[0] ?? "") ? `managed=${text}` : text;
}

export const SWITCHES: ReadonlyMap<string, boolean> = new Map(
  Object.entries({ yes: true, on: true, true: true, no: false, off: false, false: false }),
);

/** Gives the values of a disk or an interface the types that they have in a file. */
function typed(table: Readonly<Record<string, string>>): Readonly<Record<string, unknown>> {
  const valueOf = (key: string, text: string) => {
    if (/^(keep|skip.backup|discard|read-?only|linked|iothread|detect.zeroes)$/.test(key)) {
      return SWITCHES.get(text) ?? text;
    }
    if (/^(firewall|extra.ips)$/.test(key)) return text === "none" ? [] : text.split("+");
    if (key === "trunk") return text === "none" ? [] : text.split("+").map(numeric);
    return ["iops", "vlan", "mtu", "queues"].includes(key) ? numeric(text) : text;
  };
  return Object.fromEntries(Object.entries(table).map(([key, text]) => [key, valueOf(key, text)]));
}

/** Converts texts that are numbers, but not a `model`: there is a processor called 486. */
export function numeric(value: string | Readonly<Record<string, string>>): unknown {
  if (typeof value === "string") return /^\d+$/.test(value) ? Number(value) : value;
  return Object.fromEntries(
    Object.entries(value).map(([key, value]) => [key, key === "model" ? value : numeric(value)]),
  );
}
