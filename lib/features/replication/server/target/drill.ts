// SPDX-License-Identifier: GPL-2.0-or-later
import { guestUser } from "../../../../domain_xml/checks/image_owners.ts";
import { tpmOf } from "../../../../domain_xml/copies/left_behind.ts";
import { parseDomainXml } from "../../../../domain_xml/parse.ts";
import type { Mode } from "../../../../model/dry_run.ts";
import { VirtxError } from "../../../../model/error.ts";
import { IMAGES_ROOT } from "../../../../model/paths.ts";
import { newDrillUuid } from "../../../../model/storage/drill.ts";
import { TPM_PARTS } from "../../../../storage/state_files.ts";
import { STORED_VARIABLES } from "../../../../storage/stored_vmdef.ts";
import { PRIVATE_FILE } from "../../../../storage/work_directories.ts";
import { drillXml } from "../../../../vm/drills/drill_domain.ts";
import { bootDrill, endDrill, requireDrillMemory } from "../../../../vm/drills/drill_guest.ts";
import type * as z from "../../../../wire/zod.ts";
import type { TestOptions } from "../../schema/api.ts";
import type { Site } from "../common/site.ts";
import { localDefinition } from "./definition.ts";
import { pointOf, type Replicas } from "./replicas.ts";

const DEADLINE_S = 300;

/**
 * Boots a point of a replica without a network, on overlays that are thrown away. Cycles go on meanwhile.
 * @returns the seconds until its guest agent answered
 */
export async function testReplica(
  site: Site,
  replicas: Replicas,
  vm: string,
  { point: id, deadline = DEADLINE_S }: z.DataOf<typeof TestOptions>,
  signal: AbortSignal,
  { isDryRun }: Mode = {},
): Promise<number> {
  const { hypervisor, storage, tree, replications } = site;
  const store = replicas.store(vm);
  await using held = new AsyncDisposableStack();
  const { point, saved, state } = await replicas.exclusively(vm, "test a replica", async () => {
    if ((await replications.of(vm))?.role !== "replica") {
      throw new VirtxError("conflict", "there is no replica here; run that in the cluster that keeps it");
    }
    replicas.requireNoDrill(vm);
    const point = pointOf(await store.read(), id);
    replicas.drilled.add(vm);
    held.defer(() => void replicas.drilled.delete(vm));
    return { point, saved: await store.definition(point), state: await store.machineState(point) };
  });
  const original = parseDomainXml(saved).def;
  requireDrillMemory(site, original, "stop other VMs, or test it later");
  if (isDryRun) return 0;

  const uuid = newDrillUuid();
  const bench = held.use(await storage.workDirectories.open());
  const group = guestUser(await hypervisor.capabilities())?.gid;
  // The XML is checked with paths that a VM may have. The overlays replace them afterwards.
  const paths: Record<string, string> = {};
  const chains = new Map<string, readonly string[]>();
  for (const [index, disk] of point.disks.entries()) {
    const { file: top, bases = [] } = await store.content(disk);
    const layers = [top, ...bases.map(({ file }) => file)];
    for (const layer of group === undefined ? [] : layers) {
      await tree.files.setAccess(layer, 0o640, group);
      held.defer(() => tree.files.setAccess(layer, PRIVATE_FILE, undefined));
    }
    const overlay = await bench.file(`${index}.qcow2`);
    await storage.qemuImg.createOverlay(overlay, top, disk.bytes);
    const path = `${IMAGES_ROOT}/${uuid}/${index}.qcow2`;
    paths[disk.key] = path;
    chains.set(path, [overlay, ...layers]);
  }
  const choices = { name: original.name, networks: {}, paths, isSwitchover: false };
  const { xml } = await localDefinition(site, uuid, saved, point, choices);
  let hasPassed = false;
  held.defer(() => endDrill(site, uuid, hasPassed));
  if (state.uefi) await bench.file(STORED_VARIABLES, state.uefi);
  const tpm = tpmOf(uuid, xml);
  const tpmState = tpm && state[TPM_PARTS[tpm.version]];
  if (tpmState) await storage.tpm.install(tpm, tpmState);

  const began = performance.now();
  const guest = drillXml(xml, chains, `${bench.directory}/${STORED_VARIABLES}`);
  const reason = await bootDrill(hypervisor, uuid, guest, deadline, signal);
  if (reason !== "") throw new VirtxError("conflict", reason);
  hasPassed = true;
  return Math.ceil((performance.now() - began) / 1_000);
}
