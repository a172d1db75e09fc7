// SPDX-License-Identifier: GPL-2.0-or-later
/** What a switchover with the guest's memory needs at the source. */
import {
  hardwareDifferences,
  type RuntimeFacts,
  runtimeFactsOf,
  withRuntimeFacts,
} from "../../../../domain_xml/copies/guest_hardware.ts";
import { readCpuModel } from "../../../../domain_xml/host/cpu_model.ts";
import { libvirtName } from "../../../../domain_xml/libvirt_name.ts";
import { migrationBlockers } from "../../../../domain_xml/migration_blockers.ts";
import { parseDomainXml } from "../../../../domain_xml/parse.ts";
import { parsePlatform } from "../../../../domain_xml/platform.ts";
import { readXml } from "../../../../domain_xml/xml/read.ts";
import {
  MANAGED_SAVE_DIRECTORY,
  managedSaveFile,
  requireRawSaves,
  SAVE_HEADER_BYTES,
  streamOffset,
} from "../../../../libvirt/save_image.ts";
import { VirtxError } from "../../../../model/error.ts";
import { formatSize } from "../../../../model/sizes.ts";
import { readIfAny } from "../../../../posix/read_if_any.ts";
import { toMiB } from "../../../../storage/drivers/driver.ts";
import { processorOf } from "../../../../vm/migration/migration_request.ts";
import type { Site } from "../common/site.ts";
import type { Readable } from "./transfer.ts";

const QEMU_CONF = "/etc/libvirt/qemu.conf";
/** For the state of devices, and so that the host's own file system does not fill up. */
const SPARE_MIB = 512;

/** Checks that a running guest can be suspended. @throws VirtxError conflict, no_space */
export async function checkSuspension(site: Site, vm: string): Promise<RuntimeFacts> {
  const { hypervisor, tree } = site;
  const live = await hypervisor.liveXml(vm);
  const [blocker] = migrationBlockers(readXml(live, "domain", "kept"));
  if (blocker) throw new VirtxError("conflict", `its memory cannot be saved, because it has ${blocker}`);
  await requireNothingPending(site, vm, live);
  requireRawSaves(await readIfAny(QEMU_CONF) ?? "");
  const neededMiB = parseDomainXml(live).def.memory.total + SPARE_MIB;
  const { available = Infinity } = await tree.files.fileSystem(MANAGED_SAVE_DIRECTORY) ?? {};
  if (toMiB(available) < neededMiB) {
    const sizes = `${formatSize(neededMiB)} in ${MANAGED_SAVE_DIRECTORY}, which has ${
      formatSize(toMiB(available))
    }`;
    throw new VirtxError("no_space", `saving its memory needs ${sizes} free`);
  }
  const cpu = await processorOf(hypervisor, parsePlatform(live), true);
  const model = cpu === "" ? undefined : readCpuModel(readXml(cpu, "cpu"));
  return runtimeFactsOf(live, model?.model ? model : undefined);
}

/** Opens QEMU's stream in the image of a suspended guest. @throws VirtxError conflict */
export async function openSavedMemory(site: Site, vm: string): Promise<Readable & Disposable> {
  const { hypervisor } = site;
  if (!(await hypervisor.kept(vm)).managedSave) {
    throw new VirtxError("conflict", "its guest has ended meanwhile");
  }
  const path = managedSaveFile(libvirtName(await hypervisor.definition(vm)) ?? vm);
  // The VM may have been changed since the check.
  await requireNothingPending(site, vm, await hypervisor.snapshots.savedXml(path));
  const { open } = await import("node:fs/promises");
  const file = await open(path);
  const close = (): void => void file.close().catch(() => {});
  const readAt = async (into: Uint8Array, position: number): Promise<void> => {
    for (let done = 0; done < into.length;) {
      const { bytesRead } = await file.read(into, done, into.length - done, position + done);
      if (bytesRead === 0) throw new VirtxError("conflict", "its saved memory is cut short");
      done += bytesRead;
    }
  };
  try {
    const header = new Uint8Array(SAVE_HEADER_BYTES);
    await readAt(header, 0);
    const start = streamOffset(header);
    const { size } = await file.stat();
    return {
      bytes: size - start,
      read: (into, offset) => readAt(into, start + offset),
      [Symbol.dispose]: close,
    };
  } catch (error) {
    close();
    throw error;
  }
}

/** The remote resumes the guest with the hardware of the definition. */
async function requireNothingPending({ hypervisor }: Site, vm: string, guest: string): Promise<void> {
  const resumed = withRuntimeFacts(await hypervisor.definition(vm), runtimeFactsOf(guest, undefined));
  const differences = hardwareDifferences(guest, resumed);
  if (differences.length === 0) return;
  throw new VirtxError(
    "conflict",
    `it has pending changes, by which its guest ${differences.join(", and ")}; ` +
      "restart it first, or switch over without --suspend",
  );
}
