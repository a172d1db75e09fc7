// SPDX-License-Identifier: GPL-2.0-or-later
import { respondEmpty } from "../../../http/respond.ts";
import { DRY_RUN } from "../../../model/dry_run.ts";
import { isIscsiName, parsePortal } from "../../../model/storage/iscsi.ts";
import { ONLY_THE_REQUEST } from "../../pipeline/dry_run.ts";
import type { IscsiSessionUseCases } from "../../../vm/interfaces/use_cases.ts";
import * as z from "../../../wire/zod.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";

const NodeSchema = z.strictObject({
  portal: z.string().refine((text) => parsePortal(text) !== undefined, "must be host[:port]")
    .openapi({ description: "host[:port]" }),
  target: z.string().refine(
    isIscsiName,
    "must be the name of a target, such as iqn.2026-01.com.example:disks",
  )
    .openapi({ description: "The name of the target" }),
}).openapi("IscsiNode");

const NODE = { schema: NodeSchema, example: { portal: "10.0.0.5", target: "iqn.2026-01.com.example:disks" } };

/** Operations on the sessions of a host's kernel with iSCSI targets. */
export function addIscsiSessionOperations(endpoints: Endpoints, sessions: IscsiSessionUseCases): void {
  const common = {
    access: "admin",
    method: "post",
    tag: "Storage",
    at: ({ uuid }: { readonly uuid: string }) => uuid,
    failures: ["not_found", "conflict", "unavailable", "timeout", "storage"],
  } as const;
  const nodeOf = ({ portal, target }: z.output<typeof NodeSchema>) => ({
    portal: parsePortal(portal) ?? portal,
    target,
  });

  endpoints.add({
    ...common,
    id: "IscsiLogin",
    path: "/hosts/{uuid}/iscsi/login",
    summary: "Log the kernel of a host in to an iSCSI target",
    description: "The host also logs in after each boot. open-iscsi gets the cluster's CHAP secret for the " +
      "portal, if there is one, and keeps it in a file that only root can read.",
    body: NODE,
    answers: { 204: { description: "It is logged in. Its LUNs appear a moment later" } },
    dryRun: ONLY_THE_REQUEST,
  }, async ({ body }) => {
    await sessions.login(nodeOf(body));
    return respondEmpty(204);
  });

  endpoints.add({
    ...common,
    id: "IscsiRescan",
    path: "/hosts/{uuid}/iscsi/rescan",
    summary: "Make the kernel of a host look for new LUNs and sizes at its iSCSI targets",
    answers: { 204: { description: "It has looked" } },
    dryRun: ONLY_THE_REQUEST,
  }, async () => {
    await sessions.rescan();
    return respondEmpty(204);
  });

  endpoints.add({
    ...common,
    id: "IscsiLogout",
    path: "/hosts/{uuid}/iscsi/logout",
    summary: "Log the kernel of a host out of an iSCSI target",
    description:
      "It is refused while the host or one of its VMs has a LUN of the target, even if the VM is off.",
    body: NODE,
    answers: { 204: { description: "It is logged out, and does not log in after a boot" } },
    dryRun: ({ body }) => sessions.logout(nodeOf(body), DRY_RUN),
  }, async ({ body }) => {
    await sessions.logout(nodeOf(body));
    return respondEmpty(204);
  });
}
