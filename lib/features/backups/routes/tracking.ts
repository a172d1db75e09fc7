// SPDX-License-Identifier: GPL-2.0-or-later
import type { TrackedInput } from "../../../api/pipeline/tracked_input.ts";
import type { RouteContext } from "../../../api/route_context.ts";
import { unlessDefect } from "../../../diagnostics/defect.ts";
import { respondEmpty } from "../../../http/respond.ts";
import { DRY_RUN, type Mode } from "../../../model/dry_run.ts";
import { HostState } from "../../../model/enums.ts";
import { settlesWithin } from "../../../std/timeout.ts";
import * as z from "../../../wire/zod.ts";
import type { LazyBackups } from "../server/use_cases.ts";

/** How long the deletion of a backup waits for the VM's host. */
const RELEASE_TIMEOUT_MS = 5_000;

/** Removes what virtxd has put into a VM's disks for incremental backups. */
export function addTrackingOperation({ endpoints }: RouteContext, service: LazyBackups): void {
  const end = async (vm: string, unneeded: string | undefined, mode: Mode = {}): Promise<void> =>
    await (await service.backups()).tracking.end(vm, { ...mode, keepsNeeded: unneeded === "true" });

  endpoints.add({
    id: "BackupUntrack",
    access: "operator",
    method: "delete",
    path: "/vms/{uuid}/backups/tracking",
    tag: "Backups",
    summary: "Stop tracking the changes of a VM for backups",
    description:
      "Removes virtxd's dirty bitmaps from its qcow2 files, and the backup snapshots from its RBD " +
      "images. The backups stay, and the next one is full. The bitmaps of a replication stay until it ends.",
    query: z.strictObject({
      unneeded: z.enum(["true", "false"]).optional().openapi({
        description: "true: only those that the next backup in no pool would use",
      }),
    }),
    answers: { 204: { description: "They are removed" } },
    at: "vm",
    timeoutClass: "storage",
    failures: ["not_found", "conflict", "refused", "storage", "unavailable", "timeout"],
    dryRun: ({ uuid, query }) => end(uuid, query.unneeded, DRY_RUN),
  }, async ({ uuid, query }) => {
    await endpoints.onStorage("stop tracking changes", () => end(uuid, query.unneeded));
    return respondEmpty(204);
  });
}

/** Runs the deletion of a backup. If the VM's changes were tracked for that one, its host then stops that. */
export type BitmapRelease = (
  request: Pick<TrackedInput<z.ZodObject, z.ZodType>, "uuid" | "principal" | "client"> & {
    readonly query: { readonly name: string };
  },
  deletion: () => Promise<void>,
) => Promise<void>;

/** If the VM is busy, or its host is down or older, that host's sweep removes the bitmaps later. */
export function bitmapRelease(api: RouteContext, service: LazyBackups): BitmapRelease {
  const { inventory, hostUuid, log } = api;
  return async ({ uuid: vm, query, principal, client }, deletion) => {
    const host = inventory.host(inventory.vm(vm)?.host ?? "");
    const { tracking } = await service.backups();
    const wasTracked = host?.cstate === HostState.active && await tracking.expectDeletion(vm, query.name);
    await deletion();
    if (!wasTracked) return;
    const release = async (): Promise<void> => {
      if (host.uuid === hostUuid) return await tracking.end(vm, { keepsNeeded: true });
      const url = `http://localhost/vms/${vm}/backups/tracking?unneeded=true`;
      const answer = await api.inNameOf({ principal, client })(new Request(url, { method: "DELETE" }));
      await answer.body?.cancel();
    };
    const releasing = release().catch(unlessDefect(log, "cannot remove the bitmaps of a backup", { vm }));
    await settlesWithin(RELEASE_TIMEOUT_MS, releasing);
  };
}
