// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Capabilities in the order in which they were added. Like Tailscale's capability version,
 * one number says that a host has all of them up to there. So only append, and never reorder or remove.
 *
 * Two kinds of name stay out, and are announced one by one: those that 0.7.0 looks for by their hashes
 * (see capabilities.ts), and those that a host may lack, such as the ones of secured hosts.
 */
export const NUMBERED_CAPABILITIES: readonly string[] = [
  // 0.7.0
  "vault_selection",
  "account_controls",
  "checked_visits",
  "problem_mutes",
  "host_offer",
  "first_switchover",
  "nfs_mounts",
  "job_drills",
  // 0.8.0
  "sealed_backups",
  "holds",
  "optional_leases",
];
