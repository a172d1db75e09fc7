// SPDX-License-Identifier: GPL-2.0-or-later
/** The calls that restore a backup. The host plans them. */
import type { Backup, RestoreVerdict } from "../../../model/api.gen.ts";
import type { StatedPair } from "../model/restore/in_place.ts";
import type { HardwareChoice } from "../model/restore/new_vm.ts";
import { type DiskChoice, stepText } from "../model/restore/plan.ts";
import { ApiError, ask } from "../../../page/live/api.ts";
import { call, type PlannedCall, type Preview } from "../../../page/live/calls.ts";
import { carryOut, until } from "../../../page/live/changes.ts";
import { cluster } from "../../../page/live/store.ts";

export type LiveChoice = Pick<
  DiskChoice,
  "live" | "bandwidth" | "original_off" | "nets" | "exclude" | "salvage"
>;

export function restoringInPlace(
  backup: Backup,
  pairs: readonly StatedPair[],
  how: LiveChoice & { readonly restart?: true },
): PlannedCall {
  const { vm: uuid } = backup;
  const body = { backup: backup.name, pairs, ...how };
  return {
    async preview(signal) {
      const verdict = await ask("POST /vms/{uuid}/restore?dry_run=true", { uuid, body, signal });
      const { send } = call("POST /vms/{uuid}/restore", { uuid, body: { ...body, plan: verdict.plan } });
      return { ...shownIn(verdict), send };
    },
  };
}

/** @param choice without a name, the deleted VM comes back */
export function restoringAsNew(
  backup: Backup,
  choice: LiveChoice & {
    readonly name: string | undefined;
    readonly pool: string | undefined;
    readonly host: string | undefined;
    readonly start: boolean;
    readonly isolated?: true;
    readonly hardware?: HardwareChoice;
  },
): PlannedCall {
  const { vm: uuid } = backup;
  const body = { backup: backup.name, ...choice };
  return {
    async preview(signal) {
      const verdict = await ask("POST /vms/{uuid}/backups/restore?dry_run=true", { uuid, body, signal });
      const confirmed = { ...body, host: verdict.host, plan: verdict.plan };
      return {
        ...shownIn(verdict),
        async send(begun) {
          const { vm, warning } = await carryOut("POST /vms/{uuid}/backups/restore", {
            uuid,
            body: confirmed,
            begun,
          });
          await until(() => cluster.vms.get(vm));
          return { vm, result: vm, warning };
        },
      };
    },
  };
}

/** @throws ApiError with the obstacles */
function shownIn({ obstacles, warnings, disks }: RestoreVerdict): Omit<Preview<unknown>, "send"> {
  if (obstacles.length > 0) throw new ApiError(obstacles.map(({ message }) => message).join("; "));
  return { steps: disks.map(stepText), warnings: warnings.map(({ message }) => message) };
}
