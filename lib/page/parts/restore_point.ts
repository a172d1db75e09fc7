// SPDX-License-Identifier: GPL-2.0-or-later
import type { ComponentChildren } from "preact";
import type { Loss } from "../../model/storage/survival.ts";
import type { Choice } from "./choices.tsx";
import type { Offer } from "./offers.tsx";

/** A state of a VM that can be brought back: a snapshot, a backup, or a copy on another server. */
export interface RestorePoint {
  /** Unique among all kinds. */
  readonly id: string;
  readonly taken: number;
  /** "Backup", or "Off-site copy". */
  readonly title: string;
  readonly place: string;
  readonly note?: string | undefined;
  /** The worst loss that it survives. */
  readonly survives: Loss;
  /** Why one should not rely on it. */
  readonly problem?: string | undefined;
  readonly ways: readonly Choice[];
  /** What its dialog says before the ways, such as that another server has to restore it. */
  readonly directions?: ComponentChildren;
}

export interface FoundPoints {
  readonly points: readonly RestorePoint[];
  readonly isLoading: boolean;
  /** What could not be listed, and why, as sentences without a full stop. */
  readonly gaps: readonly string[];
}

/** The ways that all kinds have in common, so that they read the same. */
export const WAYS = {
  whole: { label: "The whole VM", hint: "It goes back to this time. What it has written since is replaced." },
  copy: { label: "A copy", hint: "A new VM with new MAC addresses. This one stays as it is." },
  files: { label: "Single files", hint: "Browse its file systems, and download what you need." },
} as const;

export const PROTECTED = "the VM has deletion protection";

/** A way that is disabled for the first of the obstacles that applies. */
export function way(
  kind: Pick<Choice, "label" | "hint">,
  run: Offer["run"],
  ...obstacles: readonly (string | false | undefined)[]
): Choice {
  const whyNot = obstacles.find(Boolean) || undefined;
  return { ...kind, run, may: whyNot === undefined, whyNot };
}
