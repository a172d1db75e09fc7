// SPDX-License-Identifier: GPL-2.0-or-later
import type { Logger } from "../../diagnostics/log.ts";
import { showDomain } from "../../domain_xml/show.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import { Runstate } from "../../model/enums.ts";
import { reachableAddresses, type VmAddresses } from "../../model/guest.ts";
import type { Clock } from "../../std/clock.ts";
import { settlesWithin } from "../../std/timeout.ts";
import type { Agents } from "./agents.ts";
import { GuestSurvey } from "./survey.ts";

/** How long the answer of a guest is used. One without an address may be booting, and is asked sooner. */
const FRESH_MS = 60_000, EMPTY_FRESH_MS = 10_000;
/** How long a list waits for the guests. The next one has what they say later. */
const PATIENCE_MS = 2_000;

/** Dependencies of {@link GuestAddresses}. */
export interface GuestAddressesOptions {
  readonly monitor: Pick<HostMonitor, "domain" | "domains">;
  readonly agents: Pick<Agents, "info" | "isSlow">;
  readonly clock: Clock;
  readonly log: Logger;
}

/** The addresses of this host's guests. They are only asked while somebody wants to know. */
export class GuestAddresses {
  readonly #o: GuestAddressesOptions;
  readonly #survey: GuestSurvey<readonly string[]>;

  constructor(options: GuestAddressesOptions) {
    const { agents, clock, log } = this.#o = options;
    this.#survey = new GuestSurvey({
      ask: (vm) => this.#ask(vm),
      freshMs: (addresses) => addresses.length > 0 ? FRESH_MS : EMPTY_FRESH_MS,
      graceMs: 0,
      retryMs: EMPTY_FRESH_MS,
      isSlow: (vm) => agents.isSlow(vm),
      clock,
      log,
    });
  }

  /** See VmUseCases.addresses. */
  async list(): Promise<readonly VmAddresses[]> {
    await settlesWithin(PATIENCE_MS, this.#survey.refresh(this.#running()));
    return this.#running().flatMap((uuid) => {
      const addresses = this.#survey.answerOf(uuid) ?? [];
      return addresses.length > 0 ? [{ uuid, addresses }] : [];
    });
  }

  async #ask(uuid: string): Promise<readonly string[]> {
    const { interfaces } = await this.#o.agents.info(uuid);
    const xml = this.#o.monitor.domain(uuid)?.xml;
    const nets = xml === undefined ? [] : showDomain(uuid, xml).def.nets;
    return reachableAddresses(interfaces, nets.map(({ mac }) => mac));
  }

  #running(): readonly string[] {
    return [...this.#o.monitor.domains()].filter(({ runstate }) => runstate === Runstate.running)
      .map(({ uuid }) => uuid);
  }
}
