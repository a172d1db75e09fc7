// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../../../../diagnostics/defect.ts";
import type { Fault } from "../../../../diagnostics/health.ts";
import { errorDetail } from "../../../../model/error.ts";
import { vmsOfJob } from "../../../../scheduler/jobs/coverage.ts";
import { setbackOf } from "../../../../scheduler/jobs/retries.ts";
import { isLate } from "../../../../scheduler/jobs/timing.ts";
import { inBackground } from "../../../../std/background.ts";
import { byName } from "../../../../std/by_name.ts";
import type { Remote, Selection } from "../../schema/objects.ts";
import type { Site } from "../common/site.ts";
import type { Remotes } from "../remotes/remotes.ts";
import { enrol } from "./enrolment.ts";
import type { Senders } from "./senders.ts";
import { mention, type Message, msg } from "../../../../model/message.ts";
import { operandFor } from "../../../../model/operand.ts";
import { selectorText } from "../../../../cli/changes/stored_selector.ts";

const RETRY_MS = 30_000;

/** A VM of this host that a selector matches. */
interface Match {
  readonly name: string;
  readonly remote: string;
  readonly settings: Selection["settings"];
  readonly coverage: Pick<Selection, "selector" | "exclude">;
}

/** Begins the replication of this host's VMs once they match the selector of a remote. */
export class Selections {
  readonly #site: Site;
  readonly #remotes: Remotes;
  readonly #senders: Senders;
  /** By VM. The time is on the monotonic clock. */
  readonly #failures = new Map<string, { readonly at: number; readonly fault: Fault }>();
  /** By VM, when other work first stood in the way of its enrolment. */
  readonly #busySince = new Map<string, number>();
  #isEnrolling = false;

  constructor(site: Site, remotes: Remotes, senders: Senders) {
    this.#site = site;
    this.#remotes = remotes;
    this.#senders = senders;
  }

  /** Why matching VMs are not replicated, by VM. */
  get faults(): ReadonlyMap<string, Fault> {
    return new Map(this.#failures.entries().map(([vm, { fault }]) => [vm, fault]));
  }

  /** Goes on in the background. virtxd waits for that before it stops. */
  enrolNew(): void {
    const { remotes, replications, work } = this.#site;
    const matches = this.#matches(remotes.cached.values());
    const replicated = matches.size > 0 ? replications.cached : undefined;
    const isMissing = (vm: string): boolean => matches.has(vm) && !replicated?.has(vm);
    for (const vm of this.#failures.keys()) if (!isMissing(vm)) this.#failures.delete(vm);
    for (const vm of this.#busySince.keys()) if (!isMissing(vm)) this.#busySince.delete(vm);
    const due = [...matches].filter(([vm]) =>
      isMissing(vm) && performance.now() - (this.#failures.get(vm)?.at ?? -Infinity) >= RETRY_MS
    );
    if (due.length === 0 || this.#isEnrolling) return;
    this.#isEnrolling = true;
    inBackground(work.awaited(this.#enrolAll(due).finally(() => this.#isEnrolling = false)));
  }

  /** By VM. Of several selectors, the earliest of the first remote by name wins. */
  #matches(remotes: Iterable<Remote>): ReadonlyMap<string, Match> {
    const { inventory, hostUuid } = this.#site;
    const matches = new Map<string, Match>();
    for (const { name: remote, selections = [] } of [...remotes].sort(byName)) {
      for (const { settings, ...coverage } of selections) {
        for (const { uuid, name } of vmsOfJob(inventory, { ...coverage, enabled: true }, hostUuid)) {
          if (!matches.has(uuid)) matches.set(uuid, { name, remote, settings, coverage });
        }
      }
    }
    return matches;
  }

  /** The command replaces the selector's exclusions, so it repeats those that there are. */
  #exclusion(vm: string, { remote, coverage: { selector, exclude } }: Match): Message {
    const operands = [...exclude, vm].map((uuid) =>
      operandFor(this.#site.inventory.vm(uuid)?.name ?? uuid, uuid)
    );
    const words = operands.flatMap((operand) => ["--exclude", operand]);
    return msg`[virtx vm replicate -l ${selectorText(selector)} --to ${mention.value(remote)} ${words}]`;
  }

  async #enrolAll(due: readonly (readonly [string, Match])[]): Promise<void> {
    const { work, log } = this.#site;
    for (const [vm, match] of due) {
      const { name, remote } = match;
      if (work.isClosing) return;
      try {
        await this.#enrol(vm, remote);
      } catch (error) {
        if (setbackOf(error) === "busy" && !this.#hasWaitedTooLong(vm)) continue;
        const reason = msg`"${mention.vm(name, vm)}" matches a selector of remote "${remote}", but: ${
          errorDetail(error)
        }`;
        if (reason.text !== this.#failures.get(vm)?.fault.reason.toString()) {
          logFailure(log, "warn", "cannot replicate a VM that a selector matches", error, { vm });
        }
        const remedy = msg`Fix the cause, or leave the VM out with ${this.#exclusion(vm, match)}`;
        const fault = { code: "replica_missing", subject: `vm:${vm}`, reason, remedy } as const;
        this.#failures.set(vm, { at: performance.now(), fault });
      }
    }
  }

  /** A collision is no failure, but a VM that it keeps without a replica for long is a problem. */
  #hasWaitedTooLong(vm: string): boolean {
    const now = performance.now();
    const since = this.#busySince.get(vm) ?? now;
    this.#busySince.set(vm, since);
    // Enrolment is due at every pass, so the next one has always come.
    return isLate(now - since, () => true);
  }

  /** The cache may be behind. The record is read first: it is only removed after the VM was excluded. */
  async #enrol(vm: string, remote: string): Promise<void> {
    const site = this.#site;
    const { spec: record, flaw } = await site.replications.find(vm);
    if (record !== undefined || flaw !== undefined) return;
    const current = await site.remotes.of(remote);
    const match = current && this.#matches([current]).get(vm);
    if (match === undefined) return;
    await enrol(
      site,
      this.#remotes,
      this.#senders,
      vm,
      { ...match.settings, remote },
      { keepsSettings: true },
    );
    site.log.info("a VM that a selector matches is replicated", { vm, name: match.name, remote });
  }
}
