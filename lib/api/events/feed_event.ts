// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostEntry, Inventory, VmEntry } from "../../cluster/inventory/inventory.ts";
import type { HaEvent } from "../../model/cluster/ha.ts";
import type { OperationProgress } from "../../vm/operations/operation_handle.ts";
import type { TrackedOperation } from "../../vm/operations/operation_record.ts";
import type { TrackedOperationJson } from "../../wire/operations.ts";
import { completeHost, completeVm, type MemberOf, renderHost, renderVm } from "../lists/list_items.ts";
import { toOperationJson } from "../schema/operation_json.ts";

/** The topics of events, which are also the names of the events. */
export const EVENT_TYPES = ["host", "vm", "operation", "progress", "ha"] as const;
export type EventType = (typeof EVENT_TYPES)[number];

/** Which events a client wants. */
export interface EventFilter {
  readonly types: ReadonlySet<EventType>;
  /** Only events of this VM and of its operations. */
  readonly vm?: string | undefined;
  /** Only operations of this host. Other hosts ask for these to relay them. */
  readonly isOwn?: boolean;
  /** Whether VMs are shown with all their custom fields. */
  readonly isFull?: boolean;
}

export interface FeedEvent {
  /** `resync` tells clients that events are missing, so that they have to read everything again. */
  readonly type: EventType | "resync";
  /** The VM that it is about, if any. */
  readonly vm: string | undefined;
  /**
   * The host that it is about, or that has the VM or carries out the operation. Undefined if there is none.
   */
  readonly host: string | undefined;
  /** For an event of type `vm`: the VM as it was then, unless it was removed. */
  readonly entry?: VmEntry | undefined;
  /** Who began the operation. */
  readonly by?: string | undefined;
  /** Whether it is an operation of another host, or says that such operations are missing. */
  readonly isRelayed?: boolean;
  /**
   * Its JSON. Most events are never sent, so it is made on demand.
   * @param hosts those that the client may see. By default all
   */
  readonly render: (filter: EventFilter, hosts?: readonly string[]) => string;
}

/** Whether a client with this filter gets the event. */
export function isWanted({ type, vm, isRelayed }: FeedEvent, filter: EventFilter): boolean {
  if (isRelayed && !wantsRelayed(filter)) return false;
  return type === "resync" || (filter.types.has(type) && (filter.vm === undefined || vm === filter.vm));
}

/** Whether a client wants the operations of other hosts as well. */
export function wantsRelayed({ types, isOwn }: EventFilter): boolean {
  return (types.has("operation") || types.has("progress")) && !isOwn;
}

/** @param host this one */
export function operationEvent(operation: TrackedOperation, host: string): FeedEvent {
  const render = () => JSON.stringify(toOperationJson(operation));
  return { type: "operation", vm: operation.vm, host, by: operation.by, render };
}

/** How far an operation of this host has come. */
export function progressEvent(operation: TrackedOperation, progress: OperationProgress): FeedEvent {
  const render = () => JSON.stringify({ ...toOperationJson(operation), progress });
  return { type: "progress", vm: operation.vm, host: operation.host, by: operation.by, render };
}

/** A host or a VM has entered a state, as this host's high availability sees it. */
export function haEvent(event: HaEvent): FeedEvent {
  const vm = event.of === "vm" ? event.uuid : undefined;
  return { type: "ha", vm, host: event.host, render: () => JSON.stringify(event) };
}

/** An operation of another host, or its progress. */
export function relayedOperationEvent(operation: TrackedOperationJson): FeedEvent {
  const { vm, host, by } = operation;
  const type = operation.progress ? "progress" : "operation";
  return { type, vm, host, by, isRelayed: true, render: () => JSON.stringify(operation) };
}

/** Says that operations of other hosts are missing. */
export function gapEvent(reason: string): FeedEvent {
  return {
    type: "resync",
    vm: undefined,
    host: undefined,
    isRelayed: true,
    render: () => resyncJson(reason),
  };
}

export function resyncJson(reason: string): string {
  return JSON.stringify({ reason: `Events were missed: ${reason}` });
}

/** Events that show hosts and VMs as the lists show them. */
export class InventoryEvents {
  readonly #inventory: Inventory;
  readonly #memberOf: MemberOf;

  constructor(o: { readonly inventory: Inventory; readonly memberOf: MemberOf }) {
    this.#inventory = o.inventory;
    this.#memberOf = o.memberOf;
  }

  /** @param host undefined if it was removed */
  host(uuid: string, host: HostEntry | undefined): FeedEvent {
    const render = () =>
      host ? completeHost(renderHost(host), uuid, this.#inventory, this.#memberOf(uuid)) : removalJson(uuid);
    return { type: "host", vm: undefined, host: uuid, render };
  }

  /** @param vm undefined if it was removed */
  vm(uuid: string, vm: VmEntry | undefined): FeedEvent {
    const inventory = this.#inventory;
    const render = ({ isFull }: EventFilter, hosts?: readonly string[]) =>
      vm
        ? completeVm(
          renderVm(vm, undefined, isFull),
          inventory.seen(vm.host),
          inventory.otherHostsOf(vm, hosts),
        )
        : removalJson(uuid);
    return { type: "vm", vm: uuid, entry: vm, host: vm?.host, render };
  }
}

/**
 * What a user gets of events who may see only certain hosts. A VM that leaves them is reported as removed.
 */
export class VisibleEvents {
  readonly #hosts: readonly string[];
  /** The VMs that these hosts have. */
  readonly #vms: Set<string>;

  constructor(hosts: readonly string[], inventory: Pick<Inventory, "vmsOf">) {
    this.#hosts = hosts;
    this.#vms = new Set(hosts.flatMap((host) => [...inventory.vmsOf(host)].map(({ uuid }) => uuid)));
  }

  /** Takes the next event. Returns it as the user may see it, or undefined. */
  take(event: FeedEvent): FeedEvent | undefined {
    const { type, vm = "", host } = event;
    const isVisible = type === "resync" || (host !== undefined && this.#hosts.includes(host));
    if (type !== "vm") return isVisible ? event : undefined;
    if (isVisible) this.#vms.add(vm);
    else if (!this.#vms.delete(vm)) return undefined;
    return { ...event, render: (filter) => isVisible ? event.render(filter, this.#hosts) : removalJson(vm) };
  }
}

export function removalJson(uuid: string): string {
  return JSON.stringify({ uuid, removed: true });
}
