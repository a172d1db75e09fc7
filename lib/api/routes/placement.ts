// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory, VmEntry } from "../../cluster/inventory/inventory.ts";
import type { ClusterPlatform } from "../../host/cluster_platform.ts";
import { respondJson } from "../../http/respond.ts";
import { fieldIssue, VirtxError } from "../../model/error.ts";
import { msg, safe } from "../../model/message.ts";
import { maySee } from "../../model/access/principal.ts";
import type { Vmdef } from "../../model/vm.ts";
import type { HostSettingsRecords } from "../../registry/host_settings.ts";
import type { Scheduler } from "../../scheduler/scheduler.ts";
import { unknownVm } from "../../model/error_texts.ts";
import { floorSize } from "../../model/sizes.ts";
import { SURVEY_PATH, SurveyQuestionSchema, SurveySchema } from "../../wire/surveys.ts";
import { Uuid } from "../../wire/fields.ts";
import * as z from "../../wire/zod.ts";
import type { Endpoints } from "../pipeline/endpoints.ts";
import { addObjectEdit } from "../pipeline/object_change.ts";
import { whileAwaited } from "../pipeline/while_awaited.ts";
import {
  CapacityPlanSchema,
  ClusterCpuSchema,
  HostSettingsChangeSchema,
  HostSettingsListSchema,
  RankingSchema,
  RebalancingLimitsSchema,
  RebalancingSchema,
  WhatIfSchema,
} from "../schema/placement.ts";
import { VM_CREATE_EXAMPLE } from "../schema/vm_example.ts";
import { NetworkListSchema, VmdefSchema } from "../schema/vms.ts";

/** What the operations of placement and maintenance need. */
export interface SchedulingUseCases {
  readonly scheduler: () => Promise<Scheduler>;
  readonly hostSettings: HostSettingsRecords;
  readonly platform: Pick<ClusterPlatform, "cpu">;
}

