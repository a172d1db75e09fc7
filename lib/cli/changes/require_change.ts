// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";

/** Refuses an update whose request would change nothing. @param example a flag of the command */
export function requireChange(body: object, example: string): void {
  if (Object.values(body).some((value) => value !== undefined)) return;
  throw new VirtxError("invalid", `Nothing to change; pass a flag such as ${example}`);
}
