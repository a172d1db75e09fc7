// SPDX-License-Identifier: GPL-2.0-or-later
import { parseSummary } from "../../../../domain_xml/summary.ts";
import { startRuleOf } from "../../../../model/definition/start_order.ts";
import { VirtxError } from "../../../../model/error.ts";
import { KeyedMutex } from "../../../../std/mutex.ts";
import type { Point } from "../../model/points.ts";
import { heldUntil } from "../../model/trash.ts";
import type { Progress } from "../../schema/api.ts";
import type { Replication } from "../../schema/objects.ts";
import type { Site } from "../common/site.ts";
import type { ArrivingMemory } from "./arriving_memory.ts";
import type { Session } from "./session.ts";
import { type Manifest, ReplicaStore } from "./store.ts";
import { reserveLatest } from "./reservations.ts";
import { unlessDefect } from "../../../../diagnostics/defect.ts";

/** What this host remembers of a replica, for lists, quotas and problems. */
export interface Summary extends Pick<Progress, "points" | "verified" | "order" | "delay"> {
  readonly remote: string;
  size: number;
}

/** A session with what its requests are checked against. */
export interface OpenSession {
  readonly session: Session;
  record: Replication;
  /** When the request that began it arrived, on the monotonic clock. */
  readonly requestedAt: number;
  /** When its sender was last heard of, on the monotonic clock. */
  usedAt: number;
  /** The point that it has ended with. Only a takeover may follow, and the memory for that. */
  point?: string;
  memory?: ArrivingMemory | undefined;
}

/** The replicas that this host keeps: a lock for each, and what is going on with them. */
export class Replicas {
  readonly locks: KeyedMutex = new KeyedMutex();
  /** By VM, as the next two. */
  readonly sessions: Map<string, OpenSession> = new Map();
  readonly summaries: Map<string, Summary> = new Map();
  /** Replicas whose layers the guest of a drill has open. */
  readonly drilled: Set<string> = new Set();
  /** Replicas whose sources have asked about a switchover since their last cycle. */
  readonly announced: Set<string> = new Set();
  readonly #site: Site;

  constructor(site: Site) {
    this.#site = site;
  }

  store(vm: string): ReplicaStore {
    return new ReplicaStore(this.#site, vm);
  }

  /** Runs a task under the replica's lock. virtxd waits for it before it stops. */
  async exclusively<T>(vm: string, what: string, task: () => Promise<T>): Promise<T> {
    const { work } = this.#site;
    work.requireOpen(what);
    return await work.awaited(this.locks.run(vm, task));
  }

  /** From now on, the sender of the replica's session is refused. Needs the lock. */
  async endSession(vm: string): Promise<void> {
    const open = this.sessions.get(vm);
    this.sessions.delete(vm);
    await open?.session[Symbol.asyncDispose]();
    await open?.memory?.[Symbol.asyncDispose]();
  }

  async summarise(record: Replication, manifest: Manifest): Promise<Summary> {
    const { vm, remote } = record;
    const store = this.store(vm);
    const latest = manifest.points.at(-1);
    const xml = latest && await store.definition(latest).catch((error) => {
      if (!(error instanceof VirtxError) || error.kind !== "conflict") throw error;
    });
    if (xml) {
      await reserveLatest(this.#site, record, xml).catch(
        unlessDefect(this.#site.log, "cannot update a reservation", { vm }),
      );
    }
    const { trashDays = 0 } = this.#site.remotes.cached.values().find(({ id }) => id === remote) ?? {};
    const summary = {
      remote,
      size: await store.size(manifest),
      points: manifest.points.map(({ id, taken, isSuspect, heldAt }) => ({
        id,
        taken,
        ...isSuspect && { suspect: true },
        ...heldUntil({ heldAt }, trashDays) > 0 && { held: true },
      })),
      verified: manifest.verified ?? 0,
      ...startFieldsOf(xml ? parseSummary(xml).custom : []),
    };
    this.summaries.set(vm, summary);
    return summary;
  }

  /** Removes a replica's files. Needs the lock. */
  async remove(vm: string): Promise<void> {
    await this.endSession(vm);
    await this.store(vm).remove();
    this.summaries.delete(vm);
    this.announced.delete(vm);
  }

  /** @throws VirtxError vm_busy */
  requireNoDrill(vm: string): void {
    if (this.drilled.has(vm)) throw new VirtxError("vm_busy", "it is being tested", { retryAfterS: 30 });
  }
}

/** A VM's start order and delay as the list of replicas has them. */
export function startFieldsOf(custom: Parameters<typeof startRuleOf>[0]): Pick<Progress, "order" | "delay"> {
  const { order, delayMs } = startRuleOf(custom);
  return { ...order < Infinity && { order }, delay: delayMs / 1_000 };
}

/** @param id by default the latest @throws VirtxError conflict */
export function pointOf({ points }: Manifest, id: string | undefined): Point {
  const point = id === undefined ? points.at(-1) : points.find((one) => one.id === id);
  if (point) return point;
  throw new VirtxError("conflict", id ? `it has no point ${id}` : "its first copy is not complete");
}