/** Operations that tell where VMs should be, and the settings of hosts for that. */
export function addPlacementOperations(
  endpoints: Endpoints,
  o: SchedulingUseCases & {
    readonly inventory: Inventory;
    readonly definitionOf: (vm: VmEntry) => Promise<Vmdef>;
  },
): void {
  const { scheduler, hostSettings, inventory } = o;
  const failures = ["storage", "unavailable", "timeout"] as const;
  const known = (host: string) => {
    if (inventory.host(host)) return host;
    throw new VirtxError("no_such_host", msg`Cannot change the settings of host ${host}: it is not known`);
  };
  const checkedReserve = (host: string, reserveMiB: number | null): number | undefined => {
    const totalMiB = inventory.host(host)?.resources.memory.total || Infinity;
    if (reserveMiB === null || reserveMiB < totalMiB) return reserveMiB ?? undefined;
    const message = msg`must be less than the host's ${floorSize(totalMiB)}`;
    throw new VirtxError("invalid", msg`The memory reserve ${message}`, {
      issues: [fieldIssue("memoryreserve", message)],
    });
  };
  const advised = async (what: string, ask: (advisor: Scheduler["advisor"]) => Promise<unknown>) =>
    respondJson(
      200,
      await endpoints.onStorage(safe(what), async () => await ask((await scheduler()).advisor)),
    );

  endpoints.add(
    {
      id: "PlacementRank",
      access: "viewer",
      method: "post",
      path: "/placement/ranking",
      tag: "VMs",
      summary: "Rank the hosts for a new VM",
      description: "Give the first host to VmCreate. The VM's rules are its custom fields virtx.affinity, " +
        "virtx.anti-affinity, virtx.soft-affinity, virtx.soft-anti-affinity, virtx.spread and virtx.host-tags.",
      body: {
        schema: z.strictObject({
          vmdef: VmdefSchema,
          replaces: Uuid.optional().openapi({
            description: "A VM that will be deleted first. Rules disregard it",
          }),
        }),
        example: { vmdef: VM_CREATE_EXAMPLE.vmdef },
      },
      readsOnly: true,
      answers: { 200: { description: "The hosts, each with its reasons", schema: RankingSchema } },
      failures,
    },
    ({ body: { vmdef, replaces } }) =>
      advised(
        "rank the hosts",
        async (advisor) => ({ items: await advisor.rank(vmdef, undefined, replaces) }),
      ),
  );

  endpoints.add({
    id: "VmPlacement",
    access: "viewer",
    method: "get",
    path: "/vms/{uuid}/placement",
    tag: "VMs",
    summary: "Rank the hosts for a VM",
    description: "Any host answers, even if the VM's host is unreachable. That host is among the hosts.",
    namedHost: () => undefined,
    answers: { 200: { description: "The hosts, each with its reasons", schema: RankingSchema } },
    failures: ["not_found", ...failures],
  }, async ({ uuid }) => {
    const vm = inventory.vm(uuid);
    if (vm === undefined) throw unknownVm(uuid, "rank the hosts for");
    const def = await o.definitionOf(vm);
    return await advised("rank the hosts", async (advisor) => ({ items: await advisor.rank(def, vm) }));
  });

  endpoints.add(
    {
      id: "PlacementPlan",
      access: "viewer",
      method: "post",
      path: "/placement/plan",
      tag: "Hosts",
      summary: "Find out what would not fit if hosts were lost or VMs added",
      description: "With loseany 1 this shows whether the cluster is N+1. VMs that are off need no new host.",
      body: { schema: WhatIfSchema, example: { loseany: 1, add: [{ count: 20, vcpus: 4, memory: 16_384 }] } },
      readsOnly: true,
      answers: { 200: { description: "The worst case", schema: CapacityPlanSchema } },
      failures: ["not_found", ...failures],
    },
    ({ body, exchange }) =>
      advised("make a plan", (advisor) => whileAwaited(exchange, (signal) => advisor.plan(body, signal))),
  );

  endpoints.add(
    {
      id: "PlacementRebalancing",
      access: "viewer",
      method: "post",
      path: "/placement/rebalancing",
      tag: "Hosts",
      summary: "Plan migrations that fix rule violations and balance the load",
      description: "Nothing is moved. Carry the moves out by a VmBatch with parallel 1 and stoponerror.",
      body: { schema: RebalancingLimitsSchema, optional: true, example: { moves: 10, gain: 0.05 } },
      readsOnly: true,
      answers: { 200: { description: "The moves, with cost and gain", schema: RebalancingSchema } },
      failures,
    },
    ({ body, request }) =>
      advised("plan a rebalancing", (advisor) => advisor.rebalancing(body, request.signal)),
  );

  endpoints.add({
    id: "ClusterCpu",
    access: "viewer",
    method: "get",
    path: "/placement/cpu",
    tag: "Hosts",
    summary: "Get the best CPU model and the newest machine types that all hosts have",
    description: "Hosts that are down count until they are removed.",
    isFiltered: true,
    answers: { 200: { description: "What the hosts have in common", schema: ClusterCpuSchema } },
    failures,
  }, async ({ exchange }) => {
    const cpu = await endpoints.onStorage(msg`compare the CPUs of the hosts`, () => o.platform.cpu());
    const seen = new Set(
      [...inventory.hosts()].filter(({ uuid }) => maySee(exchange.principal, uuid)).map(({ def }) =>
        def.name
      ),
    );
    const hosts = cpu.hosts.filter(({ name }) => seen.has(name));
    return respondJson(200, { ...cpu, hosts, skipped: cpu.skipped.filter((name) => seen.has(name)) });
  });

  endpoints.add({
    id: "HostSettingsList",
    access: "viewer",
    method: "get",
    path: "/placement/hosts",
    tag: "Hosts",
    summary: "List the tags, failure domains and maintenance of hosts",
    isFiltered: true,
    answers: { 200: { description: "The hosts that have or had any", schema: HostSettingsListSchema } },
    failures,
  }, async ({ exchange }) => {
    const all = await endpoints.onStorage(msg`read the settings of hosts`, () => hostSettings.all());
    const items = [...all].filter(([host]) => inventory.host(host) && maySee(exchange.principal, host))
      .map(
        (
          [
            host,
            {
              tags = [],
              failureDomain = "",
              migrationAddress,
              memoryReserve,
              memoryOvercommit,
              maintenance,
              cordon,
            },
          ],
        ) => {
          return {
            host,
            tags,
            failuredomain: failureDomain,
            migrationaddress: migrationAddress,
            memoryreserve: memoryReserve,
            memoryovercommit: memoryOvercommit,
            maintenance,
            cordon,
          };
        },
      );
    return respondJson(200, { items });
  });

  endpoints.add({
    id: "HostNetworks",
    access: "viewer",
    method: "get",
    path: "/hosts/{uuid}/networks",
    tag: "Hosts",
    summary: "List what the guests of a host can be connected to",
    at: ({ uuid }) => uuid,
    answers: {
      200: { description: "Its bridges, and the active networks of libvirt", schema: NetworkListSchema },
    },
    failures: ["unavailable", "timeout"],
  }, async () => {
    const { survey } = await scheduler();
    return respondJson(200, { items: await survey.networks(), uplinks: survey.uplinks() });
  });

  addObjectEdit(endpoints, {
    id: "HostSettingsSet",
    method: "put",
    path: "/hosts/{uuid}/settings",
    tag: "Hosts",
    summary: "Set the tags, failure domain, migration address and memory limits of a host",
    description: "Any host answers. No VM is moved for it; PlacementRebalancing shows which should be.",
    body: { schema: HostSettingsChangeSchema, example: { tags: ["ssd"], failuredomain: "rack1" } },
    failures: ["not_found"],
    objects: hostSettings,
    nameIn: ({ uuid }) => known(uuid),
  }, (now, { uuid, body: { tags, failuredomain, migrationaddress, memoryreserve, memoryovercommit } }) => ({
    ...now,
    ...tags && { tags: [...new Set(tags)].sort() },
    ...failuredomain !== undefined && { failureDomain: failuredomain || undefined },
    ...migrationaddress !== undefined && { migrationAddress: migrationaddress || undefined },
    ...memoryreserve !== undefined && { memoryReserve: checkedReserve(uuid, memoryreserve) },
    ...memoryovercommit !== undefined && { memoryOvercommit: memoryovercommit ?? undefined },
  }));

  endpoints.add({
    id: "ClusterSurvey",
    access: "peer",
    method: "post",
    path: SURVEY_PATH,
    tag: "Between hosts",
    summary: "Report what this host has, and what its VMs need",
    body: { schema: SurveyQuestionSchema },
    readsOnly: true,
    answers: { 200: { description: "The answer", schema: SurveySchema } },
    failures,
  }, async ({ body }) => respondJson(200, await (await scheduler()).survey.answer(body)));
}
