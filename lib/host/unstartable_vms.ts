// SPDX-License-Identifier: GPL-2.0-or-later
import type { Health } from "../diagnostics/health.ts";
import { hardwareNeedsInXml } from "../domain_xml/checks/hardware_needs.ts";
import type { DomainSummary } from "../domain_xml/summary.ts";
import type { HostOffers } from "../libvirt/host_offers.ts";
import { type HardwareLack, hardwareLacks, type HardwareNeeds } from "../model/definition/host_offer.ts";
import { joined, mention, msg, safe } from "../model/message.ts";
import type { HostMonitor } from "./monitor.ts";

/**
 * Keeps a problem for each VM whose hardware this host no longer offers, as after an upgrade of QEMU. Its
 * guest may still run, so nobody would notice before its next start.
 */
export class UnstartableVms {
  readonly #reported = new Set<string>();
  /** A summary stays the same object until its definition changes. */
  readonly #needs = new WeakMap<DomainSummary, HardwareNeeds>();

  constructor(
    private readonly offers: Pick<HostOffers, "current">,
    private readonly monitor: Pick<HostMonitor, "domains">,
    private readonly health: Health,
  ) {}

  /** @throws VirtxError if libvirt is unreachable */
  async report(): Promise<void> {
    const domains = [...this.monitor.domains()];
    const offer = domains.length > 0 ? await this.offers.current() : undefined;
    const recovered = new Set(this.#reported);
    for (const { uuid, xml, summary, arriving } of domains) {
      if (xml === undefined || arriving) continue;
      const needs = this.#needs.getOrInsertComputed(summary, () => hardwareNeedsInXml(xml));
      const lacks = hardwareLacks(needs, offer);
      if (lacks.length === 0) continue;
      recovered.delete(uuid);
      this.#report(uuid, summary.name, lacks);
    }
    for (const uuid of recovered) {
      this.#reported.delete(uuid);
      this.health.clear(`unstartable ${uuid}`);
    }
  }

  #report(uuid: string, name: string, lacks: readonly HardwareLack[]): void {
    const all = safe(lacks.map(({ what }) => what).join(" or "));
    const remedies = new Map(lacks.map(({ remedy }) => [remedy.text, remedy]));
    this.#reported.add(uuid);
    this.health.report(`unstartable ${uuid}`, {
      code: "vm_unstartable",
      subject: `vm:${uuid}`,
      reason: msg`VM "${mention.vm(name, uuid)}" would not start, because its host does not have ${all}`,
      remedy: msg`Install what is missing, or change its hardware before its next start: ${
        joined([...remedies.values()], "; ")
      }`,
    });
  }
}
