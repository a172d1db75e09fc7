// SPDX-License-Identifier: GPL-2.0-or-later
/** Reads from libvirt whether VMs are isolated, and reports those that are as problems. */
import type { Health } from "../../../diagnostics/health.ts";
import { macIn } from "../../../domain_xml/devices/mac_addresses.ts";
import { hasLink, isConnected, isolationIn, nicsOf } from "../../../domain_xml/isolation.ts";
import { child, children, type XmlElement } from "../../../domain_xml/xml/element.ts";
import { readXml } from "../../../domain_xml/xml/read.ts";
import { isActive } from "../../../host/local_domains.ts";
import type { HostMonitor } from "../../../host/monitor.ts";
import type { Hypervisor } from "../../../libvirt/hypervisor.ts";
import type { VmIsolation } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import { unknownVm } from "../../../model/error_texts.ts";
import { mention, msg, safe } from "../../../model/message.ts";

interface Options {
  readonly hypervisor: Pick<Hypervisor, "definition" | "liveXml">;
  readonly monitor: Pick<HostMonitor, "domain" | "domains">;
  readonly health: Health;
}

/** @param live the XML of its guest, if it has one */
export function isolationStatus(definition: string, live: string | undefined): VmIsolation {
  const isolation = isolationIn(definition);
  if (isolation === undefined) return { state: "connected", leaks: [], passthrough: 0 };
  const gaps = gapsIn(definition, live, isConnected);
  return { state: gaps.leaks.length > 0 ? "leaking" : "isolated", since: isolation.since, ...gaps };
}

type Gaps = Pick<VmIsolation, "leaks" | "passthrough">;

function gapsIn(definition: string, live: string | undefined, leaks: (nic: XmlElement) => boolean): Gaps {
  const domains = [definition, live ?? []].flat().map((xml) => readXml(xml, "domain", "kept"));
  const texts = domains.flatMap(nicsOf).filter(leaks).map((nic) =>
    `NIC ${macIn(nic)} is ${hasLink(nic) ? "connected" : "passed through, and has no link to set down"}`
  );
  return {
    leaks: [...new Set(texts)],
    passthrough: Math.max(...domains.map((domain) => children(child(domain, "devices"), "hostdev").length)),
  };
}

/** The isolation of this host's VMs. */
export class IsolationStatuses {
  readonly #o: Options;
  readonly #reported = new Set<string>();

  constructor(options: Options) {
    this.#o = options;
  }

  /** What an isolation would leave connected. @throws as {@link read} */
  async foresee(vm: string): Promise<Gaps> {
    const { hypervisor } = this.#o;
    return gapsIn(await hypervisor.definition(vm), await hypervisor.liveXml(vm), (nic) => !hasLink(nic));
  }

  /** Asks libvirt, and brings the VM's problem up to date. @throws VirtxError no_such_vm, or libvirt's */
  async read(vm: string): Promise<VmIsolation> {
    const { hypervisor, monitor, health } = this.#o;
    const domain = monitor.domain(vm);
    if (domain === undefined) throw unknownVm(vm, "get the isolation of");
    const definition = await hypervisor.definition(vm);
    const hasGuest = isActive(domain) && isolationIn(definition) !== undefined;
    const status = isolationStatus(definition, hasGuest ? await hypervisor.liveXml(vm) : undefined);
    if (status.state === "connected") {
      this.#clear(vm);
      return status;
    }
    const name = mention.vm(domain.summary.name, vm);
    this.#reported.add(vm);
    health.report(`isolation of ${vm}`, {
      subject: `vm:${vm}`,
      ...status.state === "leaking"
        ? {
          code: "vm_isolation_broken",
          reason: msg`VM "${name}" should be isolated, but ${safe(status.leaks.join(", and "))}`,
        }
        : { code: "vm_isolated", reason: msg`VM "${name}" is disconnected from all networks` },
    });
    return status;
  }

  /** Only the isolated VMs cost a call to libvirt. One that does not answer keeps its last report. */
  async reportAll(): Promise<void> {
    const isolated = [...this.#o.monitor.domains()].filter(({ xml = "" }) => isolationIn(xml))
      .map(({ uuid }) => uuid);
    for (const vm of this.#reported.difference(new Set(isolated))) this.#clear(vm);
    for (const vm of isolated) {
      await this.read(vm).catch((error) => error instanceof VirtxError || Promise.reject(error));
    }
  }

  #clear(vm: string): void {
    this.#reported.delete(vm);
    this.#o.health.clear(`isolation of ${vm}`);
  }
}
