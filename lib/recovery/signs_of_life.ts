// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import type { Tree } from "../posix/tree.ts";
import { SignsOfLife } from "../registry/signs_of_life.ts";
import { delay } from "../std/delay.ts";
import { SIGN_MS } from "../vm/ownership/lun_guests.ts";
import type { Report } from "../setup/report.ts";
import type { OldLeases } from "./old_leases.ts";
import type { Survey } from "./survey.ts";

/** Where a host of a cluster listens: Serf, and virtxd for other hosts. */
const PORTS = [7946, 8443];
const CONNECT_MS = 3_000;

/**
 * Makes sure that no old host shows a sign of life: by its lease, by the signs that hosts with LUNs give, by
 * the locks of its guests' images, or on the network. A host that uses the original of a copy only shows on
 * the network.
 * @param addresses those that the old hosts had, as far as they are known
 * @throws VirtxError host_alive, with all signs
 */
export async function requireNoLife(
  { tree, found, leases, addresses }: {
    readonly tree: Tree;
    readonly found: Survey;
    readonly leases: OldLeases;
    readonly addresses: readonly string[];
  },
  report: Report,
): Promise<void> {
  const signs = new SignsOfLife(tree);
  const givers = await signs.hosts();
  const giving = found.hosts.filter(({ uuid }) => givers.includes(uuid));
  const watchMs = Math.max(leases.watchMs, giving.length > 0 ? 1.5 * SIGN_MS : 0);
  if (watchMs > 0) {
    report.line(`Watching the storage for ${watchMs / 1_000} s, in case an old host still uses it`);
  }
  const [answering] = await Promise.all([Promise.all(addresses.map(answers)), delay(watchMs)]);

  const nameOf = (host: string) => found.hosts.find(({ uuid }) => uuid === host)?.name ?? host;
  const later = await Promise.all(giving.map(({ uuid }) => signs.age(uuid)));
  const lines = [
    ...(await leases.renewed()).map((host) => `host ${nameOf(host)} renews its lease`),
    ...giving.filter((_, at) => (later[at] ?? Infinity) < watchMs)
      .map(({ name }) => `host ${name} writes to the storage`),
    ...addresses.filter((_, at) => answering[at]).map((address) => `a host answers at ${address}`),
  ];
  for (const { name, files } of found.vms) {
    const locks = await Promise.all(files.map((path) => tree.files.isLocked(path)));
    if (locks.includes(true)) lines.push(`a guest has locked a disk of VM ${name}`);
  }
  if (lines.length === 0) return;
  throw new VirtxError(
    "host_alive",
    "The old cluster is not gone, and nothing was " +
      `changed:${lines.map((line) => `\n  ${line}`).join("")}\nPower off its hosts. An NFS server keeps ` +
      "their locks for up to 90 s after that. To add this host to a running cluster, run virtx host " +
      "invite there",
  );
}

async function answers(hostname: string): Promise<boolean> {
  const connect = async (port: number) =>
    (await Deno.connect({ hostname, port, signal: AbortSignal.timeout(CONNECT_MS) })).close();
  return await Promise.any(PORTS.map(connect)).then(() => true, () => false);
}
