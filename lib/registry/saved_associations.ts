// SPDX-License-Identifier: GPL-2.0-or-later
import type { Association } from "../model/association.ts";
import { isSameData } from "../std/json.ts";
import { AssociationsSchema } from "../wire/associations.ts";
import * as z from "../wire/zod.ts";
import { BY_NAME, type ClusterObjects, type ObjectKind } from "./cluster_objects.ts";

/** Every host follows every object, so their number must not grow with the VMs that were ever deleted. */
const SHARDS = 64;
/** Room for about 180 VMs, and below the limit of an object. */
const SHARD_BYTES = 48 << 10;

/** What a VM had before it was deleted or came from a remote, and does not have again yet. */
export interface SavedEntry {
  readonly vm: string;
  readonly name: string;
  readonly items: readonly Association[];
  /** Whether the VM's host has yet to try to set them up. */
  readonly isPending: boolean;
}

interface Shard {
  readonly name: string;
  /** The oldest first. */
  readonly entries: readonly SavedEntry[];
}

export const SAVED_ASSOCIATIONS: ObjectKind<Shard | undefined> = {
  name: "associations",
  called: "the saved associations of VMs",
  schema: z.object({
    name: z.string(),
    entries: z.array(
      z.object({ vm: z.string(), name: z.string(), items: AssociationsSchema, isPending: z.boolean() }),
    ),
  }),
  absent: undefined,
  naming: BY_NAME,
  isPolled: true,
};

/** The entries by VM. Errors: those of {@link ClusterObjects}. */
export class SavedAssociations {
  constructor(private readonly shards: ClusterObjects<Shard | undefined>) {}

  /** As this host last read them. Needs no shared storage. */
  get cached(): readonly SavedEntry[] {
    return [...this.shards.cached.values()].flatMap(({ entries }) => entries);
  }

  async of(vm: string): Promise<SavedEntry | undefined> {
    return (await this.shards.of(shardOf(vm)))?.entries.find((entry) => entry.vm === vm);
  }

  /** An entry without items is removed. A full shard drops the VMs that were deleted first. */
  async change(vm: string, edit: (now: SavedEntry | undefined) => SavedEntry | undefined): Promise<void> {
    const name = shardOf(vm);
    await this.shards.change(name, (shard) => {
      const now = shard?.entries.find((entry) => entry.vm === vm);
      const edited = edit(now);
      const next = edited?.items.length ? edited : undefined;
      if (isSameData(now, next)) return shard;
      const others = shard?.entries.filter((entry) => entry !== now) ?? [];
      while (new TextEncoder().encode(JSON.stringify(others)).length > SHARD_BYTES) {
        others.splice(Math.max(0, others.findIndex(({ isPending }) => isPending)), 1);
      }
      return { ...shard, name, entries: others.concat(next ?? []) };
    });
  }
}

function shardOf(vm: string): string {
  return String(parseInt(vm.slice(-2), 16) % SHARDS);
}
