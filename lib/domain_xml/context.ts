// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostOffer } from "../model/definition/host_offer.ts";
import type { DomainCapabilities } from "./host/domain_capabilities.ts";

/** The hypervisor of a domain: hardware virtualisation, QEMU's emulation (TCG), or libvirt's test driver. */
export type DomainType = "kvm" | "qemu" | "test";

/** What is supported on the host that a definition is written for. */
export interface DomainContext {
  /** libvirt's name for it: x86_64, aarch64. The test driver has i686. */
  readonly arch: string;
  readonly domainType: DomainType;
  /** virConnectGetLibVersion: major × 1,000,000 + minor × 1,000 + release. */
  readonly libvirtVersion: number;
  /**
   * For the machine type that {@link machineType} returns for the firmware. Undefined if the driver does not
   * report them.
   */
  readonly capabilities: DomainCapabilities | undefined;
  /** The machine types of this host, and those that all hosts have. */
  readonly machines?: ReadonlySet<string> | undefined;
  readonly clusterMachines?: ReadonlySet<string> | undefined;
  /** What this host offers now. Undefined if that is unknown. */
  readonly offer?: HostOffer | undefined;
  /** The fast AIO modes that all hosts have. */
  readonly aioModes?: ReadonlySet<string> | undefined;
  /** Whether a bridge is one of Linux or of Open vSwitch. Undefined if that is not known. */
  readonly bridgeKind?: (name: string) => "linux" | "switch" | undefined;
  /**
   * Random, for the IDs of new devices. Without it, a VM that has returned to an earlier definition would
   * repeat IDs that its later backups have.
   */
  readonly seed?: string | undefined;
}
