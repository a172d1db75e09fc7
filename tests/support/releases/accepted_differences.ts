// SPDX-License-Identifier: GPL-2.0-or-later
import type { Script } from "./session.ts";

type Recording = Script["name"] | "effects" | "api" | "commands" | "settings";

/**
 * What this version does differently from the previous release on purpose, by recording. The replays require
 * exactly these, and each needs an entry in the release notes. The next recording empties the lists.
 */
export const ACCEPTED_DIFFERENCES: Readonly<Record<Recording, readonly string[]>> = {
  api: ["schema DomainLook is gone"],
  commands: [
    "vm list --runstate=running",
    "vm get x --runstate",
    "--compat=0.1",
    "--compat=0.2",
    "--compat=0.3",
  ],
  settings: [],
  session: [
    "virtx vm get web1 --runstate -o wide: exits with 64 instead of 0",
    "virtxd uninstall --downgrade 0.6.0 --dry-run: exits with 64 instead of 1",
  ],
  sites: [],
  day: [],
  teams: [],
  effects: [],
};
