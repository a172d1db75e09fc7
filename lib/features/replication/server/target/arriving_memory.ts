// SPDX-License-Identifier: GPL-2.0-or-later
/** Takes the memory of a guest that a remote has suspended, and loads it into a paused guest. */
import { withSerialLog } from "../../../../domain_xml/devices/character_devices.ts";
import { withOwnScreenClosed } from "../../../../domain_xml/devices/screens.ts";
import {
  hardwareDifferences,
  hasChosenFirmware,
  type RuntimeFacts,
  withRuntimeFacts,
} from "../../../../domain_xml/copies/guest_hardware.ts";
import { cpuModelXml } from "../../../../domain_xml/host/cpu_model.ts";
import { parseDomainCapabilities } from "../../../../domain_xml/host/domain_capabilities.ts";
import { readXml } from "../../../../domain_xml/xml/read.ts";
import { parseDomainXml } from "../../../../domain_xml/parse.ts";
import { parsePlatform } from "../../../../domain_xml/platform.ts";
import { saveHeader } from "../../../../libvirt/save_image.ts";
import { VirtxError } from "../../../../model/error.ts";
import { msg } from "../../../../model/message.ts";
import { serialLogPath } from "../../../../model/paths.ts";
import { parseFrames } from "../../../../model/storage/disk_frames.ts";
import { toMiB } from "../../../../storage/drivers/driver.ts";
import type { OpenImage } from "../../../../storage/nbd/images.ts";
import { PRIVATE_FILE } from "../../../../storage/work_directories.ts";
import type { Remote } from "../../schema/objects.ts";
import type { Site } from "../common/site.ts";
import { MEMORY_FILE, type ReplicaStore } from "./store.ts";

/** Leaves room for libvirt's header and the XML. */
const STREAM_OFFSET = 4 << 20;
/** qemu-nbd wants whole sectors. QEMU stops reading at the stream's own end. */
const SECTOR_BYTES = 512;

/** @throws VirtxError conflict */
export function requireAcceptsMemory({ name, acceptsMemory }: Remote): void {
  if (acceptsMemory) return;
  throw new VirtxError(
    "conflict",
    msg`it takes no guest's memory; run [remote virtx remote update ${name} --accept-memory yes] there`,
  );
}

/**
 * Makes sure that a guest would find its hardware here.
 * @param xml.sent its definition at the source
 * @param xml.local the one that it gets here
 * @throws VirtxError conflict
 */
export async function requireResumable(
  { hypervisor }: Site,
  { cpu, firmware }: RuntimeFacts,
  xml: { readonly sent: string; readonly local: string },
): Promise<void> {
  const refuse = (why: string): VirtxError =>
    new VirtxError("conflict", `its guest cannot resume there: ${why}; switch over without --suspend`);
  const differences = hardwareDifferences(xml.sent, xml.local);
  if (differences.length > 0) throw refuse(`it ${differences.join(", and ")}`);
  const { arch, machine, emulator, domainType: virttype } = parsePlatform(xml.local);
  const kind = { arch, machine, emulator, virttype };
  // The remote only chooses among this host's firmware. Any other path would show it a file of the host.
  if (firmware && !hasChosenFirmware(readXml(xml.local, "domain"))) {
    const { loaders } = parseDomainCapabilities(await hypervisor.domainCapabilities(kind));
    if (!loaders.includes(firmware.loader)) throw refuse("that host lacks its firmware");
  }
  if (cpu === undefined) return;
  const comparison = await hypervisor.compareCpu(cpuModelXml(cpu), kind);
  if (comparison.verdict === "incompatible") throw refuse(comparison.reason);
}

/** The memory that a VM's image needs at most, in MiB. */
export function memoryMiBOf(xml: string): number {
  return parseDomainXml(xml).def.memory.total;
}

/**
 * A save image of this host's own making. Only QEMU's stream is the remote's: libvirt acts on the XML in an
 * image even if it is given another. The file goes with this object, or else with the replica's leftovers.
 */
export class ArrivingMemory implements AsyncDisposable {
  private constructor(
    private readonly site: Site,
    private readonly file: string,
    private readonly bytes: number,
    private readonly image: OpenImage,
    private readonly writing: AsyncDisposableStack,
  ) {}

  /** @throws VirtxError no_space */
  static async open(site: Site, store: ReplicaStore, pool: string, bytes: number): Promise<ArrivingMemory> {
    const { files } = site.tree;
    const file = store.file(pool, MEMORY_FILE);
    await using writing = new AsyncDisposableStack();
    await using undo = new AsyncDisposableStack();
    await files.unlink(file);
    writing.use(await store.promiseMemory(pool, toMiB(bytes)));
    await files.create(file, PRIVATE_FILE);
    undo.defer(async () => void await files.unlink(file));
    const end = STREAM_OFFSET + Math.ceil(bytes / SECTOR_BYTES) * SECTOR_BYTES;
    await files.writeAt(file, end - 1, new Uint8Array(1));
    const image = writing.use(await site.images.open({ file, format: "raw" }, { access: "write" }));
    undo.move();
    return new ArrivingMemory(site, file, bytes, image, writing.move());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.writing.disposeAsync();
    await this.site.tree.files.unlink(this.file);
  }

  async write(body: Uint8Array): Promise<void> {
    for (const { offset, length, data } of parseFrames(body, this.bytes)) {
      await this.image.write({ offset: STREAM_OFFSET + offset, length }, data);
    }
  }

  /** Starts the VM from this memory. @param beforeResume runs while the guest is loaded, and has not run */
  async load(vm: string, facts: RuntimeFacts, beforeResume: () => Promise<void>): Promise<void> {
    const { hypervisor, tree, useCases } = this.site;
    const adapt = (definition: string): string =>
      withSerialLog(withOwnScreenClosed(withRuntimeFacts(definition, facts)), serialLogPath(vm));
    // A write that the file system has lost must show now.
    await this.image.flush();
    await this.writing.disposeAsync();
    const arrive = async (): Promise<void> => {
      await tree.files.writeAt(
        this.file,
        0,
        saveHeader(adapt(await hypervisor.definition(vm)), STREAM_OFFSET),
      );
      await hypervisor.snapshots.restore(vm, this.file, adapt, { staysPaused: true });
      // libvirt shows it as migrating until it has run, so nothing else can be done with it meanwhile.
      await beforeResume();
      await hypervisor.resume(vm);
    };
    await useCases.guests.boot(vm, { cloud_init: [] }, { arrive });
  }
}
