// SPDX-License-Identifier: GPL-2.0-or-later
import { forEachConcurrently } from "../../../std/concurrently.ts";
import { type Monitors, unreadable } from "./answers.ts";
import type { Connection } from "./connection.ts";

const YEAR_MS = 365 * 86_400_000, AT_ONCE = 8;

const ADDRESS = /(?:[\d.]{7,15}|\[[\da-f:.]+\]):\d+\/\d+/;
const EXPIRY = / (\d{4}-\d\d-\d\dT\S+)/;

/** The lines of Ceph's blocklist, by the client's address. */
export async function blocklist(monitors: Monitors): Promise<ReadonlyMap<string, string>> {
  // As text, because some releases answer with two JSON documents in a row.
  const lines = (await monitors.command('{"prefix":"osd blocklist ls"}')).split("\n");
  return new Map(
    lines.flatMap((line) => ADDRESS.exec(line)?.map((address) => [address, line] as const) ?? []),
  );
}

/** Whoever connects after this gets OSDs that refuse these clients. An existing entry keeps its end. */
export async function block(
  connection: Connection,
  addresses: readonly string[],
  seconds: number,
): Promise<void> {
  const fresh = new Set(addresses).difference(await blocklist(connection));
  // The monitors take a second for each new map, so the entries share one.
  await forEachConcurrently(AT_ONCE, fresh, async (address) => {
    // The monitors take only a number with a fraction.
    await connection.command(
      `{"prefix":"osd blocklist","blocklistop":"add","addr":"${address}","expire":${seconds}.0}`,
    );
  });
  await connection.call("rados_wait_for_latest_osdmap", connection.cluster);
}

/**
 * Why one of these clients could write again soon. Ceph ignores a second add, and cannot replace an entry
 * within one map. Removing it first would admit the client, even beside its successor if that arrives late.
 */
export async function earlyExpiry(
  monitors: Monitors,
  addresses: readonly string[],
): Promise<string | undefined> {
  if (addresses.length === 0) return undefined;
  for (const [address, line] of await blocklist(monitors)) {
    if (!addresses.includes(address)) continue;
    const end = Date.parse(EXPIRY.exec(line)?.[1] ?? "");
    if (Number.isNaN(end)) return await unreadable(monitors, "osd blocklist ls", line);
    if (end - Date.now() > YEAR_MS) continue;
    return `its earlier guest is blocklisted only until ${new Date(end).toISOString()}, which Ceph cannot ` +
      `prolong; wait until then, or make sure that it has ended and run ceph osd blocklist rm ${address}`;
  }
}

/** Only for a client that cannot write to a disk any more. */
export async function unblock(connection: Connection, addr: string): Promise<void> {
  await connection.command(JSON.stringify({ prefix: "osd blocklist", blocklistop: "rm", addr }));
}
