// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostEntry, VmEntry } from "../../cluster/inventory/inventory.ts";
import { msg } from "../../model/message.ts";
import { type HostQuery, searchHosts, searchVms, type VmQuery } from "../../cluster/inventory/search.ts";
import type { Clock } from "../../std/clock.ts";
import { settlesWithin } from "../../std/timeout.ts";
import type { LeaseUseCases } from "./leases.ts";
import { unknownHost, unknownVm } from "../../model/error_texts.ts";
import { privateScope, visibleHosts } from "../../model/access/principal.ts";
import { shownTag } from "../../model/secret_values.ts";
import type { Endpoints } from "../pipeline/endpoints.ts";
import { HOST_FILTER, VM_FILTER } from "../../wire/filter_body.ts";
import { addressesOf, type AddressSources } from "../lists/list_addresses.ts";
import { ListAnswers } from "../lists/list_answers.ts";
import { completeHost, completeVm, type MemberOf, renderHost, renderVm } from "../lists/list_items.ts";
import type { Answer } from "../pipeline/operation.ts";
import { secretsHiddenFrom, withShownTags } from "../privacy/hidden_secrets.ts";
import { respondBriefly, respondJson } from "../../http/respond.ts";
import { HostAnswerSchema, HostListSchema } from "../schema/hosts.ts";
import { HostListQuery, toHostQuery, toVmQuery, VmListQuery } from "../schema/queries.ts";
import { unlessUnsure, type Unsure } from "../pipeline/unsure.ts";
import { VmListSchema, VmRunstateSchema } from "../schema/vms.ts";

const PAGES =
  "Any host answers from memory. With `limit` the list has pages: follow the Link header, or send the " +
  "`next` of a page as `cursor`. The filter can also be in the body, where the openSUSE/virtx client " +
  "sends it.";

/** Storage that hangs must not hold up the answer. */
const LOCKID_MS = 1_000;

const NOT_MODIFIED: Answer = { description: "The list has not changed since If-None-Match" };
const LIST_HEADERS = { ETag: "For If-None-Match", Link: "The next page, if there is one (RFC 8288)" };

