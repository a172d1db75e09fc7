// SPDX-License-Identifier: GPL-2.0-or-later
import { isAccount } from "../../model/access/principal.ts";
import { cluster } from "../live/store.ts";
import type { IconName } from "./icon.tsx";
import { inserted, type Positioned } from "../../std/inserted.ts";
import { useAnswer } from "../live/answers.ts";
import { changesMade } from "../live/listed.ts";
import { useObserved } from "../live/observable.ts";

/** "all hosts" excludes users who are limited to some hosts, and "all VMs" also private scopes. */
export type Need = "account" | "admin" | "all hosts" | "all VMs" | "not private";

/** A section or tab that stays under "More" while it is of no use. */
export interface Foldable {
  readonly path: string;
  /** Whether anything of it was set up. */
  readonly isUsed?: (signal: AbortSignal) => Promise<boolean>;
  /** Set if a team has little to do there. */
  readonly isFoldedForTeams?: boolean;
  /** Set if a single host has little use for it. */
  readonly isForClusters?: boolean;
}

/** An entry of the main navigation. */
export interface Section extends Foldable {
  readonly title: string;
  readonly icon: IconName;
  readonly needs?: Need;
}

/** Phones have these under "More". Their screens are in objects/tabs.tsx. */
const FURTHER_SECTIONS: readonly Section[] = [
  { path: "storage", title: "Storage", icon: "storage" },
  { path: "access", title: "Access", icon: "lock", needs: "admin" },
  { path: "settings", title: "Settings", icon: "settings", isFoldedForTeams: true },
];

export function furtherSections(
  features: readonly { readonly sections?: readonly Positioned<Section>[] }[],
): readonly Section[] {
  return inserted(FURTHER_SECTIONS, features.flatMap(({ sections = [] }) => sections), ({ path }) => path);
}

export function maySee({ needs }: { readonly needs?: Need }): boolean {
  if (needs === "admin") return cluster.may(needs);
  if (needs === "account") return isAccount(cluster.link.user?.name ?? "");
  const { hosts, private: isPrivate } = cluster.link.user?.scope ?? {};
  if (needs === "not private") return !isPrivate;
  return !needs || !hosts && !(needs === "all VMs" && isPrivate);
}

/** Those of the entries that are not folded. One whose use cannot be told is shown. */
export function useUnfolded<Entry extends Foldable>(
  entries: readonly Entry[],
  current: string | undefined,
): readonly Entry[] {
  const asked = entries.filter(({ isUsed }) => isUsed);
  const { value: used } = useAnswer(
    [asked.map(({ path }) => path), useObserved(changesMade)],
    (signal) =>
      Promise.all(asked.map(async ({ path, isUsed }) => await isUsed?.(signal).catch(() => true) && path)),
  );
  return entries.filter(({ path, isUsed, isFoldedForTeams, isForClusters }) =>
    path === current ||
    !(isFoldedForTeams && cluster.isTeam || isForClusters && cluster.isAlone) &&
      (!isUsed || used?.includes(path))
  );
}
