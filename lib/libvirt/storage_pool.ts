// SPDX-License-Identifier: GPL-2.0-or-later
import { child, trimmedText } from "../domain_xml/xml/element.ts";
import { readXml } from "../domain_xml/xml/read.ts";
import { VirtxError } from "../model/error.ts";
import type { Connection } from "./bindings/connection.ts";
import { cString, takeString } from "./bindings/memory.ts";
import type { Scheduler } from "./calls/scheduler.ts";

/**
 * How many storage pools may hang, each with a call that stays open. The remaining places are needed for
 * other calls.
 */
const SILENT_MAX = 2;

/**
 * Finds the directories of storage pools. libvirt does not answer calls about a pool whose storage hangs, and
 * calls cannot be cancelled. So at most one call is open for each pool. Otherwise such calls would fill the
 * lane of queries, and block all other queries.
 */
export class PoolDirectories {
  readonly #scheduler: Pick<Scheduler, "ask">;
  /** The calls that libvirt has not answered yet, by the names of the pools. */
  readonly #open = new Map<string, Promise<string>>();
  /** Those of them that were given up. */
  readonly #silent = new Set<string>();

  constructor(scheduler: Pick<Scheduler, "ask">) {
    this.#scheduler = scheduler;
  }

  /**
   * The directory with the volumes of a storage pool. Empty if the pool has none.
   * @throws VirtxError refused: the pool does not exist; timeout: it hangs, or others do
   */
  async find(name: string): Promise<string> {
    const open = this.#open.get(name);
    if (open !== undefined) return await open;
    const what = `inspect the storage pool "${name}"`;
    if (this.#silent.size >= SILENT_MAX) {
      const others = [...this.#silent].map((other) => `"${other}"`).join(" and ");
      throw new VirtxError("timeout", `Cannot ${what}: libvirt does not answer about ${others}`);
    }
    let hasBegun = false;
    const answer = this.#scheduler.ask(what, async (connection) => {
      hasBegun = true;
      try {
        return await poolDirectory(connection, name);
      } finally {
        this.#open.delete(name);
        this.#silent.delete(name);
      }
    });
    this.#open.set(name, answer);
    try {
      return await answer;
    } catch (error) {
      if (!hasBegun) this.#open.delete(name);
      else if (this.#open.has(name)) this.#silent.add(name);
      throw error;
    }
  }
}

/** virStoragePoolGetXMLDesc */
async function poolDirectory(connection: Connection, name: string): Promise<string> {
  const { libvirt } = connection;
  const text = cString(name);
  const pool = await connection.pointer((c) => libvirt.virStoragePoolLookupByName(c, text));
  try {
    const xml = takeString(
      libvirt,
      await connection.pointer(() => libvirt.virStoragePoolGetXMLDesc(pool, 0)),
    );
    return trimmedText(child(child(readXml(xml, "pool"), "target"), "path"));
  } finally {
    libvirt.virStoragePoolFree(pool);
  }
}