/** Operations that read the inventory (protocol.md §1): lists, hosts, and run states. */
export function addInventoryOperations(
  endpoints: Endpoints,
  o: AddressSources & {
    readonly memberOf: MemberOf;
    /** Whether the host runs the prototype. */
    readonly isPrototype: (host: string) => boolean;
    readonly unsure: Unsure;
    /** Free space on the shared storage in MiB, or undefined if unknown. */
    readonly storageMiB?: (() => Promise<number | undefined>) | undefined;
    readonly hostUuid: string;
    readonly leases?: Pick<LeaseUseCases, "idOf"> | undefined;
    readonly clock: Clock;
  },
): void {
  const { inventory, memberOf, clock } = o;
  const vms = new ListAnswers<VmQuery & { readonly isFull: boolean }, VmEntry>({
    path: "/vms",
    version: () => inventory.vmTable.version + inventory.contests,
    completionVersion: () => inventory.contests,
    search: (query) => searchVms(inventory, query),
    render: (vm, query) => renderVm(query.asShown?.(vm) ?? vm, query.custom, query.isFull),
    complete: (item, vm, { hosts }) =>
      completeVm(item, inventory.seen(vm.host), inventory.otherHostsOf(vm, hosts)),
    isSpecial: (vm, { custom, isFull, asShown }) =>
      custom !== undefined || isFull || (asShown?.(vm) ?? vm) !== vm,
  }, clock);
  const hosts = new ListAnswers<HostQuery, HostEntry>({
    path: "/hosts",
    // An item has the number of the host's VMs.
    version: () => inventory.version + inventory.contests,
    completionVersion: () => inventory.version + inventory.contests,
    search: (query) => searchHosts(inventory, query),
    render: renderHost,
    complete: (item, { uuid }) => completeHost(item, uuid, inventory, memberOf(uuid)),
  }, clock);

  endpoints.add({
    id: "VmList",
    access: "viewer",
    method: "get",
    path: "/vms",
    tag: "VMs",
    summary: "List the VMs of the cluster",
    description: PAGES,
    query: VmListQuery,
    // Another host would not know which secrets the user may test.
    at: ({ query, exchange }) =>
      testsSecret(query) && secretsHiddenFrom(exchange.principal) ? undefined : query.view,
    filter: VM_FILTER,
    answers: {
      200: { description: "The VMs that match all filters", schema: VmListSchema, headers: LIST_HEADERS },
      304: NOT_MODIFIED,
    },
    isFiltered: true,
  }, ({ request, query, exchange }) => {
    const hosts = visibleHosts(exchange.principal);
    const scope = privateScope(exchange.principal);
    const hides = secretsHiddenFrom(exchange.principal);
    const asShown = hides && ((vm: VmEntry): VmEntry => withShownTags(vm, hides));
    const wanted = { ...toVmQuery(query), hosts, scope, asShown, isFull: query.fields === "full" };
    const user = exchange.principal?.kind === "user" ? exchange.principal : undefined;
    const seen = scope || hides ? JSON.stringify([user?.role, user?.scope]) : hosts?.join();
    if (query.addresses !== "true") return vms.answer(request, wanted, seen);
    return vms.answerWith(request, wanted, async (entries) => {
      const addresses = await addressesOf(entries, o, request.signal);
      return (vm) => ({ addresses: addresses(vm) });
    });
  });

  endpoints.add({
    id: "VmRunstateGet",
    access: "viewer",
    method: "get",
    path: "/vms/{uuid}/runstate",
    tag: "VMs",
    summary: "Get the run state of a VM, and its host",
    description: "Any host answers from memory.",
    answers: { 200: { description: "State and host", schema: VmRunstateSchema } },
  }, ({ uuid, exchange }) => {
    const vm = inventory.vm(uuid);
    if (vm === undefined) {
      const gone = unknownVm(uuid, "get the run state of");
      throw unlessUnsure(gone, o.unsure, exchange.principal);
    }
    const { runstate, host, lastrunstate, cstate } = vm;
    return respondBriefly({ runstate, host, lastrunstate, cstate, seen: inventory.seen(host) ?? 0 });
  });

  endpoints.add({
    id: "HostList",
    access: "viewer",
    method: "get",
    path: "/hosts",
    tag: "Hosts",
    summary: "List the hosts of the cluster",
    description: PAGES,
    query: HostListQuery,
    at: ({ query: { view } }) => view,
    filter: HOST_FILTER,
    answers: {
      200: { description: "The hosts that match all filters", schema: HostListSchema, headers: LIST_HEADERS },
      304: NOT_MODIFIED,
    },
    isFiltered: true,
  }, ({ request, query, exchange }) => {
    const visible = visibleHosts(exchange.principal);
    return hosts.answer(request, { ...toHostQuery(query), hosts: visible }, visible?.join());
  });

  endpoints.add({
    id: "HostGet",
    access: "viewer",
    method: "get",
    path: "/hosts/{uuid}",
    tag: "Hosts",
    summary: "Get the hardware, state and resources of a host",
    description: "Any host answers from memory. Only openSUSE/virtx hosts answer for themselves.",
    at: ({ uuid }) => o.isPrototype(uuid) ? uuid : undefined,
    answers: { 200: { description: "The host", schema: HostAnswerSchema } },
  }, async ({ uuid }) => {
    const storageavailable = await o.storageMiB?.();
    const host = inventory.host(uuid);
    if (host === undefined) {
      throw unknownHost(msg`get host ${uuid}`);
    }
    // Gossip does not carry the id, which a host may get after the others have copied its state.
    const isUntold = host.lockid === 0 && (inventory.host(o.hostUuid)?.lockid ?? 0) > 0;
    const stored = isUntold && o.leases?.idOf(uuid).catch(() => undefined);
    return respondJson(200, {
      ...host,
      lockid: stored && await settlesWithin(LOCKID_MS, stored) && await stored || host.lockid,
      conditions: host.conditions ?? [],
      seen: inventory.seen(uuid) ?? 0,
      ...memberOf(uuid),
      ...(storageavailable !== undefined && { storageavailable }),
    });
  });
}

/** Whether the filter of a VM list has a value that would be hidden in a tag. */
function testsSecret(query: Parameters<typeof toVmQuery>[0]): boolean {
  const { "custom.name": name = "", "custom.value": value = "" } = query;
  return shownTag({ name, value }).value !== value;
}
