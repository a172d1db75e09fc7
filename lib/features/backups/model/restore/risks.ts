// SPDX-License-Identifier: GPL-2.0-or-later
/** What a restore would lose or endanger, so that its caller has to accept it. */
import type { Backup } from "../../../../model/storage/backup.ts";
import type { DiskChoice } from "./plan.ts";
import { type Message, msg } from "../../../../model/message.ts";

export type RestoreKind = "in place" | "as itself" | "copy";

/** Why the VM may run twice afterwards. Undefined if it cannot. */
export function riskOfTwins(
  { pulled, origin }: Pick<Backup, "pulled" | "origin">,
  kind: RestoreKind,
  { isolated }: Pick<DiskChoice, "isolated"> = {},
): string | undefined {
  if (kind === "copy") return undefined;
  const risk = "the VM would run twice if its original still runs";
  if (pulled) return `${risk} at "${pulled.source}"`;
  // A VM that is here already has been confirmed, and an isolated one meets nobody.
  if (origin === undefined || kind === "in place" || isolated) return undefined;
  return `${risk} in the cluster that wrote the backup (writer ${origin})`;
}

/** @param entry the ID of the entry that has the deleted VM */
export function newerInTrash(backup: Pick<Backup, "name">, entry: string): Message {
  return msg`the trash has the VM as it was deleted, which is newer than backup ${backup.name}; to get that
    back, run [virtx trash restore ${entry}]`;
}
