// SPDX-License-Identifier: GPL-2.0-or-later
import { unlessDefect } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { pendingChanges } from "../../domain_xml/live/plan.ts";
import type { DomainSummary } from "../../domain_xml/mod.ts";
import type { LocalDomain } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { Runstate } from "../../model/enums.ts";
import type { PendingChange } from "../../model/live_edit.ts";
import { settlesWithin } from "../../std/timeout.ts";

/** How long an answer waits for libvirt, and how long a comparison is used: virsh may change a guest. */
const WAIT_MS = 500, FRESH_MS = 2_000;

/** Dependencies of {@link PendingChanges}. */
export interface PendingChangesOptions {
  readonly hypervisor: Pick<Hypervisor, "liveXml">;
  readonly log: Logger;
}

interface Comparison {
  readonly result: Promise<readonly PendingChange[] | void>;
  /** That of the domain, which changes with each start. */
  readonly ts: number;
  /** On the monotonic clock. Infinite while libvirt has not answered, so that it is not asked again. */
  freshUntil: number;
}

/** Compares guests with their definitions. Nothing is stored, so the answer is true after any crash. */
export class PendingChanges {
  readonly #o: PendingChangesOptions;
  /** A summary stays the same object until its definition changes. */
  readonly #known = new WeakMap<DomainSummary, Comparison>();

  constructor(options: PendingChangesOptions) {
    this.#o = options;
  }

  /** Undefined if the VM has no guest, or if libvirt does not tell soon. */
  async of(
    { uuid, xml, flaw, runstate, summary, ts }: LocalDomain,
  ): Promise<readonly PendingChange[] | undefined> {
    const hasGuest = runstate === Runstate.running || runstate === Runstate.paused;
    if (!hasGuest || xml === undefined || flaw !== undefined) return undefined;
    let known = this.#known.get(summary);
    if (known?.ts !== ts || known.freshUntil < performance.now()) {
      known = this.#compare(uuid, xml, ts);
      this.#known.set(summary, known);
    }
    return await settlesWithin(WAIT_MS, known.result) ? await known.result ?? undefined : undefined;
  }

  /** Call it after changing a guest. */
  forget(domain: LocalDomain | undefined): void {
    if (domain !== undefined) this.#known.delete(domain.summary);
  }

  #compare(uuid: string, xml: string, ts: number): Comparison {
    const result = this.#o.hypervisor.liveXml(uuid).then((live) => pendingChanges(live, xml))
      .catch(unlessDefect(this.#o.log, "cannot compare a guest with its definition", { vm: uuid }))
      .finally(() => comparison.freshUntil = performance.now() + FRESH_MS);
    const comparison: Comparison = { result, ts, freshUntil: Infinity };
    return comparison;
  }
}
