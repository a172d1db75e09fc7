// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * A key without a value usually counts as missing. But that is also what remains when the last item of a list
 * is commented out, or a template's variable is unset. So it is refused where a missing key allows more.
 */
import type { FieldIssue } from "../../model/error.ts";
import type { Fields } from "./kind.ts";

/** By the dotted path of a key: what it means to leave that out. */
type Meanings = Readonly<Record<string, string>>;

const OF_SCOPES: Meanings = {
  "scope.name": "VMs of any name",
  "scope.custom": "the default selection of VMs",
  "scope.hosts": "all hosts",
  "scope.limits": "no quota",
  "scope.limits.vms": "no limit",
  "scope.limits.vcpus": "no limit",
  "scope.limits.memory": "no limit",
  "scope.limits.disk": "no limit",
};
const OF_JOBS: Meanings = { only: "all VMs of the selector" };

const BY_KIND: ReadonlyMap<string, Meanings> = new Map([
  ["team", { scope: "no quota", ...OF_SCOPES }],
  ["user", OF_SCOPES],
  ["backup-job", OF_JOBS],
  ["snapshot-job", OF_JOBS],
  ["firewall", { out: "all outbound traffic" }],
  ["network", { range: "all addresses", firewall: "no firewall group", nat: "the driver's default" }],
  ["port-forward", { listen: "all addresses of all hosts" }],
  ["secret", { target: "all targets of the portal" }],
]);

/** The API, and so each export, has an empty text in these on purpose. */
const EMPTY_TEXT_IS_A_VALUE: readonly string[] = ["range", "firewall", "listen"];

/** The keys of an object that are written without a value, although their absence means "all". */
export function emptyKeys(kind: string, fields: Fields): readonly FieldIssue[] {
  const empty = Object.entries(BY_KIND.get(kind) ?? {}).filter(([path]) => {
    const value = path.split(".").reduce<unknown>((table, key) => Object(table)[key], fields);
    return value === null || isBlank(value) && !EMPTY_TEXT_IS_A_VALUE.includes(path);
  });
  return [...empty, ...kind === "user" ? emptyConfinements(fields) : []].map(([field, meaning]) => ({
    field,
    message: `has no value; remove the key for ${meaning}`,
  }));
}

/** A team or a scope confines an account, so a generator may well leave the other one empty. */
function emptyConfinements(fields: Fields): readonly (readonly [string, string])[] {
  const keys = ["team", "scope"];
  const isEmpty = (key: string): boolean =>
    !fields[key] || isBlank(fields[key]) || Object.keys(Object(fields[key])).length === 0 && key === "scope";
  if (fields.role === "admin" || !keys.every(isEmpty)) return [];
  // An empty table is a value.
  return keys.filter((key) => fields[key] !== undefined && !(fields[key] instanceof Object))
    .map((key) => [key, "access to all VMs"]);
}

function isBlank(value: unknown): boolean {
  return typeof value === "string" && value.trim() === "";
}
