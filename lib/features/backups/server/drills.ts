// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../../cluster/inventory/inventory.ts";
import { isDefect } from "../../../diagnostics/defect.ts";
import { guestUser } from "../../../domain_xml/checks/image_owners.ts";
import { tpmOf } from "../../../domain_xml/copies/left_behind.ts";
import { restoredXml } from "../../../domain_xml/copies/restore.ts";
import type { BackupTest } from "../../../model/api.gen.ts";
import { BACKUP_TPM, BACKUP_XML } from "../../../model/storage/backup.ts";
import { drillFailure, newDrillUuid } from "../../../model/storage/drill.ts";
import { DiskDevice } from "../../../model/enums.ts";
import { VirtxError } from "../../../model/error.ts";
import { msg } from "../../../model/message.ts";
import { isKeptNet } from "../../../model/definition/kept.ts";
import { withoutUntrusted } from "../../../model/definition/recreation.ts";
import { IMAGES_ROOT } from "../../../model/paths.ts";
import { allDisks, type Vmdef } from "../../../model/vm.ts";
import { onStorage } from "../../../posix/storage_error.ts";
import { alsoAbortedBy } from "../../../std/notices.ts";
import { Semaphore } from "../../../std/semaphore.ts";
import type { StoredBackup } from "../../../storage/backups/backup_store.ts";
import { STORED_VARIABLES, storedVmdef } from "../../../storage/stored_vmdef.ts";
import { drillXml } from "../../../vm/drills/drill_domain.ts";
import { bootDrill, endDrill, requireDrillMemory } from "../../../vm/drills/drill_guest.ts";
import type { OperationControl } from "../../../vm/operations/operation_handle.ts";
import type { Storage } from "../../../storage/host/storage.ts";
import type { BackupsOptions } from "./backups.ts";
import type { DrillUseCases } from "./use_cases.ts";

/** Dependencies of {@link Drills}. */
export type DrillsOptions =
  & Pick<
    BackupsOptions,
    "hypervisor" | "monitor" | "storage" | "store" | "shared" | "vms" | "work" | "clock" | "log"
  >
  & {
    readonly storage: Pick<Storage, "workDirectories">;
    readonly inventory: Pick<Inventory, "host">;
  };

/** Boots backups to prove that they work, one at a time. */
export class Drills implements DrillUseCases {
  readonly #turn = new Semaphore(1);

  constructor(private readonly o: DrillsOptions) {}

  async run(vm: string, name: string, deadlineS: number, control?: OperationControl): Promise<BackupTest> {
    const { vms, work, log } = this.o, signal = alsoAbortedBy(control?.signal, work.closing);
    const drill = async (): Promise<BackupTest> =>
      await this.#drill(await this.#find(vm, name), deadlineS, signal, control);
    const test = await onStorage(
      msg`Cannot ${vms.what(vm, msg`test backup ${name} of`)}`,
      () =>
        work.awaited(this.#turn.run(drill, signal)).catch((error) => {
          throw signal.aborted ? new VirtxError("cancelled", msg`it was cancelled`, { cause: error }) : error;
        }),
    );
    log.info("backup tested", { vm, name, ...test });
    if (!test.passed) throw drillFailure(name, test);
    return test;
  }

  async check(vm: string, name: string): Promise<void> {
    await onStorage(
      msg`Cannot ${this.o.vms.what(vm, msg`test backup ${name} of`)}`,
      () => this.#find(vm, name),
    );
  }

  /** Ends the guest of a drill, also one that an earlier virtxd has left. */
  async end(uuid: string): Promise<void> {
    await endDrill(this.o, uuid);
  }

  async #find(vm: string, name: string): Promise<StoredBackup & { readonly def: Vmdef }> {
    const { store } = this.o, backup = await store.find(vm, name), def = storedVmdef(backup.manifest.vmdef);
    for (const { path } of backup.manifest.disks) await store.chain(backup, path);
    if (def === undefined) throw new VirtxError("conflict", msg`its manifest is damaged`);
    requireDrillMemory(this.o, def);
    return { ...backup, def };
  }

  async #drill(
    backup: StoredBackup & { readonly def: Vmdef },
    deadlineS: number,
    signal: AbortSignal,
    control?: OperationControl,
  ): Promise<BackupTest> {
    const { hypervisor, monitor, storage, store, shared, clock } = this.o;
    const uuid = newDrillUuid(), { disks } = backup.manifest;
    for (const { path } of disks) await (await store.content(backup, path)).verify?.(signal);
    await using held = new AsyncDisposableStack();
    const bench = held.use(await storage.workDirectories.open()),
      group = guestUser(await hypervisor.capabilities())?.gid;
    // The XML is checked with paths that a VM may have. The overlays replace them afterwards.
    const files = new Map<string, string>(), chains = new Map<string, readonly string[]>();
    for (const [index, disk] of disks.entries()) {
      const path = `${IMAGES_ROOT}/${uuid}/${index}.qcow2`, file = await bench.file(`${index}.qcow2`);
      files.set(disk.path, path);
      chains.set(path, await store.overlay(backup, disk, { file, group, held }));
    }
    const saved = await store.readState(backup, BACKUP_XML), def = withFiles(backup.def, files);
    const context = { ...monitor.context(def.firmware), offer: await hypervisor.offers.current() };
    const target = { uuid, def, files, context, reach: shared.reach };
    const { xml, warnings } = restoredXml(saved && new TextDecoder().decode(saved), target);
    for (const warning of warnings) control?.warn(warning);
    let hasPassed = false;
    held.defer(() => endDrill(this.o, uuid, hasPassed));
    const variables = await store.readState(backup, STORED_VARIABLES), tpm = tpmOf(uuid, xml);
    if (variables) await bench.file(STORED_VARIABLES, variables);
    const state = tpm && await store.readState(backup, BACKUP_TPM[tpm.version]);
    if (state) await storage.tpm.install(tpm, state);
    requireDrillMemory(this.o, def); // the checksums can take hours

    const began = performance.now();
    const reason = await bootDrill(
      hypervisor,
      uuid,
      drillXml(xml, chains, `${bench.directory}/${STORED_VARIABLES}`),
      deadlineS,
      signal,
    );
    hasPassed = reason === "";
    const seconds = Math.ceil((performance.now() - began) / 1_000);
    const picture = await hypervisor.screens.picture(uuid).catch((error) => {
      if (isDefect(error)) throw error; // otherwise it has ended, or has no display
      return undefined;
    });
    const test = { time: clock(), passed: hasPassed, seconds, reason, screenshot: picture !== undefined };
    await store.recordTest(backup, test, picture);
    return test;
  }
}

/** A definition with only the disks of the backup, at new paths. */
function withFiles(def: Vmdef, files: ReadonlyMap<string, string>): Vmdef {
  const [osdisk = def.osdisk, ...disks] = allDisks(def).flatMap((disk) => {
    const path = files.get(disk.path);
    return path ? [{ ...disk, path, device: DiskDevice.disk }] : [];
  });
  const nets = def.nets.filter((net) => !isKeptNet(net));
  return withoutUntrusted({ ...def, genid: def.genid && "auto", osdisk, disks, nets }).def;
}
