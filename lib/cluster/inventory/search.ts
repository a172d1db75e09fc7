// SPDX-License-Identifier: GPL-2.0-or-later
import { isInScope, type VmScope } from "../../model/access/vm_scope.ts";
import type { HostState, Runstate } from "../../model/enums.ts";
import { decodeCursor, encodeCursor } from "./cursor.ts";
import type { HostEntry, HostKey, Inventory, VmEntry, VmKey } from "./inventory.ts";
import type { Entry, ReadonlyTable } from "./table.ts";

/** A key, with a leading "-" for descending order. */
export type Sort<K extends string> = K | `-${K}`;

/** The requested part of a list. Without a limit, all of it. */
export interface PageOptions<K extends string> {
  /** The default is the name. */
  readonly sort?: Sort<K> | undefined;
  readonly limit?: number | undefined;
  /** The `next` of the previous page. */
  readonly after?: string | undefined;
}

export interface Page<T> {
  readonly items: readonly T[];
  /** The cursor of the next page, or undefined if this is the last one. */
  readonly next: string | undefined;
  /** The number of matching entries on all pages. */
  readonly total: number;
}

/** The filters of VmListOptions (protocol.md §1, "List filters"). All of them must match. */
export interface VmQuery extends PageOptions<VmKey> {
  /** Part of the name. */
  readonly name?: string | undefined;
  readonly host?: string | undefined;
  /** The hosts whose VMs may be seen. By default all. */
  readonly hosts?: readonly string[] | undefined;
  /** Only VMs in this scope may be seen. */
  readonly scope?: VmScope | undefined;
  readonly runstate?: Runstate | undefined;
  /** The run state that its host sent last. */
  readonly lastrunstate?: Runstate | undefined;
  /** The state of its host. */
  readonly cstate?: HostState | undefined;
  readonly vlanid?: number | undefined;
  /** A custom field with this name and, if given, this value. */
  readonly custom?: { readonly name: string; readonly value?: string | undefined } | undefined;
  /** A VM as the user may read it, so that no filter tests a guess at a secret. By default it is whole. */
  readonly asShown?: ((vm: VmEntry) => VmEntry) | undefined;
  /** Entries not newer than this. */
  readonly ts?: number | undefined;
}

/** The filters of HostListOptions (protocol.md §1, "List filters"). All of them must match. */
export interface HostQuery extends PageOptions<HostKey> {
  /** The hosts that may be seen. By default all. */
  readonly hosts?: readonly string[] | undefined;
  /** Part of the name. */
  readonly name?: string | undefined;
  readonly arch?: string | undefined;
  readonly vendor?: string | undefined;
  /** The CPU model. */
  readonly model?: string | undefined;
  readonly cstate?: HostState | undefined;
  readonly osid?: string | undefined;
  readonly osv?: string | undefined;
  /** The minimum, as for the next five. */
  readonly nodes?: number | undefined;
  readonly sockets?: number | undefined;
  readonly cores?: number | undefined;
  readonly threads?: number | undefined;
  /** MiB, as hpavailable. */
  readonly memoryavailable?: number | undefined;
  readonly hpavailable?: number | undefined;
  /** Entries not newer than this. */
  readonly ts?: number | undefined;
}

/** Returns a page of the matching VMs. @throws VirtxError `invalid` if the cursor is not for this sort */
export function searchVms(inventory: Inventory, query: VmQuery): Page<VmEntry> {
  const { name, host, hosts, scope, runstate, lastrunstate, cstate, vlanid, custom, asShown, ts } = query;
  const matches = (vm: VmEntry) =>
    (runstate === undefined || vm.runstate === runstate) &&
    (lastrunstate === undefined || vm.lastrunstate === lastrunstate) &&
    (cstate === undefined || vm.cstate === cstate) &&
    (ts === undefined || vm.ts <= ts) &&
    (hosts === undefined || hosts.includes(vm.host)) &&
    (scope === undefined || isInScope(vm, scope)) &&
    matchesDefinition(custom && asShown ? asShown(vm) : vm, query);
  const isFiltered = [name, hosts, scope, runstate, lastrunstate, cstate, vlanid, custom, ts].some((filter) =>
    filter !== undefined
  );
  return page(inventory.vmTable, {
    matches: isFiltered ? matches : undefined,
    among: host === undefined ? undefined : inventory.vmsOf(host),
  }, query);
}

/** The filters that a definition alone decides. */
export function matchesDefinition(
  vm: Pick<VmEntry, "name" | "vlanid" | "custom">,
  { name, vlanid, custom }: VmQuery,
): boolean {
  return (vlanid === undefined || vm.vlanid === vlanid) &&
    (name === undefined || vm.name.includes(name)) &&
    (custom === undefined ||
      vm.custom.some((field) =>
        field.name === custom.name && (custom.value === undefined || field.value === custom.value)
      ));
}

/** Returns a page of the matching hosts. @throws VirtxError `invalid` if the cursor is not for this sort */
export function searchHosts(inventory: Inventory, query: HostQuery): Page<HostEntry> {
  const equal = <T>(wanted: T | undefined, actual: T) => wanted === undefined || actual === wanted;
  const atLeast = (wanted: number | undefined, actual: number) => wanted === undefined || actual >= wanted;
  const matches = ({ uuid, def, cstate, resources, ts }: HostEntry) =>
    (query.hosts === undefined || query.hosts.includes(uuid)) &&
    (query.name === undefined || def.name.includes(query.name)) &&
    equal(query.arch, def.cpuarch.arch) &&
    equal(query.vendor, def.cpuarch.vendor) &&
    equal(query.model, def.cpudef.model) &&
    equal(query.cstate, cstate) &&
    equal(query.osid, def.osid) &&
    equal(query.osv, def.osv) &&
    atLeast(query.nodes, def.cpudef.nodes) &&
    atLeast(query.sockets, def.cpudef.sockets) &&
    atLeast(query.cores, def.cpudef.cores) &&
    atLeast(query.threads, def.cpudef.threads) &&
    atLeast(query.memoryavailable, resources.memory.availablevms) &&
    atLeast(query.hpavailable, resources.hp.availablevms) &&
    (query.ts === undefined || ts <= query.ts);
  return page(inventory.hostTable, { matches }, query);
}

/** Selects one entry more than the page has, to find out whether there is a next page. */
function page<T extends Entry, K extends string>(
  table: ReadonlyTable<T, K | "name">,
  filter: { matches?: ((entry: T) => boolean) | undefined; among?: Iterable<T> | undefined },
  options: PageOptions<K | "name">,
): Page<T> {
  const sort = options.sort ?? "name";
  const reverse = sort.startsWith("-");
  const key = (reverse ? sort.slice(1) : sort) as K | "name";
  const limit = options.limit ?? Infinity;
  const after = options.after === undefined ? undefined : decodeCursor(sort, options.after);
  const { items, total } = table.select({
    key,
    reverse,
    after,
    limit: limit + 1,
    matches: filter.matches,
    among: filter.among,
  });
  const last = items.length > limit ? items[limit - 1] : undefined;
  if (items.length > limit) items.length = limit;
  return { items, total, next: last && encodeCursor(sort, table.placeOf(key, last)) };
}
