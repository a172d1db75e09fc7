// SPDX-License-Identifier: GPL-2.0-or-later
import { askHosts } from "../../../api/pipeline/ask_hosts.ts";
import { addObjectChange } from "../../../api/pipeline/object_change.ts";
import type { RouteContext } from "../../../api/route_context.ts";
import { respondEmpty, respondJson } from "../../../http/respond.ts";
import { DRY_RUN } from "../../../model/dry_run.ts";
import { byName } from "../../../std/by_name.ts";
import { parse } from "../../../wire/check.ts";
import type * as z from "../../../wire/zod.ts";
import { receives } from "../model/roles.ts";
import { keptUntil } from "../model/trash.ts";
import * as api from "../schema/api.ts";
import { REPLICATIONS } from "../schema/objects.ts";
import type { LazyReplicator, Replicator } from "../server/replicator.ts";
import { presenceAtRemotes } from "../server/source/presence.ts";
import { ForceQuery } from "./remotes.ts";
import { sourceFacts } from "../model/source_state.ts";
import { orderPromotions } from "./batch_order.ts";

const PROGRESS_PATH = "/replication/progress";
const UNKNOWN = {
  synced: 0,
  late: false,
  activity: "",
  error: "",
  obstacle: "",
  sent: 0,
  size: 0,
  points: [],
};

/** Operations on replicated VMs and on replicas. The host that looks after one answers. */
export function addReplicaOperations(context: RouteContext, replicator: LazyReplicator): void {
  const { endpoints, tracking } = context;
  orderPromotions(context);
  const failures = ["not_found", "conflict", "unreachable", "storage", "unavailable", "timeout"] as const;
  const common = { access: "admin", tag: "Replication", failures } as const;
  const hostOf = ({ uuid }: { readonly uuid: string }): Promise<string | undefined> =>
    endpoints.onStorage("find a replica", async () => {
      const service = await replicator();
      const record = await service.site.replications.of(uuid);
      if (record) await service.remotes.withId(record.remote);
      return record && service.hostOf(record);
    });
  const lengthy = {
    ...common,
    method: "post",
    tracked: true,
    timeoutClass: "storage",
    failures: [...failures, "cancelled"],
    at: hostOf,
  } as const;
  const done = { 204: { description: "Done", headers: { Warning: "What may surprise" } } };
  const current = async ({ uuid }: { readonly uuid: string }): Promise<unknown> =>
    await (await replicator()).site.replications.of(uuid);
  const empty = (): Response => respondEmpty(204);

  endpoints.add({
    ...common,
    id: "ReplicaList",
    method: "get",
    path: "/replicas",
    summary: "List the replicated VMs, and the replicas in this cluster",
    query: api.ReplicaListQuery,
    answers: { 200: { description: "Sorted by name", schema: api.ReplicaList } },
  }, async ({ request: { signal }, query }) => {
    const read = async (): Promise<z.DataOf<typeof api.ReplicaList>> =>
      await list(context, await replicator(), signal, query.confirm === "true");
    return respondJson(200, await endpoints.onStorage("list the replicas", read));
  });

  endpoints.add({
    id: "ReplicaProgress",
    access: "peer",
    method: "get",
    path: PROGRESS_PATH,
    tag: "Between hosts",
    summary: "Report the replications that this host looks after",
    answers: { 200: { description: "Their state", schema: api.ProgressList } },
  }, async () => respondJson(200, { items: await progressOf(await replicator()) }));

  addObjectChange(endpoints, {
    ...common,
    id: "VmReplicate",
    method: "put",
    path: "/vms/{uuid}/replication",
    summary: "Replicate a VM to a remote, or change how",
    description: "Omitted fields keep their values. The first copy begins within seconds; see ReplicaList.",
    body: { schema: api.ReplicateOptions, example: { remote: "b", every: 60 } },
    answers: done,
    at: "vm",
    kind: REPLICATIONS,
    current,
  }, async ({ uuid, body }, mode) => await (await replicator()).replicate(uuid, body, mode));

  endpoints.add({
    ...lengthy,
    id: "VmSwitchover",
    path: "/vms/{uuid}/switchover",
    summary: "Move a VM to its remote, and replicate it back",
    description:
      "Stops or suspends the guest, sends the last changes, and starts it there. No data is lost. " +
      "With remote, it first begins the replication, which stays if the switchover fails. " +
      "The Warning, also that of a dry run, names what stays behind.",
    body: { schema: api.SwitchoverOptions, optional: true, example: { force_after: 300 } },
    answers: done,
    at: "vm",
    dryRun: async ({ uuid, body }) =>
      (await (await replicator()).handovers.check(uuid, body)).join("; ") || undefined,
  }, (input) =>
    tracking.answer(input, {
      run: async (vm, control) => await (await replicator()).handovers.switchOver(vm, input.body, control),
      needsStorage: true,
      answer: empty,
    }));

  endpoints.add({
    ...lengthy,
    id: "ReplicaSync",
    path: "/replicas/{uuid}/sync",
    summary: "Update a replica now, at its source",
    answers: { 200: { description: "It shows the time of the request, or a later one", schema: api.Synced } },
    dryRun: async ({ uuid }) => await (await replicator()).sync(uuid, undefined, DRY_RUN),
  }, (input) =>
    tracking.answer(input, {
      run: async (vm, control) => ({ sent: await (await replicator()).sync(vm, control) }),
      needsStorage: true,
      answer: (result) => respondJson(200, result),
    }));

  endpoints.add({
    ...lengthy,
    id: "ReplicaVerify",
    path: "/replicas/{uuid}/verify",
    summary: "Compare a replica with its VM by hashes, and repair it",
    description: "At the source. Both sides read all data, while the guest runs and the replica is updated.",
    answers: { 200: { description: "The latest point equals the VM", schema: api.Verified } },
    dryRun: async ({ uuid }) => await (await replicator()).verify(uuid, undefined, DRY_RUN),
  }, (input) =>
    tracking.answer(input, {
      run: async (vm, control) => await (await replicator()).verify(vm, control),
      needsStorage: true,
      answer: (result) => respondJson(200, result),
    }));

  endpoints.add({
    ...lengthy,
    id: "ReplicaPromote",
    path: "/replicas/{uuid}/promote",
    summary: "Turn a replica into a VM",
    description:
      "It needs the source's word that the VM is off, or else fence or confirm. Unless a point is " +
      "given, a source that answers sends its remaining writes first. The other points are discarded.",
    body: { schema: api.PromoteOptions, optional: true, example: { confirm: true } },
    answers: done,
    dryRun: async ({ uuid, body }) =>
      (await (await replicator()).promotions.promote(uuid, body, undefined, DRY_RUN)).join("; ") || undefined,
  }, (input) =>
    tracking.answer(input, {
      async run(vm, control) {
        for (const warning of await (await replicator()).promotions.promote(vm, input.body, control)) {
          control.warn(warning);
        }
      },
      needsStorage: true,
      answer: empty,
    }));

  endpoints.add({
    ...lengthy,
    id: "ReplicaTest",
    path: "/replicas/{uuid}/test",
    summary: "Boot a replica without a network, and wait for its guest agent",
    body: { schema: api.TestOptions, optional: true, example: { deadline: 120 } },
    answers: { 200: { description: "It has booted, and is unchanged", schema: api.Tested } },
    dryRun: async ({ uuid, body }) => await (await replicator()).test(uuid, body, undefined, DRY_RUN),
  }, (input) =>
    tracking.answer(input, {
      run: async (vm, control) => ({ seconds: await (await replicator()).test(vm, input.body, control) }),
      needsStorage: true,
      answer: (result) => respondJson(200, result),
    }));

  endpoints.add({
    ...lengthy,
    id: "ReplicaFailback",
    path: "/replicas/{uuid}/failback",
    summary: "Replace an outdated VM by a replica of the promoted one",
    description: "The outdated VM goes to the trash. A switchover at the remote then brings the VM back.",
    answers: done,
    dryRun: async ({ uuid }) => await (await replicator()).failBack(uuid, DRY_RUN),
  }, (input) =>
    tracking.answer(input, {
      async run(vm, control) {
        const warning = await (await replicator()).failBack(vm);
        if (warning) control.warn(warning);
      },
      needsStorage: true,
      answer: empty,
    }));

  addObjectChange(endpoints, {
    ...common,
    id: "ReplicaDelete",
    method: "delete",
    path: "/replicas/{uuid}",
    summary: "Delete a replica",
    description: "At the source, this also ends the replication. The VM stays.",
    query: ForceQuery,
    answers: done,
    timeoutClass: "storage",
    at: hostOf,
    kind: REPLICATIONS,
  }, async ({ uuid, query }, mode) => await (await replicator()).delete(uuid, query.force === "true", mode));
}

