// SPDX-License-Identifier: GPL-2.0-or-later
import { output, TOOLS } from "../tools.ts";
import { BRIDGES } from "./rules/syntax.ts";
import { TABLES } from "./ruleset.ts";

/** How libvirt names the bridges of its networks. */
export const LIBVIRT_PREFIX = "virbr";
const TABLE = "virtxd-transit";
const FAMILIES = ["ip", "ip6"] as const;
type Family = (typeof FAMILIES)[number];

/**
 * Forwarding is one switch for the whole host. Where virtxd has turned it on, a table keeps the host from
 * routing between its other networks. The table also records that: both last until a reboot.
 */
export class TransitLimits {
  #imposed: Set<Family> | undefined;
  #mustRestore = false;

  async impose(family: Family): Promise<void> {
    await output(TOOLS.nft, commands(family));
    (await this.#known()).add(family);
  }

  async lift(family: Family): Promise<void> {
    await output(TOOLS.nft, `delete table ${family} ${TABLE}`);
    this.#imposed?.delete(family);
  }

  /**
   * Follows what other programs have done to the tables. One that has gone together with virtxd's other rules
   * returns with them. One that has gone alone was deleted on purpose, and is forgotten.
   */
  async follow(
    { wasRepaired, wasChanged }: Readonly<Record<"wasRepaired" | "wasChanged", boolean>>,
  ): Promise<void> {
    this.#mustRestore ||= wasRepaired;
    const known = await this.#known();
    if (this.#mustRestore) {
      for (const family of [...known]) await this.impose(family);
      this.#mustRestore = false;
    } else if (wasChanged) {
      const tables = await listTables();
      // Without the others, all rules have just been flushed.
      if (tables.includes(`table ${TABLES[0]}`)) this.#imposed = new Set(familiesIn(tables));
    }
  }

  async inForce(): Promise<readonly Family[]> {
    return familiesIn(await listTables());
  }

  async #known(): Promise<Set<Family>> {
    return this.#imposed ??= new Set(await this.inForce());
  }
}

async function listTables(): Promise<readonly string[]> {
  return (await output(TOOLS.nft, "list tables")).split("\n");
}

function familiesIn(tables: readonly string[]): readonly Family[] {
  return FAMILIES.filter((family) => tables.includes(`table ${family} ${TABLE}`));
}

function commands(family: Family): string {
  const table = `${family} ${TABLE}`;
  const rules = [
    ...[BRIDGES, `"${LIBVIRT_PREFIX}*"`].flatMap((own) => [`iifname ${own} accept`, `oifname ${own} accept`]),
    // With br_netfilter, bridged frames come here too. nftables can only compare two keys through a set.
    "add @same-device { iif . iif }",
    "iif . oif != @same-device drop",
  ];
  return [
    `add table ${table}`,
    `delete table ${table}`,
    `add table ${table}`,
    `add set ${table} same-device { type iface_index . iface_index; flags dynamic; size 65535; }`,
    `add chain ${table} routed { type filter hook forward priority -10; policy accept; }`,
    ...rules.map((rule) => `add rule ${table} routed ${rule}`),
  ].join("; ");
}
