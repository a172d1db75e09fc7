// SPDX-License-Identifier: GPL-2.0-or-later
import type { SnapshotName } from "../../model/api.gen.ts";
import { ask } from "../live/api.ts";
import { type Call, call } from "../live/calls.ts";
import { carryOut } from "../live/changes.ts";
import { isOff } from "./definitions.ts";
import { lacksFields } from "./requests.ts";

/** Reverts a VM with one operation. For a host of an earlier version, this tab requests each step. */
export function reverting(uuid: string, body: SnapshotName): Call {
  const { name, stop, start, memory } = body;
  const plain = call("POST /vms/{uuid}/snapshots/revert", { uuid, body: { name } });
  return {
    async check(signal) {
      try {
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
      } catch (error) {
        if (!lacksFields(error, "start")) throw error;
        const warnings = stop ? [] : await plain.check?.(signal) ?? [];
        return [...warnings, "its host has an older version, so keep this page open until the end"];
      }
    },
    async send(report) {
      try {
        return await call("POST /vms/{uuid}/snapshots/revert", { uuid, body }).send(report);
      } catch (error) {
        if (!lacksFields(error, "start")) throw error;
      }
      if (stop && !isOff(uuid)) {
        const { items } = await ask("GET /vms/{uuid}/snapshots", { uuid });
        if (items.every((one) => one.name !== name)) {
          throw new Error(`Snapshot ${name} was deleted meanwhile`);
        }
        await carryOut("DELETE /vms/{uuid}/runstate/boot", { uuid, body: { force: 1 } });
      }
      const sent = await plain.send(report);
      if (!start) return sent;
      return await carryOut("POST /vms/{uuid}/runstate/boot", {
        uuid,
        body: memory ? { snapshot: name } : {},
      })
        .then(() => sent, ({ message }: Error) => ({ ...sent, warning: message }));
    },
  };
}
