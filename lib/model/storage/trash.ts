// SPDX-License-Identifier: GPL-2.0-or-later
/** What entries of the trash are, for people. */
import type { TrashedVm, TrashUndo } from "../api.gen.ts";
import { type Message, msg } from "../message.ts";

export const TRASH_KINDS = ["vm", "disks", "restore", "undo", "leftover"] as const;
export type TrashKind = (typeof TRASH_KINDS)[number];

/** The expiry of an entry that has none: the last day of the year 9999, in UTC milliseconds. */
export const UNTIL_EMPTIED = Date.UTC(9999, 11, 31);

const WORDS: Readonly<Record<TrashKind, string>> = {
  vm: "deleted VM",
  disks: "removed disk",
  restore: "replaced by a restore",
  undo: "replaced by an undo",
  leftover: "firmware of kept disks",
};

type Described = Pick<TrashedVm, "kind" | "definition">;

/** The API declares `kind` as optional. */
export function trashKind({ kind, definition }: Described): TrashKind {
  return kind ?? (definition ? "vm" : "disks");
}

export function trashKindWords(entry: Described): string {
  return WORDS[trashKind(entry)] ?? trashKind(entry);
}

/** Whether an entry has a deleted VM, and can be restored now. */
export function bringsVmBack(entry: Described & Pick<TrashedVm, "busy" | "files">): boolean {
  return trashKind(entry) === "vm" && entry.definition && entry.files.length > 0 && !entry.busy;
}

/** Whether a VM can swap its disks and state for those of an entry. */
export function canUndo(entry: Described): boolean {
  return ["restore", "undo", "leftover"].includes(trashKind(entry));
}

/** The command that does so. */
export function undoCommand(id: string): Message {
  return msg`[virtx trash restore ${id} --yes]`;
}

/** "UEFI variables and TPM state", or less. */
export function stateWords(state: TrashedVm["state"] = []): string {
  return state.map((part) => part === "tpm" ? "TPM state" : "UEFI variables").join(" and ");
}

/** What an undo swaps, one phrase each. */
export function swapWords({ disks, state }: Pick<TrashUndo, "disks" | "state">): readonly string[] {
  const swaps = disks.map(({ present, earlier }) => {
    if (present === "") return `${earlier} is attached again`;
    return earlier === "" ? `${present} is removed` : `${earlier} replaces ${present}`;
  });
  return state.length === 0 ? swaps : [...swaps, `it gets its earlier ${stateWords(state)}`];
}
