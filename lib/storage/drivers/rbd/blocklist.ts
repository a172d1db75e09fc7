// SPDX-License-Identifier: GPL-2.0-or-later
import { forEachConcurrently } from "../../../std/concurrently.ts";
import { type Connection, FOR_GOOD_S } from "./connection.ts";

const YEAR_MS = 365 * 86_400_000, AT_ONCE = 8;

/** When each entry of Ceph's blocklist expires, in UTC milliseconds, by the client's address. */
export async function blocklist(connection: Connection): Promise<ReadonlyMap<string, number>> {
  // As text, because some releases answer with two JSON documents in a row.
  const lines = (await connection.command('{"prefix":"osd blocklist ls"}')).matchAll(/^(\S+) (\S+)$/gm);
  return new Map(lines.map(([, address = "", end = ""]) => [address, Date.parse(end)]));
}

/** Whoever connects after this gets OSDs that refuse these clients. */
export async function block(
  connection: Connection,
  addresses: readonly string[],
  seconds: number,
): Promise<void> {
  const known = await blocklist(connection);
  // The monitors take a second for each new map, so the entries share one.
  await forEachConcurrently(AT_ONCE, addresses, async (address) => {
    const end = known.get(address);
    if (end !== undefined) {
      const isShort = seconds === FOR_GOOD_S && end - Date.now() < YEAR_MS;
      if (!isShort) return;
      await unblock(connection, address); // adding it again would keep its end
    }
    // The monitors take only a number with a fraction.
    await connection.command(
      `{"prefix":"osd blocklist","blocklistop":"add","addr":"${address}","expire":${seconds}.0}`,
    );
  });
  await connection.call("rados_wait_for_latest_osdmap", connection.cluster);
}

export async function unblock(connection: Connection, addr: string): Promise<void> {
  await connection.command(JSON.stringify({ prefix: "osd blocklist", blocklistop: "rm", addr }));
}
