// SPDX-License-Identifier: GPL-2.0-or-later
import { ApiError } from "./api.ts";

/** Whether it helps to sign in again. */
export function needsNewLogin(refusal: unknown): boolean {
  return refusal instanceof ApiError && refusal.code === "login_too_old";
}

/** Whether a dry run's refusal stands until somebody changes a setting. Others may soon be over. */
export function isLasting(refusal: unknown): boolean {
  if (!(refusal instanceof ApiError) || refusal.code === "limit_exceeded") return false;
  return refusal.status === 403 || ["deletion_protected", "vm_at_remote"].includes(refusal.code);
}
