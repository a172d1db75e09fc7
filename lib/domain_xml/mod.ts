// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Converts VM definitions to libvirt's domain XML and back (domain-xml.md), and reads what libvirt reports
 * about hosts. Pure: text in, data out.
 */
export { buildDomainXml, machineType } from "./build.ts";
export {
  type Capabilities,
  type GuestCapabilities,
  type HostCapabilities,
  parseCapabilities,
} from "./host/capabilities.ts";
export type { DomainContext, DomainType } from "./context.ts";
export { parseDomainCapabilities } from "./host/domain_capabilities.ts";
export { showDomain } from "./show.ts";
export { parseDomainXml } from "./parse.ts";
export { parsePlatform, type Platform } from "./platform.ts";
export { type DomainSummary, outlinedSummary, parseSummary } from "./summary.ts";
export { parseSysinfo, type Sysinfo } from "./host/sysinfo.ts";
