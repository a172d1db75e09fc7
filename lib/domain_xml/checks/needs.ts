// SPDX-License-Identifier: GPL-2.0-or-later
import { CLUSTER_CPU } from "../../model/cluster/cluster_cpu.ts";
import { canonicalCpus } from "../../model/cpu_list.ts";
import {
  NEED_MAX,
  NEEDS_MAX,
  needsIn,
  REPLICATION_NEED,
  SNAPSHOTS_NEED,
} from "../../model/definition/needs.ts";
import { SAFE_CHAIN_MAX } from "../../model/storage/chain_limit.ts";
import type { Vmdef } from "../../model/vm.ts";
import { addressBitsOf, CPU_MODES, DEFAULT_ADDRESS_BITS } from "../build_cpu.ts";
import { longestChain } from "../devices/layers.ts";
import { readCpuModel } from "../host/cpu_model.ts";
import { threadPins } from "../cpu_tuning.ts";
import { attribute, child, descend, trimmedText } from "../xml/element.ts";
import { ifReadable } from "../xml/if_readable.ts";
import { machineOf } from "../machine.ts";
import { metadataEntry, WORK_NAMESPACES } from "../metadata.ts";
import { parseDomain } from "../parse.ts";
import { readXml } from "../xml/read.ts";
import { needsIoUring } from "../tuning.ts";

/**
 * The needs of a definition (model/definition/needs.ts), with the pins of other tools. None if it cannot be
 * read.
 */
export function needsInXml(xml: string): readonly string[] {
  return ifReadable(() => {
    const domain = readXml(xml, "domain", "kept");
    const { def } = parseDomain(domain);
    const pins = new Set([...def.cpu_pin ? [def.cpu_pin] : [], ...threadPins(domain)]);
    const needs = needsIn({ ...def, cpu_pin: canonicalCpus([...pins].join()) });
    const hasSnapshots = metadataEntry(domain, WORK_NAMESPACES.snapshots) !== undefined;
    const isReplicated = metadataEntry(domain, WORK_NAMESPACES.replicated) !== undefined;
    const formats = [...hasSnapshots ? [SNAPSHOTS_NEED] : [], ...isReplicated ? [REPLICATION_NEED] : []];
    return [...formats, ...needs].slice(0, NEEDS_MAX);
  }) ?? [];
}

/** These promise no features. libvirt fills in qemu64 or qemu32 where nobody has named a model. */
const UNNAMED_MODELS = ["", "qemu64", "qemu32", CLUSTER_CPU, ...CPU_MODES];

/** What a definition needs of a host's CPU and QEMU. */
export function platformNeeds(def: Vmdef): readonly string[] {
  const { cpudef: { model }, cpu_features = [], machine, numa } = def, bits = addressBitsOf(def);
  const removed = cpu_features.filter((feature) => feature.startsWith("-"));
  return [
    ...machine ? [`machine:${machine}`] : [],
    ...UNNAMED_MODELS.includes(model) ? [] : [`model:${[model, ...removed].join(" ")}`],
    ...bits > DEFAULT_ADDRESS_BITS ? [`address:${bits}`] : [],
    ...numa.placement ? ["numa:auto"] : [],
  ].filter(({ length }) => length <= NEED_MAX);
}

/** The same with what libvirt has filled in. None if the XML cannot be read. */
export function platformNeedsInXml(xml: string): readonly string[] {
  return ifReadable(() => {
    const domain = readXml(xml, "domain", "kept");
    const emulator = trimmedText(descend(domain, "devices", "emulator"));
    const cpu_features = readCpuModel(child(domain, "cpu")).removed.map((name) => `-${name}`);
    const images = longestChain(domain);
    return [
      ...images > SAFE_CHAIN_MAX ? [`chain:${images}`] : [],
      ...attribute(domain, "type") === "kvm" ? ["accelerator:kvm"] : [],
      ...needsIoUring(domain) ? ["aio:io_uring"] : [],
      ...emulator ? [`emulator:${emulator}`.slice(0, NEED_MAX)] : [],
      ...platformNeeds({ ...parseDomain(domain).def, cpu_features, machine: machineOf(domain) }),
    ];
  }) ?? [];
}
