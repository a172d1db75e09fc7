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

/** Bounds the search for ISOs on a large storage. */
const DIRECTORIES_MAX = 200;
const PATTERNS_MAX = 5;

/** Who has a scope and can change VMs, and what an administrator has offered to them. */
export interface ScopedUsers {
  /** `token "ci"`, `SSO group "dev"`. */
  readonly names: readonly string[];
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
  const names = [
    ...(tokens?.items ?? []).filter(({ role, scope, expires }) =>
      role === "operator" && scope && expires > now
    )
      .map(({ name }) => `token "${name}"`),
    ...(oidc?.groups ?? []).filter(({ role }) => role === "operator").map(({ name }) =>
      `SSO group "${name}"`
    ),
  ];
  if (names.length === 0) return undefined;
  const [defaults, vms] = await Promise.all([cluster.call("GET /defaults"), cluster.vms()]);
  return {
    names,
    offers: defaults.offers ?? [],
    vms: vms.map(({ name }) => name),
  };
}

/** Names the scoped tokens that cannot attach some ISOs for lack of an offer. */
export async function tokenAdvice(
  { names, offers, vms }: ScopedUsers,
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