async function progressOf(replicator: Replicator): Promise<readonly api.Progress[]> {
  await replicator.loadReplicas();
  return replicator.statuses().map((
    { record: _record, sentTotal: _total, isOverdue: _overdue, isWaiting: _waiting, ...progress },
  ) => progress);
}

async function list(
  { inventory, forwarder, hostUuid }: RouteContext,
  replicator: Replicator,
  signal: AbortSignal,
  confirms: boolean,
): Promise<z.DataOf<typeof api.ReplicaList>> {
  const { remotes, replications } = replicator.site;
  const known = await remotes.all();
  const names = new Map(known.values().map(({ id, name }) => [id, name]));
  const records = [...(await replications.all()).values()];
  const presence = confirms ? await presenceAtRemotes(replicator.remotes, records) : undefined;
  const progress = new Map((await progressOf(replicator)).map((item) => [item.uuid, item]));
  const hosts = new Map(records.map((record) => [record.vm, replicator.hostOf(record, known) ?? hostUuid]));
  const others = [...new Set(hosts.values())].flatMap((host) =>
    host !== hostUuid && inventory.host(host) || []
  );
  const missing = await askHosts(others, {
    forwarder,
    signal,
    path: () => PROGRESS_PATH,
    take(answer, host) {
      for (const item of parse(api.ProgressList, answer, "its answer").items) {
        if (hosts.get(item.uuid) === host) progress.set(item.uuid, item);
      }
    },
  });
  const items = records.map((record) => {
    const { vm, name, remote, role, generation, losses = [], settings, source, discardedAt } = record;
    const owner = discardedAt && known.values().find(({ id }) => id === remote);
    const error = missing.find(({ host }) => host === hosts.get(vm))?.reason ?? "";
    return {
      ...progress.get(vm) ?? { ...UNKNOWN, uuid: vm, error },
      ...settings,
      name: !receives(role) && inventory.vm(vm)?.name || name,
      remote: names.get(remote) ?? "",
      role,
      generation,
      losses,
      sourcestate: receives(role) ? sourceFacts({ generation, source })?.state : undefined,
      atremote: presence?.get(vm),
      discarded: discardedAt,
      keptuntil: owner ? keptUntil(discardedAt, owner) : undefined,
    };
  });
  return { items: items.sort(byName) };
}
