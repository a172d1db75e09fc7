// SPDX-License-Identifier: GPL-2.0-or-later
/** Scopes in files, which have host names and sizes with units where the API has UUIDs and MiB. */
import type { Role } from "../../model/access/principal.ts";
import { ANY, explicitScope } from "../../model/access/scope_defaults.ts";
import type { VmScope } from "../../model/access/vm_scope.ts";
import { formatSize } from "../../model/sizes.ts";
import { Issues } from "../../model/rules.ts";
import { OBJECT } from "../../std/fields.ts";
import { given } from "../../std/given.ts";
import { sizeOf } from "../output/units.ts";
import { type Fields, type Need, requireNone, type Site } from "./kind.ts";

const SIZES = ["memory", "disk"] as const;

/** @param stored as the server has it */
export function scopeInFile(stored: VmScope, { directory }: Site, role: Role = "operator"): Fields {
  const scope = explicitScope(stored, role);
  const limits: Record<string, unknown> = { ...scope.limits };
  for (const key of SIZES) limits[key] = sizeText(scope.limits?.[key]);
  return given({
    ...scope,
    hosts: scope.hosts?.map(directory.hostName),
    limits: Object.keys(given(limits)).length > 0 ? given(limits) : undefined,
    file_restore: scope.file_restore || undefined,
  });
}

/** The server checks all else. @throws VirtxError invalid, no_such_host */
export async function scopeFromFile(written: unknown, { directory }: Site): Promise<VmScope> {
  const { hosts, limits: writtenLimits, ...rest } = Object(written);
  // These would be dropped on the way to the server, and a missing part restricts nothing.
  const isTable = (value: unknown): boolean => value === undefined || OBJECT.read(value) !== undefined;
  const issues = new Issues();
  issues.check(isTable(written), "scope", "must be a table");
  issues.check(isTable(writtenLimits), "scope.limits", "must be a table such as {vms: 10}");
  issues.check(hosts === undefined || Boolean(hosts), "scope.hosts", "must be a list of hosts");
  issues.check(typeof (rest.private ?? false) === "boolean", "scope.private", "must be true or false");
  for (const key of ["networks", "firewalls"]) {
    issues.check(Array.isArray(rest[key] ?? []), `scope.${key}`, "must be a list");
  }
  requireNone(issues.found);
  const limits = writtenLimits && { ...writtenLimits };
  for (const key of SIZES) {
    if (limits?.[key] !== undefined) limits[key] = sizeOf(String(limits[key]), `scope.limits.${key}`);
  }
  const found = hosts && await Array.fromAsync([hosts].flat(), (ref) => directory.host(String(ref)));
  // A key without a value counts as missing.
  const parts = Object.fromEntries(Object.entries(rest).filter(([, value]) => value !== null));
  return given({ ...parts, hosts: found?.map(({ uuid }: { uuid: string }) => uuid), limits });
}

/** The managed networks and firewall groups that a scope is granted. */
export function scopeNeeds({ scope }: Fields): readonly Need[] {
  const { networks = [], firewalls = [] } = Object(scope);
  return [
    ...[networks].flat().filter((grant) => !String(grant).includes("=")).map((name) => `network/${name}`),
    ...[firewalls].flat().map((name) => `firewall/${name}`),
  ].filter((id) => !id.endsWith(`/${ANY}`)).map((id) => ({ id, field: "scope" }));
}

/**
 * The scope or team for a dry run, if it needs objects that this run creates or changes first. Leaving it out
 * would lift all restrictions, and the dry run would report that as an effect.
 * @param early the fields with such needs
 */
export function grantsOfToday(
  { role, team, scope }: Fields,
  early: readonly string[],
  { planned }: Site,
): Fields {
  const withoutNew = (written: unknown): Fields => {
    const { networks, firewalls, ...rest } = Object(written);
    const existing = (kind: string, names: unknown): unknown =>
      Array.isArray(names)
        ? names.filter((name) => planned.get(`${kind}/${name}`)?.action !== "create")
        : names;
    return given({
      ...rest,
      networks: existing("network", networks),
      firewalls: existing("firewall", firewalls),
    });
  };
  if (early.includes("scope")) return { scope: withoutNew(scope) };
  if (!early.includes("team")) return {};
  const step = planned.get(`team/${team}`);
  if (step?.action !== "create") return { team };
  const ofTeam = withoutNew(step.wanted?.scope);
  if (role !== "viewer") return { scope: ofTeam };
  // Of a scope of its own, a viewer can only have what limits its view.
  const { name, custom, hosts } = ofTeam;
  return { scope: given(ofTeam.private ? { name, custom, hosts, private: true } : { hosts }) };
}

/** Exact, so that an export does not change a quota. */
function sizeText(mib: number | undefined): string | undefined {
  if (mib === undefined) return undefined;
  const short = formatSize(mib, "");
  return mib > 0 && sizeOf(short, "") === mib ? short : `${mib}MiB`;
}
