// SPDX-License-Identifier: GPL-2.0-or-later
import type { Health } from "../diagnostics/health.ts";
import type { Logger } from "../diagnostics/log.ts";
import { ignoring, VirtxError } from "../model/error.ts";
import { settlesWithin } from "../std/timeout.ts";
import type { Connection } from "./bindings/connection.ts";
import { withDomain } from "./bindings/domain.ts";
import type { DomainCalls } from "./calls/domain_calls.ts";
import type { ForcedEnds } from "./forced_ends.ts";
import type { Link } from "./calls/link.ts";
import type { Scheduler } from "./calls/scheduler.ts";
import { allDomainStats, type DomainStats, figureless } from "./bindings/stats.ts";

/** After this share of `patienceMs`, {@link Figures.read} falls back to the figures that need no QEMU. */
const FIGURES_SHARE = 1 / 2;

/** Options of {@link Figures}. */
export interface FiguresOptions {
  readonly scheduler: Scheduler;
  readonly link: Link;
  /** Is told which domains do not respond. */
  readonly calls: DomainCalls;
  readonly ends: ForcedEnds;
  readonly mayReadDisks: (uuid: string) => boolean;
  /** After this time, an unanswered call counts as stuck. */
  readonly patienceMs: number;
  readonly log: Logger;
  readonly health: Health | undefined;
}

/**
 * Reads the figures of all domains. This happens all the time, so it also shows whether libvirt answers at
 * all, and which domains have a QEMU that does not respond.
 */
export class Figures {
  readonly #o: FiguresOptions;
  /** The number of requests that libvirt has not answered yet. */
  #underWay = 0;
  #stops = 0;

  constructor(options: FiguresOptions) {
    this.#o = options;
  }

  /**
   * Returns the figures of all domains. If a QEMU hangs and libvirt does not answer in time, only those that
   * need no QEMU are returned.
   */
  async read(activeOnly: boolean): Promise<DomainStats[]> {
    const { scheduler, patienceMs } = this.#o;
    if (this.#underWay < scheduler.samples) {
      const sample = this.#request("samples", (connection) => this.#sample(connection, activeOnly));
      if (await settlesWithin(patienceMs * FIGURES_SHARE, sample)) return await sample;
      sample.catch(() => {}); // the link or the next sample reports it
    }
    return await this.#request(
      "queries",
      (connection) => this.#take(connection, { quiet: true, activeOnly }),
    );
  }

  /**
   * Call this when libvirt reports that a domain has stopped. It locks a hung domain for the 10 s of its
   * power-off, so a query can time out behind several of them although libvirt is making progress.
   */
  noteStop(): void {
    this.#stops++;
  }

  async #request(
    lane: "samples" | "queries",
    task: (connection: Connection) => Promise<DomainStats[]>,
  ): Promise<DomainStats[]> {
    const { scheduler, health, log } = this.#o;
    const stops = this.#stops;
    try {
      const result = await scheduler.use(lane, "get the domains' metrics", task);
      if (health?.clear("libvirt")) log.info("libvirt answers again");
      return result;
    } catch (error) {
      const silent = error instanceof VirtxError && error.kind === "timeout" && lane === "queries" &&
        this.#stops === stops;
      const reason = "libvirt does not answer requests for the state of its domains";
      if (silent && health?.report("libvirt", { code: "libvirt_unavailable", reason, blocking: true })) {
        log.error(reason);
      }
      throw error;
    }
  }

  async #sample(connection: Connection, activeOnly: boolean): Promise<DomainStats[]> {
    this.#underWay++;
    try {
      return await this.#take(connection, { activeOnly, mayReadDisks: this.#o.mayReadDisks });
    } finally {
      this.#underWay--;
    }
  }

  async #take(connection: Connection, options: Parameters<typeof allDomainStats>[1]): Promise<DomainStats[]> {
    const told = await allDomainStats(connection, options);
    const all = told.map((stats) => this.#o.ends.correct(stats.uuid, stats));
    await this.#lookForSilence(connection, all);
    return all;
  }

  /**
   * Finds the domains whose QEMU does not respond to any client. Only those without figures are asked,
   * because their QEMU is at least busy.
   */
  async #lookForSilence(connection: Connection, all: readonly DomainStats[]): Promise<void> {
    const { link, calls } = this.#o;
    if (link.peer.driver !== "QEMU") return; // the test driver never provides those figures
    const silences = new Map<string, number>();
    for (const uuid of figureless(all)) {
      const ms = await withDomain(connection, uuid, (domain) => domain.silence())
        .catch(ignoring("refused", "not_found"));
      if (ms !== undefined) silences.set(uuid, ms);
    }
    calls.suspect(silences);
  }
}
