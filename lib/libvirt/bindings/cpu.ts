// SPDX-License-Identifier: GPL-2.0-or-later
import { hasFeature } from "../../model/engine_features.ts";
import { VirtxError } from "../../model/error.ts";
import type { Connection } from "./connection.ts";
import { CompareCpuFlag, CpuCompareResult, ErrorCode } from "./constants.ts";
import { cString, cStrings, optionalCString, takeString } from "./memory.ts";
import { capabilities, type GuestKind, hypervisorVersion } from "./node.ts";

/**
 * The comparison of a host's processor, as guests see it, with another: equal, with additional features, or
 * not sufficient.
 */
export type CpuComparison =
  | { readonly verdict: "identical" | "superset" }
  /** libvirt's reason, which lists the missing features. */
  | { readonly verdict: "incompatible"; readonly reason: string };

/** QEMU gives it to EPYC models, but never lists it for the host. So the physical CPU decides. */
const TOPOEXT = /<feature (?:policy=.require. )?name=.topoext.\s*\/>/;
/** QEMU 10 derives these from a guest's topology on any host, and reports them like other features. */
const OF_TOPOLOGY = /<feature (?:policy=.require. )?name=.(?:ht|cmp_legacy).\s*\/>/g;

/** Removes the features that this host gives to guests although it does not list them. */
async function withoutImplied(connection: Connection, cpuXml: string, guest: GuestKind): Promise<string> {
  const hasTopoext = guest.virttype === "kvm" && TOPOEXT.test(cpuXml) &&
    TOPOEXT.test(await capabilities(connection));
  const xml = hasTopoext ? cpuXml.replace(TOPOEXT, "") : cpuXml;
  const rest = xml.replace(OF_TOPOLOGY, "");
  return rest !== xml && hasFeature("qemu_topology_flags", await hypervisorVersion(connection)) ? rest : xml;
}

/**
 * virConnectCompareHypervisorCPU: compares the processor that guests of this kind can have on this host with
 * the `<cpu>` element of a host or a guest. An element without a model ("maximum", "host-model",
 * "host-passthrough") requires nothing, so the result is "superset".
 */
export async function compareCpu(
  connection: Connection,
  cpuXml: string,
  guest: GuestKind,
): Promise<CpuComparison> {
  const { libvirt } = connection;
  const emulator = optionalCString(guest.emulator);
  const arch = optionalCString(guest.arch);
  const machine = optionalCString(guest.machine);
  const virttype = optionalCString(guest.virttype);
  const cpu = cString(await withoutImplied(connection, cpuXml, guest));
  const { failIncompatible } = CompareCpuFlag;
  try {
    const result = await connection.int((c) =>
      libvirt.virConnectCompareHypervisorCPU(c, emulator, arch, machine, virttype, cpu, failIncompatible)
    );
    return { verdict: result === CpuCompareResult.identical ? "identical" : "superset" };
  } catch (error) {
    if (error instanceof VirtxError && error.libvirt?.code === ErrorCode.cpuIncompatible) {
      return { verdict: "incompatible", reason: error.libvirt.message };
    }
    throw error;
  }
}

/** VIR_CONNECT_BASELINE_CPU_EXPAND_FEATURES. */
const EXPAND_FEATURES = 1;

/** virConnectBaselineCPU of one host `<cpu>`: lists all its features, also those that its model implies. */
export async function expandCpu(connection: Connection, cpuXml: string): Promise<string> {
  const { libvirt } = connection;
  const cpus = cStrings([cpuXml]);
  return takeString(
    libvirt,
    await connection.pointer((c) => libvirt.virConnectBaselineCPU(c, cpus, 1, EXPAND_FEATURES)),
  );
}
