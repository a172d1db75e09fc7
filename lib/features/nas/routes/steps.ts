// SPDX-License-Identifier: GPL-2.0-or-later
import type { RouteContext } from "../../../api/route_context.ts";
import { respondJson } from "../../../http/respond.ts";
import { MOUNT_STEP_PATH, MountOutcomeSchema, MountStepSchema } from "../schema/steps.ts";
import type { HostMounts } from "../server/host_mounts.ts";

export function addMountOperations({ endpoints }: RouteContext, load: () => Promise<HostMounts>): void {
  endpoints.add({
    id: "NfsMountStep",
    access: "peer",
    method: "post",
    path: MOUNT_STEP_PATH,
    tag: "Between hosts",
    summary: "Mount an NFS export as a pool, or unmount it",
    body: { schema: MountStepSchema },
    answers: { 200: { description: "What this host has found", schema: MountOutcomeSchema } },
  }, async ({ body }) => respondJson(200, await (await load()).step(body)));
}
