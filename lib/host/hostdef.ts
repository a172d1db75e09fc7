// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostCapabilities, Sysinfo } from "../domain_xml/mod.ts";
import type { NodeInfo } from "../libvirt/bindings/node.ts";
import type { Hostdef } from "../model/cluster/host.ts";
import type { HostCapacity } from "./figures.ts";

/** The sources of a host's description. */
export interface HostFacts {
  /** virConnectGetHostname. */
  readonly hostname: string;
  readonly capabilities: HostCapabilities;
  readonly node: NodeInfo;
  /** Undefined if the driver has no virConnectGetSysinfo, or the host no SMBIOS. */
  readonly sysinfo: Sysinfo | undefined;
  /** os-release(5). */
  readonly os: { readonly osid: string; readonly osv: string };
}

/** Describes the host as in protocol.md §1. */
export function hostdefOf({ hostname, capabilities, node, sysinfo, os }: HostFacts): Hostdef {
  const { nodes, sockets, cores, threads } = node;
  return {
    name: hostname,
    cpuarch: { arch: capabilities.arch, vendor: capabilities.vendor },
    cpudef: { model: capabilities.model, nodes, sockets, cores, threads },
    tscfreq: capabilities.tscFrequencyHz,
    sysinfo: { version: sysinfo?.biosVersion ?? "", date: sysinfo?.biosDate ?? "" },
    ...os,
  };
}

/**
 * The CPU capacity of the host.
 * @param maxMhz of its frequency scaling, if it has any; preferred to libvirt's estimate
 */
export function capacityOf(node: NodeInfo, maxMhz: number | undefined, loadFactor: number): HostCapacity {
  return { cpus: node.nodes * node.sockets * node.cores * node.threads, mhz: maxMhz ?? node.mhz, loadFactor };
}
