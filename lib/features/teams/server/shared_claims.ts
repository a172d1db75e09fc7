// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Lets a team's quota hold across hosts.
 *
 * A host reads the team's claims, checks its request against them, and adds its own claim by compare-and-set.
 * If another host has added one meanwhile, it checks again. A claim outlives its request, since the change
 * may go on in the background, and the other hosts hear of a changed VM a little later. So whoever checks
 * next asks the claim's operation whether it still counts.
 */
import type { Admission, Admitted, Claim, ClaimingExchange } from "../../../api/pipeline/quota_claims.ts";
import type { RouteContext } from "../../../api/route_context.ts";
import { logFailure } from "../../../diagnostics/defect.ts";
import { HEADERS } from "../../../http/headers.ts";
import type { TrackedOperation } from "../../../model/api.gen.ts";
import { isNotFound, VirtxError } from "../../../model/error.ts";
import { msg } from "../../../model/message.ts";
import { vcpus } from "../../../model/vm.ts";
import type { ClusterObjects } from "../../../registry/cluster_objects.ts";
import { delay } from "../../../std/delay.ts";
import { KeyedMutex } from "../../../std/mutex.ts";
import { regularly } from "../../../std/regularly.ts";
import { settlesWithin } from "../../../std/timeout.ts";
import type { ClaimList, StoredClaim } from "../schema/claims.ts";

/** The claim of a host that has died lapses after this time. */
const LAPSE_MS = 60_000;
const RENEW_MS = 15_000;
/** How long an answer waits for its claim to be updated. */
const SETTLE_MS = 2_000;
const ATTEMPTS = 40;
/** The longest random pause after two hosts have collided. */
const RETRY_MS = 100;

export interface SharedClaimsOptions
  extends Pick<RouteContext, "operationOf" | "definitionOf" | "clock" | "log"> {
  readonly lists: Pick<ClusterObjects<ClaimList | undefined>, "of" | "change">;
  readonly inventory: Pick<RouteContext["inventory"], "vm" | "vms">;
  readonly endpoints: Pick<RouteContext["endpoints"], "onStorage">;
}

export class SharedClaims {
  readonly #o: SharedClaimsOptions;
  readonly #turns = new KeyedMutex();
  /** The claims that no longer count on this host, each with the time from which that holds for all hosts. */
  readonly #closed = new Map<string, number>();

  constructor(options: SharedClaimsOptions) {
    this.#o = options;
  }

  /** @param team its ID @throws what `admit` throws; VirtxError unavailable, storage */
  async answer(team: string, exchange: ClaimingExchange, admit: Admission): Promise<Response> {
    const id = exchange.readsOnly ? undefined : crypto.randomUUID();
    const { claim, answer } = await this.#turns.run(team, () => this.#admit(team, id, admit));
    if (id === undefined) return await answer();
    let response: Response | undefined;
    try {
      using _renewal = regularly(RENEW_MS, () => this.#update(team, id, { operation: exchange.tracked }));
      return response = await answer();
    } finally {
      const operation = response?.headers.get(HEADERS.operation) ?? exchange.tracked;
      const isDone = response?.ok === true && response.status !== 202;
      // Other hosts measure files and snapshots themselves, but have to hear of VMs.
      const mayCount = operation !== undefined && (!isDone || claim.kind === "vm");
      await settlesWithin(SETTLE_MS, this.#update(team, id, mayCount ? { operation } : undefined));
    }
  }

  /** @param id of the new claim. A dry run has none */
  async #admit(team: string, id: string | undefined, admit: Admission): Promise<Admitted> {
    const { lists, endpoints, clock } = this.#o;
    const what = msg`check your team's quota`;
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      const { added = 0, claims = [] } = await endpoints.onStorage(what, () => lists.of(team)) ?? {};
      const admitted = await admit((await this.#open(claims)).map(({ claim }) => claim));
      if (id === undefined) return admitted;
      let isAdded = false;
      await endpoints.onStorage(what, () =>
        lists.change(team, (list) => {
          // A write that seemed lost may have succeeded.
          isAdded = list?.claims.some((other) => other.id === id) ?? false;
          if (isAdded || (list?.added ?? 0) !== added) return list;
          isAdded = true;
          const now = clock();
          const kept = list?.claims.filter((other) => now < (this.#closed.get(other.id) ?? Infinity)) ?? [];
          const claim = { id, until: now + LAPSE_MS, claim: admitted.claim };
          return { name: team, added: added + 1, claims: [...kept, claim] };
        }));
      if (isAdded) return admitted;
      await delay(RETRY_MS * Math.random());
    }
    throw new VirtxError("unavailable", msg`Too many of your team's changes began at once; try again`, {
      retryAfterS: 1,
    });
  }

  /** Renews a claim, or without `renewal` removes it. If that fails, the claim lapses. */
  async #update(
    team: string,
    id: string,
    renewal: Pick<StoredClaim, "operation"> | undefined,
  ): Promise<void> {
    const { lists, clock, log } = this.#o;
    const edit = (claim: StoredClaim): readonly StoredClaim[] => {
      if (claim.id !== id) return [claim];
      return renewal ? [{ ...claim, ...renewal, until: clock() + LAPSE_MS }] : [];
    };
    await lists.change(team, (list) => list && { ...list, claims: list.claims.flatMap(edit) })
      .catch((error) => logFailure(log, "warn", "cannot update the claim on a team's quota", error));
  }

  /** Those of the claims that still count on this host. */
  async #open(claims: readonly StoredClaim[]): Promise<readonly StoredClaim[]> {
    const now = this.#o.clock();
    for (const [id, overAt] of this.#closed) if (now > overAt + LAPSE_MS) this.#closed.delete(id);
    await Promise.all(
      claims.filter(({ id }) => !this.#closed.has(id)).map(async (claim) => {
        const overAt = await this.#overAt(claim);
        if (overAt !== undefined) this.#closed.set(claim.id, overAt);
      }),
    );
    return claims.filter(({ id }) => !this.#closed.has(id));
  }

  /** Undefined while a claim counts here. Otherwise the time from which it counts nowhere. */
  async #overAt({ until, operation: id, claim }: StoredClaim): Promise<number | undefined> {
    const { operationOf, clock } = this.#o;
    const operation = id === undefined ? undefined : await operationOf(id);
    if (operation?.state === undefined) return clock() < until ? undefined : until;
    if (operation.state === "running") return undefined;
    const ended = operation.ended ?? until;
    if (claim.kind !== "vm") return ended;
    const knownAt = ended + LAPSE_MS;
    return clock() >= knownAt || await this.#isListed(claim, operation) ? knownAt : undefined;
  }

  /** Whether this host's inventory shows what an operation has made of a VM. */
  async #isListed(
    { uuid: claimed, isNew, name }: Extract<Claim, { readonly kind: "vm" }>,
    { vm = "", host = "", state }: Partial<TrackedOperation>,
  ): Promise<boolean> {
    const { inventory, definitionOf } = this.#o;
    // A repeated request has the VM of the first one.
    const uuid = isNew ? vm : claimed;
    if (uuid === "") return state !== "completed" || [...inventory.vms()].some((one) => one.name === name);
    try {
      const def = await definitionOf({ uuid, host: inventory.vm(uuid)?.host ?? host });
      const entry = inventory.vm(uuid);
      return entry?.name === def.name && entry.vcpus === vcpus(def.cpudef) &&
        entry.memory === def.memory.total;
    } catch (error) {
      if (!(error instanceof VirtxError)) throw error;
      return isNotFound(error);
    }
  }
}
