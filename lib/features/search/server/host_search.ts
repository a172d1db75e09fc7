// SPDX-License-Identifier: GPL-2.0-or-later
/** Searches the definitions of this host's VMs. They are in memory, and each is parsed only once. */
import { showDomain } from "../../../domain_xml/show.ts";
import type { HostMonitor, LocalDomain } from "../../../host/monitor.ts";
import type { SearchResult } from "../../../model/api.gen.ts";
import type { VmAddresses } from "../../../model/guest.ts";
import { networkOf } from "../../../model/network.ts";
import { allDisks } from "../../../model/vm.ts";
import { delay } from "../../../std/delay.ts";
import { match, type SearchText, vmTexts } from "../model/matching.ts";
import type { SearchWord } from "../model/words.ts";

/** How many definitions are parsed before other requests get their turn. */
const PARSED_AT_ONCE = 20;

export class HostSearch {
  readonly #monitor: Pick<HostMonitor, "domains">;
  /** A VM gets a new summary with each new definition. */
  readonly #texts = new WeakMap<LocalDomain["summary"], readonly SearchText[]>();

  constructor(monitor: Pick<HostMonitor, "domains">) {
    this.#monitor = monitor;
  }

  /** @param guests the addresses that the running guests have */
  async find(words: readonly SearchWord[], guests: readonly VmAddresses[]): Promise<readonly SearchResult[]> {
    const addresses = new Map(guests.map(({ uuid, addresses }) => [uuid, addresses]));
    const found: SearchResult[] = [];
    let parsed = 0;
    for (const { uuid, xml, summary } of [...this.#monitor.domains()]) {
      if (!this.#texts.has(summary) && ++parsed % PARSED_AT_ONCE === 0) await delay(0);
      const texts = [
        ...vmTexts({ uuid, custom: summary.custom }),
        ...xml === undefined
          ? []
          : this.#texts.getOrInsertComputed(summary, () => definitionTexts(uuid, xml)),
        ...addresses.get(uuid)?.map((address): SearchText => ["address", address]) ?? [],
      ];
      const result = match({ kind: "vm", name: summary.name, uuid, texts }, words);
      if (result) found.push(result);
    }
    return found;
  }
}

function definitionTexts(uuid: string, xml: string): readonly SearchText[] {
  const { def } = showDomain(uuid, xml);
  const { nets, description, cloud_init } = def;
  const addresses = [
    ...nets.flatMap(({ ip, extra_ips = [] }) => [ip, ...extra_ips]),
    cloud_init?.address,
    ...cloud_init?.extra_addresses ?? [],
  ];
  return [
    ...addresses.flatMap((address): SearchText[] =>
      address ? [["address", address.replace(/\/\d+$/, "")]] : []
    ),
    ...nets.flatMap((net): SearchText[] => [["network", networkOf(net) ?? net.name], ["id", net.mac]]),
    ...allDisks(def).map(({ path }): SearchText => ["id", path]),
    ...description ? [["note", description] as const] : [],
  ];
}
