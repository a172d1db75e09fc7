// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";

const CODES: readonly string[] = ["vm_busy", "cancelled", "shutting_down", "interrupted"];

/** Whether an error says that work has met other work or the end of virtxd, and nothing about the work. */
export function isCollision(error: unknown): boolean {
  return error instanceof VirtxError && CODES.includes(error.code);
}

/** The VM or virtxd is in another state for now. An unreachable libvirt has a problem of its own. */
const STATE_CODES: readonly string[] = ["wrong_state", "no_such_vm", "starting", "libvirt_unavailable"];

/** Whether work that retries by itself can pass over an error in silence. */
export function isTransient(error: unknown): boolean {
  return isCollision(error) || error instanceof VirtxError && STATE_CODES.includes(error.code);
}
