// SPDX-License-Identifier: GPL-2.0-or-later
import type { OffsiteBackup } from "../../../model/api.gen.ts";

/** Whether an off-site backup is known to be partial or suspect. */
export function isDeficient({ state }: Pick<OffsiteBackup, "state">): boolean {
  return state !== undefined && state !== "complete";
}
