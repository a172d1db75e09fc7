// SPDX-License-Identifier: GPL-2.0-or-later
import { withTree } from "../../domain_xml/copies/snapshots.ts";
import { msg } from "../../model/message.ts";
import { allDisks } from "../../model/vm.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { PlannedDisk } from "./disks.ts";
import { abandonedDisks, withSourceLayers } from "./layered_disks.ts";
import { withSnapshotCopies } from "./snapshot_copies.ts";
import { SnapshotPlan, type SnapshotRequest } from "./snapshot_plan.ts";
import { snapshotsWith } from "../../model/storage/retained_disks.ts";
import { withLosses } from "../../domain_xml/copies/merged_bitmaps.ts";

/** The part of an update that concerns snapshots, see snapshot_plan.ts. */
export interface SnapshotEdit {
  /** All files that the update creates. */
  readonly provision: readonly PlannedDisk[];
  /** The disks that it must not delete, and the further files that it deletes. */
  readonly retained: readonly string[];
  readonly obsolete: readonly string[];
  /** Whether a disk is only retained until its layers are merged. */
  readonly needsMerge: boolean;
  readonly notes: readonly string[];
  /** Completes the new definition. */
  readonly edit: (xml: string) => string;
}

interface Options {
  readonly storage: Pick<Storage, "disks" | "layers" | "paths">;
}

/** Changes nothing. @throws VirtxError conflict, no_space */
export async function planSnapshotEdit(
  { storage }: Options,
  request: Omit<SnapshotRequest, "abandoned"> & { readonly tag: string; readonly hasGuest: boolean },
): Promise<SnapshotEdit> {
  const { xml, old, plan } = request;
  const provision = withSourceLayers(plan.provision, xml);
  const planned = SnapshotPlan.of({
    ...request,
    abandoned: await abandonedDisks(storage.paths, xml, plan.def),
  });
  if (planned === undefined) {
    return {
      provision,
      retained: [],
      obsolete: [],
      needsMerge: false,
      notes: [],
      edit: (xml) => xml,
    };
  }
  const { tree, images, copies, obsolete, notes } = planned;
  const retained = Object.keys(tree.retained ?? {});
  return await onStorage(msg`Cannot change VM "${old.name}"`, async () => {
    // The copy of a disk's own file may have another format, and gets no bitmaps.
    const losses = await Array.fromAsync(
      copies.filter(({ to }) => !retained.includes(to)),
      async ({ from: file }) => ({
        from: { file },
        names: (await storage.layers.bitmaps(file)).map(({ name }) => name),
      }),
    );
    return {
      provision: await withSnapshotCopies(storage, copies, { ...request, provision, disks: allDisks(old) }),
      retained,
      obsolete,
      notes,
      needsMerge: retained.some((disk) => snapshotsWith(tree, disk).length === 0),
      edit: (xml: string) =>
        withLosses(withTree(xml, tree, images), losses.filter(({ names }) => names.length > 0)),
    };
  });
}
