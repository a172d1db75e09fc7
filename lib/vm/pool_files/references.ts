// SPDX-License-Identifier: GPL-2.0-or-later
import { heldDisks } from "../../domain_xml/writable_disks.ts";
import { ifReadable } from "../../domain_xml/xml/if_readable.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import type { Registry } from "../../registry/registry.ts";
import type { TrashEntry } from "../../storage/trash_entries.ts";
import { undefinedVms } from "../ownership/undefined_disks.ts";

/** These parts of a definition may mention files that its VM no longer has. */
const PROSE = /<(metadata|description|title)>[^]*?<\/\1>/g;
const POOL_PATH = /\/vms\/ds\/[^'"<>,]+/g;

/** For each path, the VMs whose definitions name it, each with its host. */
export type References = ReadonlyMap<string, ReadonlyMap<string, string>>;

export interface ReferenceSources {
  readonly monitor: Pick<HostMonitor, "uuid" | "domains" | "domain" | "guestDisks">;
  readonly registry: Registry;
}

/** Reads the definitions of all hosts once. It tells whose a file is, but not that it is nobody's. */
export async function readReferences(sources: ReferenceSources, signal: AbortSignal): Promise<References> {
  const { monitor, registry } = sources;
  const references = new Map<string, Map<string, string>>();
  const note = (vm: string, host: string, paths: readonly string[]): void => {
    signal.throwIfAborted();
    for (const path of paths) references.getOrInsertComputed(path, () => new Map()).set(vm, host);
  };
  for (const { uuid, xml = "" } of monitor.domains()) {
    note(uuid, monitor.uuid, [...pathsIn(xml), ...monitor.guestDisks(uuid) ?? []]);
  }
  for await (const { vm, xml } of undefinedVms(sources)) note(vm, monitor.uuid, pathsIn(xml));
  for (const definitions of [registry, registry.live]) {
    for await (const { vm, host, xml } of definitions.ofOthers()) note(vm, host, pathsIn(xml));
  }
  return references;
}

/** The files outside the trash that a restore or an undo would give to a VM, each with that VM's name. */
export function neededByTrash(entries: readonly TrashEntry[]): ReadonlyMap<string, string> {
  const needed = new Map<string, string>();
  for (const { info } of entries) {
    if (info === undefined) continue;
    for (const path of pathsIn(info.xml ?? info.replaced?.oldXml ?? "")) {
      if (!info.files.some((file) => file.path === path)) needed.set(path, info.name);
    }
  }
  return needed;
}

/** A definition's disks, and all else that it has in a file pool, such as a kernel or a QEMU argument. */
function pathsIn(xml: string): readonly string[] {
  return [...ifReadable(() => heldDisks(xml, "any")) ?? [], ...xml.replace(PROSE, "").match(POOL_PATH) ?? []];
}
