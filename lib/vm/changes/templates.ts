// SPDX-License-Identifier: GPL-2.0-or-later
import { storableDefinition } from "../../domain_xml/copies/cloud_instance.ts";
import { allWarnings, type MessageLike, msg } from "../../model/message.ts";
import { parsePlatform } from "../../domain_xml/platform.ts";
import { architectureNamed } from "../../model/architecture.ts";
import { ifReadable } from "../../domain_xml/xml/if_readable.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import { type Image, imageNameIn } from "../../model/storage/image.ts";
import { isSnapshotFile } from "../../model/storage/snapshot.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { DefinitionIndex } from "../ownership/definition_index.ts";
import type { TemplateUseCases } from "../interfaces/disk_use_cases.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import { warnOfLocalVariables } from "../../domain_xml/copies/variables.ts";
import { writtenDisks } from "../../domain_xml/checks/disk_files.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { type LiveRead, Original } from "./clones.ts";
import { checkDisks, type DiskReadOptions, withDisks } from "./disk_reads.ts";
import { claimedDisks } from "../../domain_xml/copies/claimed_disks.ts";
import { withoutHiddenUserData } from "../../model/definition/user_data.ts";
import { userDataIn } from "../../domain_xml/user_data.ts";

/** A template is an image that has all disks of a VM, its definition and its UEFI variables. */
export class Templates implements TemplateUseCases {
  constructor(
    private readonly o: DiskReadOptions & {
      readonly storage: Pick<Storage, "images" | "paths">;
      readonly index: Pick<DefinitionIndex, "search">;
    },
  ) {}

  async make(uuid: string, name: string, control?: OperationControl): Promise<Image> {
    const { storage, vms } = this.o;
    const verb = `make template "${name}" of`;
    const original = await Original.read(this.o, uuid, verb, false, true);
    let variables: Uint8Array<ArrayBuffer> | undefined;
    const onSnapshot = async (): Promise<void> => {
      variables = await storage.variables.readOwn(uuid);
    };
    const request: LiveRead = {
      uuid,
      verb,
      purpose: "template",
      control,
      sources: writtenDisks(original.xml),
      onSnapshot,
    };
    const def = withoutHiddenUserData(storableDefinition(original.xml));
    const arch = architectureNamed(parsePlatform(original.xml).arch);
    warnOfLosses(original.xml, control);
    return await onStorage(
      msg`Cannot ${vms.what(uuid, verb)}`,
      () =>
        withDisks(
          this.o,
          original,
          request,
          (readable) => storage.images.addTemplate(name, { ...readable, def, arch, variables }),
        ),
    );
  }

  async checkMake(uuid: string, name: string): Promise<MessageLike | undefined> {
    const { storage, vms } = this.o;
    const verb = `make template "${name}" of`;
    const original = await Original.read(this.o, uuid, verb, true, true);
    const warnings: MessageLike[] = [];
    warnOfLosses(original.xml, { warn: (text) => void warnings.push(text) });
    return await onStorage(msg`Cannot ${vms.what(uuid, verb)}`, async () => {
      const ofDisks = await checkDisks(this.o, original, { uuid, verb, sources: writtenDisks(original.xml) });
      await storage.images.requireFree(name);
      return allWarnings([...warnings, ofDisks]);
    });
  }

  async dependents(image: string): Promise<readonly { readonly uuid: string; readonly name: string }[]> {
    const { storage, monitor, index } = this.o;
    return await onStorage(msg`Cannot determine which VMs need image "${image}"`, async () => {
      await storage.images.content(image);
      const definitions = new Map(Array.from(monitor.domains(), ({ uuid, xml = "" }) => [uuid, xml]));
      const wanted = { isDisk: (path: string) => imageNameIn(path) === image, bases: true };
      for await (const { vm, xml } of index.search(wanted)) {
        if (!definitions.has(vm)) definitions.set(vm, xml);
      }
      const found: { uuid: string; name: string }[] = [];
      for (const [uuid, xml] of definitions) {
        const { name = uuid, disks = [] } = ifReadable(() => claimedDisks(xml)) ?? {};
        const files = disks.flatMap(({ source }) => typeof source === "string" ? source : [])
          .filter((path) => diskRef(path).inFilePool && path.endsWith(".qcow2") && !isSnapshotFile(path));
        const bases = await Promise.all(files.map((path) => storage.paths.backingFile(path)));
        if (bases.some((base) => imageNameIn(base?.path ?? "") === image)) found.push({ uuid, name });
      }
      return found;
    });
  }
}

/** Names what the template of a VM with this definition lacks. */
function warnOfLosses(xml: string, control: Pick<OperationControl, "warn"> | undefined): void {
  if (userDataIn(xml)) {
    control?.warn(msg`its user-data is left out, but its disk has a copy unless you ran cloud-init clean`);
  }
  warnOfLocalVariables(xml, control);
}
