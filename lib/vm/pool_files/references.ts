// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostMonitor } from "../../host/monitor.ts";
import type { Registry } from "../../registry/registry.ts";
import type { TrashEntry } from "../../storage/trash_entries.ts";
import type { DefinitionIndex } from "../ownership/definition_index.ts";
import { pathsIn } from "../ownership/named_paths.ts";
import { undefinedVms } from "../ownership/undefined_disks.ts";

/** For each path, the VMs whose definitions name it, each with its host. */
export type References = ReadonlyMap<string, ReadonlyMap<string, string>>;

export interface ReferenceSources {
  readonly monitor: Pick<HostMonitor, "uuid" | "domains" | "domain" | "guestDisks">;
  readonly registry: Registry;
  readonly index: Pick<DefinitionIndex, "search">;
}

/** Collects what the VMs of all hosts name. It tells whose a file is, but not that it is nobody's. */
export async function readReferences(sources: ReferenceSources, signal: AbortSignal): Promise<References> {
  const { monitor, index } = sources;
  const references = new Map<string, Map<string, string>>();
  const note = (vm: string, host: string, paths: readonly string[]): void => {
    signal.throwIfAborted();
    for (const path of paths) references.getOrInsertComputed(path, () => new Map()).set(vm, host);
  };
  for (const { uuid, xml = "" } of monitor.domains()) {
    note(uuid, monitor.uuid, [...pathsIn(xml), ...monitor.guestDisks(uuid) ?? []]);
  }
  for await (const { vm, xml } of undefinedVms(sources)) note(vm, monitor.uuid, pathsIn(xml));
  // A search for disks also notices a definition that was edited in place.
  const unindexed = index.search({ isDisk: () => false, live: true, onIndexed: note });
  for await (const { vm, host, xml } of unindexed) note(vm, host, pathsIn(xml));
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
