// SPDX-License-Identifier: GPL-2.0-or-later
import type { SnapshotName } from "../../model/api.gen.ts";
import { ask } from "../live/api.ts";
import { type Call, call } from "../live/calls.ts";

/** Reverts a VM with one operation. */
export function reverting(uuid: string, body: SnapshotName): Call {
  return {
    ...call("POST /vms/{uuid}/snapshots/revert", { uuid, body }),
    async check(signal) {
      const { steps, warnings } = await ask("POST /vms/{uuid}/snapshots/revert?dry_run=true", {
        uuid,
        body,
        signal,
      });
      // The form itself says that the disks are reverted.
      const notable = steps.filter(({ action, disk }) =>
        action === "keep" || action === "detach" || body.definition && action === "revert" && !disk
      );
      return [...notable.map(({ what }) => `this will ${what}`), ...warnings];
    },
  };
}
