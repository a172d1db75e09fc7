// SPDX-License-Identifier: GPL-2.0-or-later
import { addObjectChange } from "../../../api/pipeline/object_change.ts";
import type { RouteContext } from "../../../api/route_context.ts";
import { invalidRequest } from "../../../http/body.ts";
import { respondEmpty, respondJson } from "../../../http/respond.ts";
import { DRY_RUN } from "../../../model/dry_run.ts";
import { fieldIssue } from "../../../model/error.ts";
import { msg, safe } from "../../../model/message.ts";
import { LABEL, LABEL_RULE } from "../../../model/placement_rules.ts";
import { INVITATION_PREFIX } from "../model/vault.ts";
import * as schema from "../schema/vaults.ts";
import { VAULTS } from "../server/objects.ts";
import type { VaultService } from "../server/vault/service.ts";
import type { Vaults } from "../server/vault/vaults.ts";

/** Operations on the vaults of this cluster, and on the sources of this vault. */
export function addVaultOperations(
  api: RouteContext,
  service: Pick<VaultService, "load" | "objects">,
): void {
  const { endpoints, tracking, signer, catchUp } = api;
  const path = "/vaults/{name}";
  const failures = ["not_found", "conflict", "unimplemented", "storage", "unavailable", "timeout"] as const;
  const common = { access: "admin", tag: "Backups", failures } as const;
  const load = (): Promise<Vaults> => service.load();
  const use = <T>(task: (vaults: Vaults) => Promise<T>): Promise<T> =>
    endpoints.onStorage(msg`use the vaults`, async () => await task(await load()));
  const current = ({ name }: { readonly name: string }): Promise<schema.StoredVault | undefined> =>
    service.objects.of(name);
  const changing = { ...common, path, kind: VAULTS, current };
  const pullingHost = async (input: { readonly name: string }): Promise<string | undefined> =>
    (await endpoints.onStorage(msg`read the vaults`, () => current(input)))?.source?.host;

  endpoints.add({
    ...common,
    id: "VaultList",
    method: "get",
    path: "/vaults",
    summary: "List the vaults of this cluster, and the sources of this vault",
    answers: { 200: { description: "Sorted by name", schema: schema.VaultList } },
  }, async () => respondJson(200, { items: await use((vaults) => vaults.list()) }));

  endpoints.add({
    ...common,
    id: "VaultVmList",
    method: "get",
    path: `${path}/vms`,
    summary: "List the VMs that a vault holds",
    description: "The source only knows what the vault has said at the end of its last pull.",
    answers: { 200: { description: "One item for each VM", schema: schema.HeldVmList } },
    at: pullingHost,
  }, async ({ name }) => respondJson(200, await use((vaults) => vaults.vms(name))));

  addObjectChange(
    endpoints,
    {
      ...changing,
      id: "VaultInvite",
      method: "post",
      path: `${path}/invitation`,
      summary: "Invite a server to be a vault",
      description:
        "It can then read all backups, with their TPM state. For a vault that exists, accepting the " +
        "invitation replaces its key.",
      body: { schema: schema.InviteOptions, optional: true, example: { address: "192.0.2.7:8080" } },
      answers: { 200: { description: "What the vault needs for VaultAdd", schema: schema.Invitation } },
      failures: [...failures, "duplicate"],
    },
    async ({ name, body }, mode) =>
      respondJson(200, await use(({ invitations }) => invitations.invite(checked(name), body.address, mode))),
  );

  addObjectChange(endpoints, {
    ...changing,
    id: "VaultAdd",
    method: "post",
    summary: "Accept the invitation of a source, and pull its backups from now on",
    description:
      "A source that exists keeps its backups and settings. The default quota is 80 % of the pool's " +
      "free space.",
    body: {
      schema: schema.AddOptions,
      example: { token: INVITATION_PREFIX + "0".repeat(96), address: "127.0.0.1:1" },
    },
    failures: [...failures, "duplicate", "unreachable"],
    at: signer,
    catchUp,
  }, async ({ name, body }, mode, user) => {
    await (await load()).add(checked(name), body, user, mode);
  });

  addObjectChange(endpoints, {
    ...changing,
    id: "VaultUpdate",
    method: "put",
    summary: "Change the settings for a source",
    description: "Omitted fields keep their values, also within keep.",
    body: { schema: schema.UpdateOptions, example: { keep: { monthly: 12 } } },
  }, async ({ name, body }, mode) => {
    await use((vaults) => vaults.update(name, body, mode));
  });

  addObjectChange(endpoints, {
    ...changing,
    id: "VaultDelete",
    method: "delete",
    summary: "Revoke the key of a vault, or stop pulling from a source",
    description: "No backup is deleted.",
    at: signer,
    catchUp,
  }, ({ name }, mode) => use((vaults) => vaults.delete(name, mode)));

  endpoints.add({
    ...common,
    id: "VaultPull",
    method: "post",
    path: `${path}/pull`,
    summary: "Pull the new backups of a source now",
    description: "Then retention is applied. If some VMs fail, the others are still pulled (409).",
    body: { schema: schema.PullOptions, optional: true, example: { latest: true } },
    answers: { 200: { description: "The vault has all that was asked for", schema: schema.PullResult } },
    failures: [...failures, "cancelled", "unreachable"],
    at: pullingHost,
    tracked: true,
    timeoutClass: "storage",
    dryRun: ({ name, body }) => use(({ puller }) => puller.checkPull(name, body)),
  }, (input) =>
    tracking.answer(input, {
      needsStorage: true,
      targets: { objects: [{ kind: "vault", name: input.name }] },
      run: async (_, control) => await (await load()).puller.pull(input.name, input.body, control),
      answer: (result) => respondJson(200, result),
    }));

  endpoints.add({
    ...common,
    id: "VaultAccept",
    method: "post",
    path: `${path}/accept`,
    summary: "Accept that VMs of a source have lost their data or their backups",
    description:
      "Their alerts end, and retention applies to them again. Overdue VMs are no longer waited for.",
    body: { schema: schema.AcceptOptions, example: { vms: ["7d0e2a54-51a1-4c5e-9a3b-0c1d2e3f4a5b"] } },
    answers: { 204: { description: "Done" } },
    at: pullingHost,
    dryRun: ({ name, body }) => use(({ puller }) => puller.accept(name, body.vms, DRY_RUN)),
  }, async ({ name, body }) => {
    await use(({ puller }) => puller.accept(name, body.vms));
    return respondEmpty(204);
  });
}

function checked(name: string): string {
  if (LABEL.test(name)) return name;
  throw invalidRequest([fieldIssue("name", safe(LABEL_RULE))]);
}
