// SPDX-License-Identifier: GPL-2.0-or-later
import { unlessDefect } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { showDomain } from "../../domain_xml/show.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import { Runstate } from "../../model/enums.ts";
import { reachableAddresses, type VmAddresses } from "../../model/guest.ts";
import type { Clock } from "../../std/clock.ts";
import { forEachConcurrently } from "../../std/concurrently.ts";
import { SingleFlight } from "../../std/single_flight.ts";
import { settlesWithin } from "../../std/timeout.ts";
import type { Agents } from "./agents.ts";

/** How long the answer of a guest is used. One without an address may be booting, and is asked sooner. */
const FRESH_MS = 60_000, EMPTY_FRESH_MS = 10_000;
/** How long a list waits for the guests. The next one has what they say later. */
const PATIENCE_MS = 2_000;
const AT_ONCE = 2;

/** Dependencies of {@link GuestAddresses}. */
export interface GuestAddressesOptions {
  readonly monitor: Pick<HostMonitor, "domains">;
  readonly agents: Pick<Agents, "info">;
  readonly clock: Clock;
  readonly log: Logger;
}

/** The addresses of this host's guests. They are only asked while somebody wants to know. */
export class GuestAddresses {
  readonly #o: GuestAddressesOptions;
  readonly #known = new Map<string, { readonly addresses: readonly string[]; readonly until: number }>();
  readonly #round = new SingleFlight(() => this.#askAll());

  constructor(options: GuestAddressesOptions) {
    this.#o = options;
  }

  /** See VmUseCases.addresses. */
  async list(): Promise<readonly VmAddresses[]> {
    await settlesWithin(PATIENCE_MS, this.#round.run());
    const now = this.#o.clock();
    return this.#running().flatMap(({ uuid }) => {
      const { addresses = [], until = 0 } = this.#known.get(uuid) ?? {};
      return addresses.length > 0 && now < until ? [{ uuid, addresses }] : [];
    });
  }

  async #askAll(): Promise<void> {
    const { agents, clock, log } = this.#o;
    const running = this.#running();
    for (const [uuid, { until }] of this.#known) {
      if (clock() >= until || !running.some((domain) => domain.uuid === uuid)) this.#known.delete(uuid);
    }
    const unknown = running.filter(({ uuid }) => !this.#known.has(uuid));
    await forEachConcurrently(AT_ONCE, unknown, async ({ uuid, xml = "" }) => {
      const told = await agents.info(uuid).catch(unlessDefect(log, "cannot ask a guest", { vm: uuid }));
      const macs = showDomain(uuid, xml).def.nets.map(({ mac }) => mac);
      const addresses = reachableAddresses(told?.interfaces ?? [], macs);
      this.#known.set(uuid, {
        addresses,
        until: clock() + (addresses.length > 0 ? FRESH_MS : EMPTY_FRESH_MS),
      });
    });
  }

  #running() {
    return [...this.#o.monitor.domains()].filter(({ runstate }) => runstate === Runstate.running);
  }
}
