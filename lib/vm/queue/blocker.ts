// SPDX-License-Identifier: GPL-2.0-or-later
/** How work is named to those whom it keeps waiting. */
import { STILL_STREAMING } from "../../model/disk_stream.ts";
import { type MessageLike, msg, safe } from "../../model/message.ts";
import type { OperationHandle } from "../operations/operation_handle.ts";
import type { Origin, WorkKind } from "./rules.ts";

export interface WorkLabel {
  /** Follows "It waits for": `a backup`. */
  readonly name: string;
  /** Follows "Cannot delete the VM:": `it is being backed up`. */
  readonly activity: MessageLike;
}

/** Work that keeps other work from a VM. */
export interface Blocker extends WorkLabel {
  readonly kind: WorkKind;
  readonly origin: Origin;
  /** When it began to run, or else to wait, on the queue's clock. */
  readonly since: number;
  /** The operation that shows its progress. */
  readonly operation: OperationHandle | undefined;
}

const BACKUP = { name: "a backup", activity: msg`it is being backed up` };
const CLONE = { name: "a clone", activity: msg`it is being cloned` };
const CYCLE = { name: "a replication cycle", activity: msg`it is being replicated` };

const LABELS: Partial<Record<WorkKind, WorkLabel>> = {
  backup: BACKUP,
  "backup-store": BACKUP,
  capture: CYCLE,
  staging: CYCLE,
  replication: CYCLE,
  "backup-job": { name: "a backup job", activity: msg`a backup job is working on its backups` },
  "snapshot-job": { name: "a snapshot job", activity: msg`a snapshot job is working on its snapshots` },
  clone: CLONE,
  "clone-store": CLONE,
  merge: { name: "a merge of snapshots", activity: msg`its snapshots are being merged` },
  stream: { name: "the background copy of its disks", activity: STILL_STREAMING },
  migration: { name: "a migration", activity: msg`it is migrating` },
  reader: {
    name: "a reader of a snapshot",
    activity: msg`a snapshot is being read, for a clone or for its files`,
  },
};

/** @param what the operation and its VM: `update VM "web1"` */
export function labelOf(kind: WorkKind, what: MessageLike | undefined): WorkLabel {
  const known = LABELS[kind];
  if (known) return known;
  const name = kind === "snapshot" && what === undefined ? safe("a snapshot") : operationName(what);
  return { name: String(name), activity: msg`${name} is in progress` };
}

/** How work that waits is listed: `a backup`, `update VM "web1"`. */
export function titleOf(kind: WorkKind, what: MessageLike | undefined): string {
  return LABELS[kind]?.name ?? String(what ?? (kind === "snapshot" ? "a snapshot" : "a change"));
}

export function operationName(what: MessageLike | undefined): MessageLike {
  return what === undefined ? safe("another operation") : msg`another operation (${what})`;
}
