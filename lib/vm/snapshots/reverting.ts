// SPDX-License-Identifier: GPL-2.0-or-later
/** Checks a revert, and says what it does to each disk. */
import { writtenDisks } from "../../domain_xml/checks/disk_files.ts";
import { hasLocalTpm } from "../../domain_xml/copies/left_behind.ts";
import { beforeRevert, withTree } from "../../domain_xml/copies/snapshots.ts";
import type { WorkflowStep } from "../../model/api.gen.ts";
import { VirtxError } from "../../model/error.ts";
import * as trees from "../../model/storage/snapshot_tree.ts";
import { requireUnprotected } from "../changes/deletion_protection.ts";
import type { CheckedChange } from "../interfaces/workflow.ts";
import type { LayeredVmOptions, LayerState } from "./layered_vm.ts";
import { requireNative } from "./native.ts";

/** The layers of a snapshot. */
export function layersOf({ layers }: trees.SnapshotRecord): readonly trees.Layer[] {
  return Object.entries(layers).map(([disk, id]) => ({ disk, id }));
}

/** The disks that a VM writes to, and that a snapshot lacks. */
export function disksBeside(xml: string, { layers, volumes = [] }: trees.SnapshotRecord): readonly string[] {
  return writtenDisks(xml).filter((disk) => !(disk in layers) && !volumes.includes(disk));
}

/** Changes nothing, and the guest may run. The errors only give the reason. */
export async function checkRevert(
  o: LayeredVmOptions,
  uuid: string,
  { xml, tree }: LayerState,
  snapshot: trees.SnapshotRecord,
): Promise<CheckedChange> {
  requireUnprotected(xml);
  const layers = layersOf(snapshot);
  for (const file of layers.flatMap((layer) => trees.chainOf(tree, layer))) {
    if (await o.storage.paths.modifiedAt(file) !== undefined) continue;
    throw new VirtxError("conflict", `the file "${file}" of snapshot "${snapshot.name}" is missing`);
  }
  await requireNative(o, uuid, xml, snapshot);
  const kept = disksBeside(xml, snapshot);
  const steps = writtenDisks(xml).map((disk): WorkflowStep =>
    kept.includes(disk)
      ? { action: "keep", disk, what: `leave ${disk} as it is: it is not in the snapshot` }
      : {
        action: "revert",
        disk,
        what: `revert ${disk}, and discard what was written since its last snapshot`,
      }
  );
  if (await o.storage.layers.find(trees.sideFile(snapshot, "fd"))) {
    steps.push({ action: "revert", what: "revert its UEFI variables" });
  }
  if (hasLocalTpm(xml) && snapshot.consistency !== "memory") {
    steps.push({ action: "keep", what: "leave its TPM as it is: it is not in the snapshot" });
  }
  return { steps, xml: withTree(xml, trees.withTops(tree, layers)), before: beforeRevert(tree, snapshot.id) };
}
