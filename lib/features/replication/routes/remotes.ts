// SPDX-License-Identifier: GPL-2.0-or-later
import { addObjectChange } from "../../../api/pipeline/object_change.ts";
import { ROLES } from "../../../model/access/principal.ts";
import { type Effect, widening } from "../../../model/effect.ts";
import type { RouteContext } from "../../../api/route_context.ts";
import { respondJson } from "../../../http/respond.ts";
import * as z from "../../../wire/zod.ts";
import * as api from "../schema/api.ts";
import { REMOTES } from "../schema/objects.ts";
import type { LazyReplicator } from "../server/replicator.ts";
import type { RemoteAdministration } from "../server/remotes/administration.ts";

export const ForceQuery = z.strictObject({
  force: z.enum(["true", "false"]).optional().openapi({
    description: "true: also if it is in use or unreachable",
  }),
});

/** Operations on the other clusters. Those that change a secret are answered by a holder of the CA. */
export function addRemoteOperations(
  { endpoints, signer, catchUp }: RouteContext,
  replicator: LazyReplicator,
): void {
  const common = {
    access: "admin",
    tag: "Replication",
    path: "/remotes/{name}",
    failures: ["not_found", "conflict", "unimplemented", "storage", "unavailable", "timeout"],
  } as const;
  const administer = <T>(task: (administration: RemoteAdministration) => Promise<T>): Promise<T> =>
    endpoints.onStorage("use the remotes", async () => await task((await replicator()).administration));
  const changing = {
    ...common,
    kind: { ...REMOTES, widenings: shareWidenings },
    current: async ({ name }: { readonly name: string }) => await (await replicator()).site.remotes.of(name),
  };

  endpoints.add({
    ...common,
    id: "RemoteList",
    method: "get",
    path: "/remotes",
    summary: "List the remotes",
    answers: { 200: { description: "Each was just asked whether it is online", schema: api.RemoteList } },
  }, async () => respondJson(200, await administer((remotes) => remotes.list())));

  addObjectChange(
    endpoints,
    {
      ...changing,
      id: "RemoteInvite",
      method: "post",
      path: "/remotes/{name}/invitation",
      summary: "Invite another cluster to be a remote",
      description: "For a remote that exists, accepting the invitation replaces its key.",
      body: { schema: api.RemoteInviteOptions, optional: true, example: { quota: 1_048_576 } },
      answers: {
        200: { description: "What the other cluster needs for RemoteAdd", schema: api.RemoteInvitation },
      },
    },
    async ({ name, body }, mode) =>
      respondJson(200, await administer((remotes) => remotes.invite(name, body, mode))),
  );

  addObjectChange(endpoints, {
    ...changing,
    id: "RemoteAdd",
    method: "post",
    summary: "Accept the invitation of another cluster",
    body: {
      schema: api.RemoteAddOptions,
      example: { token: `vxr_${"0".repeat(96)}`, address: "192.0.2.20:8080" },
    },
    failures: [...common.failures, "duplicate", "unreachable"],
    at: signer,
    catchUp,
  }, ({ name, body }, mode, user) => administer((remotes) => remotes.add(name, body, user, mode)));

  addObjectChange(endpoints, {
    ...changing,
    id: "RemoteUpdate",
    method: "put",
    summary: "Change a remote",
    description: "Omitted fields keep their values.",
    body: { schema: api.RemoteUpdateOptions, example: { quota: 2_097_152 } },
  }, ({ name, body }, mode) => administer((remotes) => remotes.update(name, body, mode)));

  addObjectChange(endpoints, {
    ...changing,
    id: "RemoteConfirmDown",
    method: "post",
    path: "/remotes/{name}/confirm-down",
    summary: "Let replicated VMs start for an hour without the answer of a remote",
    description: "If the remote has promoted a replica, that VM then runs twice.",
  }, ({ name }, mode) => administer((remotes) => remotes.confirmDown(name, mode)));

  addObjectChange(endpoints, {
    ...changing,
    id: "RemoteFenceSet",
    method: "put",
    path: "/remotes/{name}/fence-device",
    summary: "Set or remove the fence device of a remote's host",
    body: { schema: api.RemoteFenceOptions, example: { address: "" } },
    failures: [...common.failures, "unreachable"],
    at: signer,
    catchUp,
  }, async ({ name, body }, mode, user) => await (await replicator()).setFence(name, body, user, mode));

  addObjectChange(endpoints, {
    ...changing,
    id: "RemoteDelete",
    method: "delete",
    summary: "Delete a remote, and revoke its key",
    description: "With force, its replicas here stay, and can be promoted or deleted.",
    query: ForceQuery,
    at: signer,
    catchUp,
  }, ({ name, query }, mode) => administer((remotes) => remotes.delete(name, query.force === "true", mode)));
}

function shareWidenings(before: unknown, after: unknown): readonly Effect[] {
  const rankOf = (remote: unknown): number => ROLES.indexOf(Object(remote).share);
  const { name, share } = Object(after);
  return rankOf(after) > rankOf(before) ? [widening(`remote:${name}`, "role", share)] : [];
}
