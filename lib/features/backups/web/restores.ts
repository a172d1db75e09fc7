// SPDX-License-Identifier: GPL-2.0-or-later
/** The calls that restore a backup. The host plans them; for an older one, the page does. */
import type { Backup, RestoreVerdict } from "../../../model/api.gen.ts";
import { planInPlace, type StatedPair } from "../model/restore/in_place.ts";
import { fittedToHost, type HardwareChoice, planNewVm } from "../model/restore/new_vm.ts";
import {
  type DiskChoice,
  diskSteps,
  type RestorePlan,
  type RestoreSource,
  stepText,
} from "../model/restore/plan.ts";
import { ApiError, ask } from "../../../page/live/api.ts";
import { type Call, call, type PlannedCall, type Preview } from "../../../page/live/calls.ts";
import { carryOut, until } from "../../../page/live/changes.ts";
import { cluster } from "../../../page/live/store.ts";
import { advise, creating, readVm, updating } from "../../../page/actions/definitions.ts";

export type LiveChoice = Pick<DiskChoice, "live" | "bandwidth" | "original_off" | "nets">;

export function restoringInPlace(
  backup: Backup,
  pairs: readonly StatedPair[],
  how: LiveChoice & { readonly restart?: true },
): PlannedCall {
  const { vm: uuid } = backup;
  const body = { backup: backup.name, pairs, ...how };
  return {
    async preview(signal) {
      const verdict = await ask("POST /vms/{uuid}/restore?dry_run=true", { uuid, body, signal }).catch(
        (error) => unlessOlder(error, how.live || how.restart),
      );
      if (verdict) {
        const { send } = call("POST /vms/{uuid}/restore", { uuid, body: { ...body, plan: verdict.plan } });
        return { ...shownIn(verdict), send };
      }
      const read = await readVm(uuid, signal);
      const plan = planInPlace(read.def, await sourceOf(backup), { pairs, nets: how.nets });
      return await previewOf(plan, backup, updating(read, plan.vmdef, true), signal);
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
      const verdict = await ask("POST /vms/{uuid}/backups/restore?dry_run=true", { uuid, body, signal })
        .catch((error) => unlessOlder(error, choice.live || choice.isolated));
      if (verdict) {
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
      }
      const { host = "", name, start } = choice;
      const plan = await fittedToHost(
        planNewVm(await sourceOf(backup), choice),
        async (vmdef) => (await advise({ vmdef, host }, signal)).verdict,
      );
      const creation = { vmdef: plan.vmdef, host, ...name === undefined && backup.includes && { uuid } };
      return await previewOf(plan, backup, creating(() => creation, start), signal);
    },
  };
}

function unlessOlder(error: unknown, needsHost = false): undefined {
  if (needsHost) throw error;
  if (!(error instanceof ApiError && ["no_such_path", "prototype_host"].includes(error.code))) throw error;
}

/** @throws ApiError with the obstacles */
function shownIn({ obstacles, warnings, disks }: RestoreVerdict): Omit<Preview<unknown>, "send"> {
  if (obstacles.length > 0) throw new ApiError(obstacles.map(({ message }) => message).join("; "));
  return { steps: disks.map(stepText), warnings: warnings.map(({ message }) => message) };
}

async function sourceOf(backup: Backup): Promise<RestoreSource> {
  const { items } = await ask("GET /vms/{uuid}/backups", { uuid: backup.vm, query: { partial: true } });
  return { backup, backups: items };
}

async function previewOf(
  { vmdef, notes }: RestorePlan,
  backup: Backup,
  { check, send }: Call,
  signal: AbortSignal,
): Promise<Preview<unknown>> {
  const warnings = await check?.(signal) ?? [];
  return { steps: diskSteps(vmdef, backup).map(stepText), warnings: [...notes, ...warnings], send };
}
