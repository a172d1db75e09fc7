// SPDX-License-Identifier: GPL-2.0-or-later
/** Turns VMs into OVA files. */
import { printOvf } from "../../domain_xml/copies/ovf.ts";
import { storableDefinition } from "../../domain_xml/copies/cloud_instance.ts";
import { withoutPast } from "../../domain_xml/copies/clone.ts";
import { tpmOf } from "../../domain_xml/copies/left_behind.ts";
import { readTree } from "../../domain_xml/copies/snapshots.ts";
import { named } from "../../model/storage/snapshot_tree.ts";
import { variablesFile } from "../../domain_xml/copies/variables.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import { ignoring } from "../../model/error.ts";
import { mention, msg, safe } from "../../model/message.ts";
import type { Mode } from "../../model/dry_run.ts";
import { DiskDevice } from "../../model/enums.ts";
import type { OvaExport } from "../../model/storage/ova.ts";
import { variablesPath } from "../../model/paths.ts";
import { allDisks } from "../../model/vm.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { Extras } from "../foreign/own_export.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { Original } from "./clones.ts";
import { checkDisks, type DiskReadOptions, withDisks } from "./disk_reads.ts";
import { withoutHiddenUserData } from "../../model/definition/user_data.ts";
import { userDataIn, withUserData } from "../../domain_xml/user_data.ts";

/** See VmUseCases.exportOva. */
export async function exportOva(
  o: DiskReadOptions & { readonly storage: Pick<Storage, "appliances" | "tpm"> },
  uuid: string,
  { path, tpm_state, ha }: OvaExport,
  control?: OperationControl,
  { isDryRun }: Mode = {},
): Promise<void> {
  const original = await Original.read(o, uuid, "export", isDryRun, true);
  const def = { ...withoutHiddenUserData(storableDefinition(original.xml)), uuid };
  await onStorage(msg`Cannot export VM "${def.name}" to "${mention.path(path)}"`, async () => {
    const written = allDisks(def).filter(({ device }) => device !== DiskDevice.cdrom);
    const request = { uuid, verb: "export", control, sources: written.map(({ path }) => path) };
    await o.storage.appliances.requireFree(path);
    if (original.running) control?.warn(msg`it keeps running, so the file lacks what it writes from now on`);
    const cds = new Map<string, string>();
    for (const [at, { path }] of allDisks(def).filter((disk) => !written.includes(disk)).entries()) {
      const content = diskRef(path).inFilePool &&
        await o.storage.layers.content([path]).catch(ignoring("invalid"));
      if (content) cds.set(`cd${at}.iso`, content.file);
      else if (path) control?.warn(msg`CD "${path}" is left out: it is not a file of a pool`);
    }
    let tpm: string | undefined;
    let variables: Uint8Array<ArrayBuffer> | undefined;
    const readTpm = async (): Promise<void> => {
      tpm = (await o.storage.tpm.read(tpm_state ? tpmOf(uuid, original.xml) : undefined))?.toBase64();
    };
    const snapshots = named(readTree(original.xml)).map(({ name }) => name);
    const warnOfLosses = (): void => {
      if (def.tpm && tpm === undefined) {
        const why = tpm_state
          ? msg`there is none to copy`
          : msg`an OVA is not encrypted; --tpm-state includes it`;
        control?.warn(msg`its TPM state is left out, because ${why}`);
      }
      if (snapshots.length > 0) control?.warn(msg`its snapshots are left out: ${safe(snapshots.join(", "))}`);
      if (userDataIn(original.xml)) {
        control?.warn(msg`its user-data is left out, but its disk may have a copy`);
      }
    };
    if (isDryRun) {
      const ofDisks = await checkDisks(o, original, request);
      if (ofDisks) control?.warn(ofDisks);
      await readTpm();
      return warnOfLosses();
    }
    const onSnapshot = async (): Promise<void> => {
      const nvram = variablesFile(original.xml);
      const store = o.storage.variables;
      if (nvram) variables = await store.read(nvram) ?? await store.read(variablesPath(uuid));
      await readTpm();
    };
    await withDisks(o, original, { ...request, purpose: "export", onSnapshot }, (readable) => {
      warnOfLosses();
      const xml = withUserData(withoutPast(original.xml, uuid), undefined);
      const extras: Extras = { xml, tpm, snapshots, ha };
      const describe = (files: Parameters<typeof printOvf>[1]) =>
        printOvf(Object.assign(def, { extras }), files);
      return o.storage.appliances.write(path, { ...readable, cds, variables, describe });
    });
  });
}
