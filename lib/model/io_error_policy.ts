// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * What happens to a guest whose disk cannot be read or written, or is full. With the first three, QEMU pauses
 * it before it notices, and they tell what virtxd does when the storage is in order again:
 * - `resume`: it runs on, and its request is repeated. This is the default.
 * - `leave`: it stays paused until somebody resumes it.
 * - `kill`: it is powered off, for guests that must not wake up with an old state.
 * - `report`: it is not paused, and gets the error.
 */
export const IO_ERROR_POLICIES = ["resume", "leave", "kill", "report"] as const;
export type IoErrorPolicy = (typeof IO_ERROR_POLICIES)[number];

/** Each policy in words. */
export const IO_ERROR_POLICY_TEXTS: Readonly<Record<IoErrorPolicy, string>> = {
  resume: "paused, and resumed when its storage is healthy",
  leave: "paused until resumed manually",
  kill: "paused, and powered off when its storage is healthy",
  report: "the guest gets the error",
};
