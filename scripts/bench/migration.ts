// SPDX-License-Identifier: GPL-2.0-or-later
import { remoteUri } from "../../lib/libvirt/calls/uri.ts";
import { delay } from "../../lib/std/delay.ts";
import { MigrationCluster, Traveller } from "../../tests/lab/support/migration_cluster.ts";
import { atMostTimes, type Bench, type BenchRow } from "./row.ts";
import { isBuilt } from "./support/executable.ts";
import { percentile } from "./support/stall.ts";

/** How many times each of the two programs moves the guest there and back. */
const ROUNDS = 5;
/** Each question takes CPU time from the migration, which virsh does not lose. */
const POLL_MS = 20;

/**
 * Two real hosts, and an idle guest that migrates there and back while it runs. virtxd is measured from the
 * request until the host that got it reports the end, and virsh from its start to its end. The two take
 * turns. The hosts are secured, so both encrypt the guest's memory; tls_migration.ts tells what that costs.
 */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0 || !await isBuilt()) {
    skip("live migration", Deno.uid() === 0 ? "run deno task build first" : "a lab needs root");
    return [];
  }
  await using up = await MigrationCluster.up(2);
  const tiny = await Traveller.idle(up.cluster, "tiny");
  await tiny.start();
  const fixedCost = await compare(1.3, "live migration of a guest without a system, p50", tiny);
  await tiny.powerOff();
  const traveller = await Traveller.create(up.cluster, "traveller");
  await traveller.boot();
  return [fixedCost, await compare(1.1, "live migration, p50", traveller)];
};
export default bench;

async function compare(most: number, name: string, traveller: Traveller): Promise<BenchRow> {
  const virtxd: number[] = [];
  const virsh: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    for (const [times, migrate] of [[virtxd, byVirtxd], [virsh, byVirsh]] as const) {
      for (const [from, to] of [[1, 2], [2, 1]] as const) {
        times.push(await migrate(traveller, from, to));
        await traveller.cluster.settled();
      }
    }
  }
  return atMostTimes(
    most,
    name,
    "ms",
    percentile(virtxd, 0.5),
    "virsh migrate --tls",
    percentile(virsh, 0.5),
  );
}

async function byVirtxd(traveller: Traveller, from: number, to: number): Promise<number> {
  const began = performance.now();
  await traveller.begin(to, {}, from);
  while (await traveller.whereabouts(from) !== to) await delay(POLL_MS);
  return performance.now() - began;
}

/** Migrates with the same flags as virtxd. */
async function byVirsh(traveller: Traveller, from: number, to: number): Promise<number> {
  const target = traveller.cluster.host(to).address;
  const began = performance.now();
  await traveller.cluster.host(from).exec([
    ...["virsh", "migrate", "--live", "--p2p", "--persistent", "--undefinesource", "--abort-on-error"],
    ...["--tls", "--migrateuri", `tcp://${target}`, "--listen-address", target],
    ...[traveller.vm, remoteUri(target, true)],
  ]);
  return performance.now() - began;
}
