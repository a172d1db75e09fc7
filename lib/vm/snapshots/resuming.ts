// SPDX-License-Identifier: GPL-2.0-or-later
/** Resumes a guest from the memory of a snapshot. */
import { resumedXml, withLinksDown } from "../../domain_xml/copies/resumed.ts";
import { chainsIn } from "../../domain_xml/copies/snapshots.ts";
import { pendingChanges } from "../../domain_xml/live/plan.ts";
import { showDomain } from "../../domain_xml/show.ts";
import type { DefinedDomain } from "../../host/monitor.ts";
import { errorDetail, VirtxError } from "../../model/error.ts";
import * as trees from "../../model/storage/snapshot_tree.ts";
import { vcpus, type VmBootOptions } from "../../model/vm.ts";
import type { Start } from "../attach/attachments.ts";
import type { SharedDefinitions } from "../changes/shared_definitions.ts";
import type { Resumption } from "../guest/start_plan.ts";
import type { VmOwners } from "../ownership/vm_owners.ts";
import type { LayeredVmOptions } from "./layered_vm.ts";
import { planDisconnections, resumeDisconnected } from "./resumed_links.ts";
import { presentPath } from "../../model/storage/retained_disks.ts";
import { formatSize } from "../../model/sizes.ts";
import { msg, safe } from "../../model/message.ts";

type Restrictions = Pick<VmBootOptions, "hasQuota" | "hasGrant">;

type Options = Pick<LayeredVmOptions, "hypervisor" | "storage"> & {
  readonly shared: Pick<SharedDefinitions, "require">;
  readonly vmOwners?: Pick<VmOwners, "withEscapingNicsDown"> | undefined;
};

/**
 * Checks that a VM can resume from a snapshot. The guest gets the hardware that it had then, and what the
 * definition has beyond that is pending. The errors only give the reason.
 */
export async function planResumption(
  o: Options,
  { uuid, xml }: DefinedDomain,
  snapshot: trees.SnapshotRecord,
  { isAhead, control, ...restrictions }: Start & Restrictions,
): Promise<Resumption> {
  const { hypervisor, storage: { layers } } = o;
  // A later start would resume that one, with disks that have changed.
  if ((await hypervisor.kept(uuid)).managedSave) {
    throw new VirtxError("conflict", msg`it has a managed save image; start it and shut it down first`);
  }
  const { file, saved, resumed } = await readMemory(o, uuid, xml, snapshot, restrictions).catch((error) => {
    if (!(error instanceof VirtxError) || !["conflict", "refused"].includes(error.kind)) throw error;
    const message = msg`${errorDetail(error)}; it can boot without its memory (--no-memory)`;
    throw new VirtxError(error.code, message, { cause: error });
  });
  for (const [disk, id] of isAhead ? [] : Object.entries(snapshot.layers)) {
    const [top = "", below] = chainsIn(xml).get(disk) ?? [];
    if (below !== trees.fileOf({ disk, id }) || !await layers.isEmpty(top)) {
      throw new VirtxError("conflict", msg`its disks are not as in the snapshot; revert it first`);
    }
  }
  const { macs, notes } = await planDisconnections(
    o.vmOwners,
    showDomain(uuid, resumed).def,
    showDomain(uuid, xml).def,
  );
  const expected = withLinksDown(resumed, macs);
  const warnOfGuest = (guest: string) => {
    for (const note of notes) control?.warn(safe(note));
    const pending = pendingChanges(guest, xml).filter(({ field }) => field !== "genid").map(({ what }) =>
      what
    );
    if (pending.length === 0) return;
    control?.warn(
      msg`the guest has the hardware of the snapshot; pending until its next start: ${
        safe(pending.join(", "))
      }`,
    );
  };
  if (isAhead) warnOfGuest(expected);
  return {
    xml: resumed,
    async launch() {
      await hypervisor.snapshots.restore(
        uuid,
        file,
        (definition) => resumedXml(saved, definition, movesOf(snapshot)),
        { staysPaused: macs.length > 0 },
      );
      if (macs.length > 0) await resumeDisconnected(hypervisor, uuid, macs);
      warnOfGuest(await hypervisor.liveXml(uuid).catch(() => expected));
    },
  };
}

async function readMemory(
  { hypervisor, storage: { layers }, shared }: Options,
  uuid: string,
  xml: string,
  snapshot: trees.SnapshotRecord,
  { hasQuota, hasGrant }: Restrictions,
): Promise<{ readonly file: string; readonly saved: string; readonly resumed: string }> {
  if (snapshot.consistency !== "memory") throw new VirtxError("conflict", msg`the snapshot has no memory`);
  const path = trees.sideFile(snapshot, "memory");
  const file = await layers.find(path);
  if (!file) throw new VirtxError("conflict", msg`its memory file "${path}" is missing`);
  const saved = await hypervisor.snapshots.savedXml(file);
  const resumed = resumedXml(saved, xml, movesOf(snapshot));
  shared.require(resumed, { vm: uuid, from: "snapshot", known: xml });
  const then = showDomain(uuid, resumed).def;
  const now = showDomain(uuid, xml).def;
  const removed = hasGrant && then.nets.find(({ mac }) => now.nets.every((net) => net.mac !== mac));
  if (removed) {
    throw new VirtxError(
      "conflict",
      msg`it had the NIC ${removed.mac} on "${safe(removed.name)}" then, which was removed`,
    );
  }
  if (hasQuota && (then.memory.total > now.memory.total || vcpus(then.cpudef) > vcpus(now.cpudef))) {
    const had = msg`${vcpus(then.cpudef)} vCPUs and ${formatSize(then.memory.total)}`;
    throw new VirtxError(
      "conflict",
      msg`it had ${had} then, and your token's limits count less; raise them in the VM first`,
    );
  }
  return { file, saved, resumed };
}

function movesOf(snapshot: trees.SnapshotRecord): (path: string) => string {
  return (path) => presentPath(snapshot, path) ?? path;
}
