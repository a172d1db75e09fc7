// SPDX-License-Identifier: GPL-2.0-or-later
import { orFailure, VirtxError } from "../../../../model/error.ts";
import { forEachConcurrently } from "../../../../std/concurrently.ts";
import type { Presence } from "../../schema/api.ts";
import type { Replication } from "../../schema/objects.ts";
import type { Remotes } from "../remotes/remotes.ts";

const QUESTIONS_AT_ONCE = 8;

/** Asks the remotes whether they still have the replicas of this cluster's VMs. The result is by VM. */
export async function presenceAtRemotes(
  remotes: Pick<Remotes, "ask">,
  records: readonly Replication[],
): Promise<ReadonlyMap<string, Presence>> {
  const silent = new Set<string>();
  const presenceOf = async (record: Replication): Promise<Presence> => {
    if (!record.isArmed) return "absent";
    if (silent.has(record.remote)) return "unknown";
    const standing = await orFailure(remotes.ask(record));
    if (standing instanceof VirtxError) {
      silent.add(record.remote); // or each of its VMs would wait in turn
      return "unknown";
    }
    if (standing.role === "none") return "absent";
    return standing.role === "replica" && standing.generation === record.generation ? "present" : "unknown";
  };
  const found = new Map<string, Presence>();
  await forEachConcurrently(
    QUESTIONS_AT_ONCE,
    records.filter(({ role }) => role === "source"),
    async (record) => void found.set(record.vm, await presenceOf(record)),
  );
  return found;
}
