// SPDX-License-Identifier: GPL-2.0-or-later

/** The invitation to a first VM, in the checklist and on an empty home page. */
export const FIRST_VM = {
  title: "Launch your first VM",
  text: "Pick a Linux distribution, and get a running VM that you can log in to.",
} as const;
