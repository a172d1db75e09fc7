// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";

const CODES: readonly string[] = ["vm_busy", "cancelled", "shutting_down", "interrupted"];

/** Whether an error says that work has met other work or the end of virtxd, and nothing about the work. */
export function isCollision(error: unknown): boolean {
  return error instanceof VirtxError && CODES.includes(error.code);
}
