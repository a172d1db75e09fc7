// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import type { Fields } from "../std/fields.ts";
import type { Cluster } from "./cluster.ts";
import { fieldsOf } from "./fields.ts";

/** A host in sanlock's lockspace, as in LeaseHost. */
export interface LeaseHolder {
  readonly id: number;
  /** Empty if no host has stored the id as its own. */
  readonly uuid: string;
  readonly generation: number;
  /** live, failing, dead, left, unknown, or what a later version says. */
  readonly state: string;
}

/** A lease, as in LeaseList. */
export interface LeaseItem {
  readonly key: string;
  /** UUID of the VM for which it was made, or empty. */
  readonly vm: string;
  readonly holder: LeaseHolder | undefined;
  /** Why it cannot be read, or empty. */
  readonly flaw: string;
}

/** The leases, and why the host that answers cannot use any, or an empty text if it can. */
export async function listLeases(
  { server }: Cluster,
): Promise<{ readonly objection: string; readonly items: readonly LeaseItem[] }> {
  const list = fieldsOf(
    (await server.request("GET", "/leases", undefined, { timeoutMs: 120_000 })).body,
    "leases",
  );
  const items = list.list("items").map((item) => ({
    key: item.text("key"),
    vm: item.textOr("vm", ""),
    holder: holderIn(item),
    flaw: item.textOr("flaw", ""),
  }));
  return { objection: list.textOr("objection", ""), items };
}

/** The keys of all leases. Undefined if the server cannot tell, or does not tell this user. */
export async function leaseKeys({ server }: Cluster): Promise<ReadonlySet<string> | undefined> {
  try {
    const { body } = await server.request("GET", "/leases/keys", undefined, { timeoutMs: 3_000 });
    return new Set(fieldsOf(body, "leases").texts("items"));
  } catch (error) {
    if (error instanceof VirtxError) return undefined;
    throw error;
  }
}

/**
 * Breaks a lease, and returns who held it.
 * @param hostisoff see LeaseBreakOptions
 */
export async function breakLease(
  { server }: Cluster,
  key: string,
  hostisoff: string | undefined,
): Promise<LeaseHolder | undefined> {
  const path = `/leases/${encodeURIComponent(key)}/break`;
  const { body } = await server.request("POST", path, { hostisoff }, { timeoutMs: 120_000 });
  return holderIn(fieldsOf(body, "the broken lease"));
}

function holderIn(fields: Fields): LeaseHolder | undefined {
  if (fields.raw("holder") === undefined) return undefined;
  const holder = fields.object("holder");
  return {
    id: holder.number("id"),
    uuid: holder.textOr("uuid", ""),
    generation: holder.number("generation"),
    state: holder.text("state"),
  };
}
