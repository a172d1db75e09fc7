// SPDX-License-Identifier: GPL-2.0-or-later
import { cluster } from "../live/store.ts";
import type { IconName } from "./icon.tsx";

/** "all hosts" excludes users who are limited to some hosts. */
export type Need = "admin" | "all hosts";

/** An entry of the main navigation. */
export interface Section {
  readonly path: string;
  readonly title: string;
  readonly icon: IconName;
  readonly needs?: Need;
}

/** Phones have these under "More". Their screens are in objects/tabs.tsx. */
export const FURTHER_SECTIONS: readonly Section[] = [
  { path: "storage", title: "Storage", icon: "storage" },
  { path: "backups", title: "Backups", icon: "archive" },
  { path: "networks", title: "Networks", icon: "network", needs: "all hosts" },
  { path: "ha", title: "High availability", icon: "shield", needs: "all hosts" },
  { path: "access", title: "Access", icon: "lock", needs: "admin" },
  { path: "settings", title: "Settings", icon: "settings" },
];

export function maySee({ needs }: { readonly needs?: Need }): boolean {
  return needs === "admin" ? cluster.may(needs) : !needs || !cluster.link.user?.scope?.hosts;
}
