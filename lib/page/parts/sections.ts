// SPDX-License-Identifier: GPL-2.0-or-later
import { cluster } from "../live/store.ts";
import type { IconName } from "./icon.tsx";
import { inserted, type Positioned } from "../../std/inserted.ts";

/** "all hosts" excludes users who are limited to some hosts, and "all VMs" also private scopes. */
export type Need = "admin" | "all hosts" | "all VMs" | "not private";

/** An entry of the main navigation. */
export interface Section {
  readonly path: string;
  readonly title: string;
  readonly icon: IconName;
  readonly needs?: Need;
}

/** Phones have these under "More". Their screens are in objects/tabs.tsx. */
const FURTHER_SECTIONS: readonly Section[] = [
  { path: "storage", title: "Storage", icon: "storage" },
  { path: "access", title: "Access", icon: "lock", needs: "admin" },
  { path: "settings", title: "Settings", icon: "settings" },
];

export function furtherSections(
  features: readonly { readonly sections?: readonly Positioned<Section>[] }[],
): readonly Section[] {
  return inserted(FURTHER_SECTIONS, features.flatMap(({ sections = [] }) => sections), ({ path }) => path);
}

export function maySee({ needs }: { readonly needs?: Need }): boolean {
  if (needs === "admin") return cluster.may(needs);
  const { hosts, private: isPrivate } = cluster.link.user?.scope ?? {};
  if (needs === "not private") return !isPrivate;
  return !needs || !hosts && !(needs === "all VMs" && isPrivate);
}
