// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import type { EvictedVm, HaFreeze, HaRestart, HaState, HaStatus } from "../model/ha.ts";
import type { Fields } from "../std/fields.ts";
import type { Cluster } from "./cluster.ts";
import { fieldsOf } from "./fields.ts";

/** How long a command waits for what it only shows beside its result. */
const ASIDE_MS = 5_000;

/** A VM with high availability, as in HaVm. Later versions may send other words. */
export interface HaVmItem extends HaState {
  readonly host: string;
  readonly desired: string;
  readonly policy: {
    readonly class: string;
    readonly priority: number;
    readonly order: number;
    readonly maxrestarts: number;
    readonly maxhostlosses: number;
    readonly nowatchdog: boolean;
  };
  readonly restarted: HaRestart | undefined;
}

/** High availability as the server sees it. */
export type HaOverview = Omit<HaStatus, "vms"> & { readonly vms: readonly HaVmItem[] };

export async function haStatus({ server }: Cluster): Promise<HaOverview> {
  const status = fieldsOf((await server.request("GET", "/ha")).body, "high availability");
  return {
    freeze: status.raw("freeze") === undefined ? undefined : freezeIn(status.object("freeze")),
    objection: status.textOr("objection", undefined),
    deadafter: status.numberOr("deadafter", undefined),
    hosts: status.list("hosts").map(readHaState),
    vms: status.list("vms").map(vmIn),
  };
}

/** Undefined if the VM has no high availability, or if the server cannot tell. */
export async function haOfVm(cluster: Cluster, uuid: string): Promise<HaVmItem | undefined> {
  const found = await ifKnown(cluster, `/vms/${uuid}/ha`);
  return found && vmIn(found);
}

/** Undefined if the host is not watched, or if the server cannot tell. */
export async function haOfHost(cluster: Cluster, uuid: string): Promise<HaState | undefined> {
  const found = await ifKnown(cluster, `/hosts/${uuid}/ha`);
  return found && readHaState(found);
}

export async function freezeHa({ server }: Cluster, seconds: number, reason: string): Promise<HaFreeze> {
  const { body } = await server.request("PUT", "/ha/freeze", { seconds, reason });
  return freezeIn(fieldsOf(body, "the freeze"));
}

/** Asks an isolated host to give its VMs up. @param seconds how long its guests have to shut down */
export async function evict(
  { server }: Cluster,
  host: string,
  seconds: number,
): Promise<readonly EvictedVm[]> {
  const { body } = await server.request("POST", `/hosts/${host}/ha/evict`, { seconds });
  return fieldsOf(body, "the eviction").list("items")
    .map((item) => ({ uuid: item.text("uuid"), name: item.text("name"), refusal: item.text("refusal") }));
}

/** Reads what hosts, VMs and events have in common. */
export function readHaState(item: Fields): HaState {
  return {
    uuid: item.text("uuid"),
    name: item.text("name"),
    state: item.text("state"),
    since: item.number("since"),
    why: item.text("why"),
    next: item.text("next"),
    nextin: item.numberOr("nextin", undefined),
  };
}

async function ifKnown({ server }: Cluster, path: string): Promise<Fields | undefined> {
  try {
    const { status, body } = await server.request("GET", path, undefined, { timeoutMs: ASIDE_MS });
    return status === 200 ? fieldsOf(body, "high availability") : undefined;
  } catch (error) {
    if (error instanceof VirtxError && error.kind !== "internal") return undefined;
    throw error;
  }
}

function vmIn(item: Fields): HaVmItem {
  const policy = item.object("policy");
  const restarted = item.raw("restarted") === undefined ? undefined : item.object("restarted");
  return {
    ...readHaState(item),
    host: item.text("host"),
    desired: item.text("desired"),
    policy: {
      class: policy.text("class"),
      priority: policy.number("priority"),
      order: policy.number("order"),
      maxrestarts: policy.number("maxrestarts"),
      maxhostlosses: policy.number("maxhostlosses"),
      nowatchdog: policy.flag("nowatchdog"),
    },
    restarted: restarted && { at: restarted.number("at"), why: restarted.text("why") },
  };
}

function freezeIn(freeze: Fields): HaFreeze {
  return {
    since: freeze.number("since"),
    until: freeze.number("until"),
    by: freeze.text("by"),
    reason: freeze.text("reason"),
  };
}
