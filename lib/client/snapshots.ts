// SPDX-License-Identifier: GPL-2.0-or-later
import { CONSISTENCIES, type Consistency, type SnapshotList } from "../model/snapshot.ts";
import type { Fields } from "../std/fields.ts";
import { fieldsOf } from "./fields.ts";
import type { Server } from "./server.ts";

/** The snapshots of a VM, the oldest first. */
export async function listSnapshots(server: Server, vm: string): Promise<SnapshotList> {
  const list = fieldsOf((await server.request("GET", `/vms/${vm}/snapshots`)).body, "the list of snapshots");
  const items = list.list("items").map((item) => ({
    name: item.text("name"),
    description: item.text("description"),
    taken: item.number("taken"),
    parent: item.text("parent"),
    current: item.flagOr("current", false),
    consistency: readConsistency(item),
    disks: item.textsOr("disks", []),
    physical: item.number("physical"),
  }));
  return { items, unfinished: list.flagOr("unfinished", false) };
}

/** One of a later version is taken for the weakest. */
export function readConsistency(item: Fields): Consistency {
  return CONSISTENCIES.find((known) => known === item.text("consistency")) ?? "crash";
}
