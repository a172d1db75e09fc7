// SPDX-License-Identifier: GPL-2.0-or-later
/** What a revert makes of a VM's definition. */
import { showDomain } from "../../domain_xml/show.ts";
import { readTree } from "../../domain_xml/copies/snapshots.ts";
import { disconnectionNotes } from "../../model/definition/unfiltered_nics.ts";
import { DiskDevice, DiskManagement, DiskProvisioning } from "../../model/enums.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import * as trees from "../../model/storage/snapshot_tree.ts";
import { allDisks, type Disk, type Vmdef } from "../../model/vm.ts";
import { toMiB } from "../../storage/drivers/driver.ts";
import { partsOf } from "../../storage/state_copies.ts";
import type { VmOwners } from "../ownership/vm_owners.ts";
import type { LayeredVmOptions } from "./layered_vm.ts";
import { differingFields, savedDefinition, withDisks, withSnapshotDisks } from "./reverted_definition.ts";
import { readState, tpmStateIn } from "./saved_state.ts";
import { ignoring } from "../../model/error.ts";
import { otherFirmwareOf } from "../../domain_xml/copies/snapshot_firmware.ts";
import type { StoredUserData } from "../../domain_xml/user_data.ts";

type Options = Pick<LayeredVmOptions, "storage">;

export interface RevertTarget {
  readonly now: Vmdef;
  readonly def: Vmdef;
  /** That of the snapshot, if its definition is asked for. */
  readonly userData?: StoredUserData | undefined;
  /** Whether the snapshot's definition is asked for. */
  readonly isWhole: boolean;
  /** Whether the definition has to go through an update. */
  readonly needsUpdate: boolean;
  readonly hasTpm: boolean;
  /** Where the snapshot's definition and TPM state differ from the VM's. */
  readonly differences: readonly string[];
  /** The disks of the snapshot's definition that neither the snapshot nor the VM has. */
  readonly missing: readonly string[];
  readonly warnings: readonly string[];
}

/** @throws VirtxError conflict: the definition is asked for, and cannot be read. It only gives the reason */
export async function revertTarget(
  { storage }: Options,
  uuid: string,
  xml: string,
  snapshot: trees.SnapshotRecord,
  isWhole: boolean,
): Promise<RevertTarget> {
  const tree = readTree(xml);
  const now = showDomain(uuid, xml).def;
  const plain = withSnapshotDisks(now, tree, snapshot);
  const needsUpdate = isWhole || differingFields(now, plain).length > 0;
  const firmware = otherFirmwareOf(xml, snapshot.id, now);
  const notes = firmware
    ? [`the snapshot was taken with ${firmware}, but the firmware and its variables stay`]
    : [];
  const target = {
    now,
    def: plain,
    isWhole,
    needsUpdate,
    hasTpm: false,
    differences: [],
    missing: [],
    warnings: notes,
  };
  const reading = readState(storage, snapshot).then(async (saved) => ({
    ...saved,
    state: await tpmStateIn(storage, saved),
  }));
  const saved = await (isWhole ? reading : reading.catch(ignoring("conflict", "storage")));
  if (saved === undefined) return target;
  // The addresses belong to the VM that has the former UUID.
  const then = saved.vm === uuid
    ? saved.vmdef
    : { ...saved.vmdef, nets: now.nets, cloud_init: now.cloud_init };
  const { def, missing } = savedDefinition(now, then, tree, snapshot);
  const differences = [...differingFields(plain, def)];
  // Saved memory brings its own TPM state.
  for (const [part, content] of snapshot.consistency === "memory" ? [] : partsOf(saved.state)) {
    if (!await storage.states.isPresent(uuid, part, content).catch(ignoring("conflict"))) {
      differences.push("TPM state");
    }
  }
  const known = { ...target, hasTpm: saved.tpm !== undefined, differences };
  if (!isWhole) {
    const warning = `these differ from the snapshot, and only --definition reverts them: ${
      differences.join(", ")
    }`;
    return { ...known, warnings: differences.length > 0 ? [warning, ...notes] : notes };
  }
  const warnings = missing.map((path) => `disk "${path}" is not in the snapshot, and stays detached`);
  const disks = await Array.fromAsync(allDisks(def), async (disk) => {
    const isImage = disk.device === DiskDevice.cdrom && diskRef(disk.path).inFilePool;
    if (!isImage || await storage.paths.exists(disk.path)) return disk;
    warnings.push(`the CD "${disk.path}" no longer exists, so its drive is empty`);
    return { ...disk, path: "" };
  });
  return { ...known, def: withDisks(def, disks), missing, warnings, userData: saved.userData };
}

/** Disconnects the NICs that would newly escape the VM's firewall groups. No revert is refused for them. */
export async function failingClosed(
  owners: Pick<VmOwners, "withEscapingNicsDown"> | undefined,
  target: RevertTarget,
): Promise<RevertTarget> {
  const def = await owners?.withEscapingNicsDown(target.def, target.now) ?? target.def;
  return { ...target, def, warnings: [...target.warnings, ...disconnectionNotes(target.def.nets, def.nets)] };
}

/** The definition as a scoped token would have to request it. A retained disk counts as a new one. */
export async function asRequested(
  { storage }: Options,
  { now, def }: RevertTarget,
  snapshot: trees.SnapshotRecord,
): Promise<Vmdef> {
  const disks = await Array.fromAsync(allDisks(def), async (disk): Promise<Disk> => {
    if (disk.device === DiskDevice.cdrom || allDisks(now).some(({ path }) => path === disk.path)) return disk;
    const file = trees.fileOf({ disk: disk.path, id: snapshot.layers[disk.path] ?? "" });
    // Another host's local pool cannot be measured here. The quota then applies at the start.
    const { capacity = 1 } = await storage.disks.measure(file).catch(ignoring("invalid")) ?? {};
    return { ...disk, man: DiskManagement.managed, prov: DiskProvisioning.thin, size: toMiB(capacity) };
  });
  return withDisks(def, disks);
}
