// SPDX-License-Identifier: GPL-2.0-or-later
import { dirname } from "node:path/posix";
import type { Cluster } from "../client/cluster.ts";
import { ifKnown } from "../client/optional.ts";
import { matchesPattern } from "../model/access/vm_scope.ts";
import { IMAGES_ROOT, SEEDS_ROOT } from "../model/paths.ts";
import { isImportedFile } from "../model/storage/ova.ts";
import type { Files } from "../posix/files.ts";
import type { Problem } from "../setup/problems.ts";
import { listed } from "../std/listed.ts";
import type { User } from "../model/access/principal.ts";
import { grantedFirewalls } from "../model/access/network_grant.ts";

/** Bounds the search for ISOs on a large storage. */
const DIRECTORIES_MAX = 200;
const PATTERNS_MAX = 5;

/** Who has a scope and can change VMs, and what an administrator has offered to them. */
export interface ScopedUsers {
  /** `token "ci"`, `SSO group "dev"`. */
  readonly names: readonly string[];
  /** Those that are private, but may use every bridge. */
  readonly ungranted: readonly string[];
  /** Those of them that may also join every firewall group. */
  readonly withAnyFirewall: readonly string[];
  readonly offers: readonly string[];
  /** The names of all VMs. Their directories are not searched. */
  readonly vms: readonly string[];
}

/** Undefined if there are none. */
export async function scopedUsers(cluster: Cluster, now: number): Promise<ScopedUsers | undefined> {
  const [tokens, oidc] = await Promise.all([
    ifKnown(cluster.call("GET /tokens")),
    ifKnown(cluster.call("GET /oidc")),
  ]);
  const operators = (matches: (user: Pick<User, "scope">) => unknown): readonly string[] => [
    ...(tokens?.items ?? []).filter(({ role, expires }) => role === "operator" && expires > now).filter(
      matches,
    ).map(({ name }) => `token "${name}"`),
    ...(oidc?.groups ?? []).filter(({ role }) => role === "operator").filter(matches).map(({ name }) =>
      `SSO group "${name}"`
    ),
  ];
  const names = operators(({ scope }) => scope);
  const ungranted = operators(({ scope }) => scope?.private && !scope.networks);
  const withAnyFirewall = operators(({ scope }) => scope?.private && !grantedFirewalls(scope));
  if (names.length === 0) return undefined;
  const [defaults, vms] = await Promise.all([cluster.call("GET /defaults"), cluster.vms()]);
  return {
    names,
    ungranted,
    withAnyFirewall,
    offers: defaults.offers ?? [],
    vms: vms.map(({ name }) => name),
  };
}

/** Names the private teams that can reach the hosts' own network, or join other teams' firewall groups. */
export function grantAdvice({ ungranted, withAnyFirewall }: ScopedUsers): readonly Problem[] {
  if (ungranted.length === 0) return [];
  const firewalls = withAnyFirewall.length > 0
    ? `; ${listed(withAnyFirewall)} can also join other teams' firewall groups`
    : "";
  return [{
    what: `${
      listed(ungranted)
    } can connect VMs to every bridge, including the hosts' own, despite a private scope${firewalls}`,
    todo: "grant each its networks: virtx token update NAME --net NETWORK, " +
      "or virtx oidc group set with --net; add --firewall for the groups that it needs",
  }];
}

/** Names the scoped tokens that cannot attach some ISOs for lack of an offer. */
export async function tokenAdvice(
  { names, offers, vms }: Omit<ScopedUsers, "ungranted" | "withAnyFirewall">,
  files: Pick<Files, "names" | "directories">,
): Promise<readonly Problem[]> {
  const lost = (await findIsos(files, vms))
    .filter((path) => !offers.some((pattern) => matchesPattern(path, pattern)));
  if (lost.length === 0) return [];
  // A * also matches subdirectories, and so the ISOs of other teams. Files at the top are named one by one.
  const patterns = new Set(
    lost.map((path) => dirname(path) === IMAGES_ROOT ? path : `${dirname(path)}/*.iso`),
  );
  const offered = patterns.size > PATTERNS_MAX ? [`${IMAGES_ROOT}/*.iso`] : [...patterns];
  const quoted = offered.map((pattern) => `'${pattern.replaceAll("'", "'\\''")}'`).join(" ");
  const more = lost.length > 1 ? ` and ${lost.length - 1} more` : "";
  const what = `${listed(names)} cannot attach the ISO ${lost[0]}${more}`;
  const offer = `virtx storage offer ${quoted}`;
  return [{ what: `${what}: a scope needs an offer`, todo: `if they need it: ${offer}` }];
}

async function findIsos(
  files: Pick<Files, "names" | "directories">,
  vms: readonly string[],
): Promise<string[]> {
  const skipped = new Set([SEEDS_ROOT, ...vms.map((name) => `${IMAGES_ROOT}/${name}`)]);
  const queue = [IMAGES_ROOT];
  const isos: string[] = [];
  for (const directory of queue) {
    const inside = (names: readonly string[]): string[] =>
      names.filter((name) => !name.startsWith(".")).sort().map((name) => `${directory}/${name}`);
    isos.push(...inside(await files.names(directory)).filter((path) => path.endsWith(".iso")));
    const below = inside(await files.directories(directory)).filter((path) => !skipped.has(path));
    queue.push(...below.slice(0, DIRECTORIES_MAX - queue.length));
  }
  return isos.filter((path) => !isImportedFile(path));
}
