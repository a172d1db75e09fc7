// SPDX-License-Identifier: GPL-2.0-or-later
import { withoutLeases } from "../../domain_xml/devices/leases.ts";
import { hasLocalTpm, TPM_LEFT_BEHIND, tpmOf } from "../../domain_xml/copies/left_behind.ts";
import { lockedScreensWarning, withholdSecrets } from "../../domain_xml/secrets.ts";
import { parseDomainXml } from "../../domain_xml/parse.ts";
import { parseSummary } from "../../domain_xml/summary.ts";
import { ifReadable } from "../../domain_xml/xml/if_readable.ts";
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { isDefect, logFailure } from "../../diagnostics/defect.ts";
import type { EmptiedTrash, RestoredVm, TrashedVm } from "../../model/api.gen.ts";
import { Firmware } from "../../model/enums.ts";
import { errorMessage, VirtxError } from "../../model/error.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { variablesPath } from "../../model/paths.ts";
import { isSnapshotFile } from "../../model/storage/snapshot.ts";
import type { Registry } from "../../registry/registry.ts";
import type { SecretDefinitions } from "../../registry/secret_definitions.ts";
import type { TpmStates } from "../../storage/tpm_states.ts";
import type { Trash } from "../../storage/trash.ts";
import type { TrashInfo } from "../../storage/trash_info.ts";
import type { TrashUseCases } from "../interfaces/use_cases.ts";
import type { DiskOwners } from "../ownership/disk_owners.ts";
import type { LinkedClones } from "../ownership/linked_clones.ts";
import type { Creations } from "./creations.ts";
import { hasLocalVariables } from "./variables.ts";

const HOUR_MS = 3_600_000;

export interface DeletedVmsOptions {
  readonly hostUuid: string;
  readonly trash: Trash;
  readonly tpm: Pick<TpmStates, "isMirroredBy" | "sweep">;
  readonly inventory: Inventory;
  readonly registry: Registry;
  /** Definitions with passwords of VMs that this host deleted, by entry. */
  readonly secrets: SecretDefinitions;
  /** Settles half-done changes of a VM on this host, which would otherwise delete what is restored. */
  readonly settle: (vm: string) => Promise<void>;
  /** Which of the files belong to VMs other than `except`, each with a description of its VM. */
  readonly users: (paths: readonly string[], except?: string) => Promise<ReadonlyMap<string, string>>;
  /** See {@link LinkedClones.damages}. */
  readonly damages: LinkedClones["damages"];
  /** Records that disks belong to VMs, so that no other VM starts with them. */
  readonly owners: Pick<DiskOwners, "reclaim" | "release">;
  /**
   * Defines a VM on this host, whose disks exist; with its passwords, if they are known. If its definition is
   * only recorded, it returns why. See {@link Creations.redefine}.
   */
  readonly define: Creations["redefine"];
  /** The ids of this host's open changes, which may still add files to their entries in the trash. */
  readonly openChanges: () => Promise<readonly string[]>;
  readonly log: Logger;
}

/**
 * The deleted VMs and disks that can be restored from the trash on the shared storage, which all hosts share.
 */
export class DeletedVms implements TrashUseCases {
  readonly #o: DeletedVmsOptions;

  constructor(options: DeletedVmsOptions) {
    this.#o = options;
  }

  get hours(): number {
    return this.#o.trash.graceMs / HOUR_MS;
  }

  async list(): Promise<readonly TrashedVm[]> {
    const entries = await this.#o.trash.list();
    return entries.map(({ id, info, damage, busy, files, bytes }) => ({
      id,
      vm: info?.vm ?? "",
      name: info?.name ?? "",
      host: info?.host ?? "",
      deleted: info?.deletedAt ?? 0,
      until: info?.until ?? 0,
      definition: info?.xml !== undefined,
      custom: ifReadable(() => info?.xml ? parseSummary(info.xml).custom : undefined),
      size: Math.ceil(bytes / (1 << 20)),
      files,
      busy,
      damage,
    }));
  }

  async restore(id: string): Promise<RestoredVm> {
    const { trash, settle, users, owners, define, log } = this.#o;
    const entry = (await trash.list()).find((candidate) => candidate.id === id);
    if (entry?.info !== undefined) await settle(entry.info.vm);
    const warnings: string[] = [];
    let vm = "";
    const attempt = crypto.randomUUID();
    let reclaimed: readonly string[] = [];
    // Another VM may name one of the paths. It must not start between the return of the file and the
    // definition.
    const prepare = async (info: TrashInfo, free: readonly string[]) => {
      if (info.xml === undefined || await this.#hostOf(info) !== undefined) return;
      reclaimed = free.filter((path) => path !== variablesPath(info.vm) && !isSnapshotFile(path));
      await owners.reclaim(info.vm, reclaimed, attempt);
    };
    const restoring = trash.restore(id, async (info, back, free) => {
      const lost = info.files.flatMap(({ path }) =>
        back.includes(path) || path === variablesPath(info.vm) ? [] : [path]
      );
      const loss = `the trash does not have ${lost.join(", ")} any more`;
      if (lost.length > 0) warnings.push(loss);
      if (info.xml === undefined) return;
      const holder = await this.#hostOf(info);
      if (holder !== undefined) {
        warnings.push(`VM "${info.name}" is there, on host ${holder}, so it is not defined again`);
        return;
      }
      // Another file may have the path by now, which does not belong to this VM.
      if (lost.length > 0) {
        throw new VirtxError("conflict", `${loss}, so VM "${info.name}" cannot be defined again`);
      }
      const secretXml = await this.#secretOf(id, info.xml);
      const others = await users(free, info.vm);
      const lacksTpm = info.host !== this.#o.hostUuid && hasLocalTpm(info.xml) &&
        !await this.#o.tpm.isMirroredBy(info.host, tpmOf(info.vm, info.xml));
      const secret = secretXml && withoutLeases(secretXml);
      const refusal = await define(info.vm, withoutLeases(info.xml), secret, free);
      if (refusal === undefined) {
        vm = info.vm;
        for (const [path, user] of others) {
          warnings.push(
            `disk "${path}" is also in the definition of ${user}, which cannot start with it: remove it there`,
          );
        }
      } else warnings.push(refusal);
      // What is only recorded is on the shared storage, without passwords.
      const restored = refusal === undefined ? secretXml ?? info.xml : info.xml;
      const locked = lockedScreensWarning(info.vm, restored);
      if (locked !== undefined) warnings.push(locked);
      const isUefi = parseDomainXml(info.xml).def.firmware === Firmware.uefi;
      const areHere = info.host === this.#o.hostUuid && hasLocalVariables(info.xml);
      if (isUefi && !back.includes(variablesPath(info.vm))) {
        const instead = areHere ? "those that this host has kept, if any" : "new ones";
        warnings.push(`the trash does not have its UEFI variables: the firmware starts with ${instead}`);
      }
      if (lacksTpm) warnings.push(TPM_LEFT_BEHIND);
    }, prepare);
    const files = await restoring.catch(async (error) => {
      // If the records stay, they expire soon.
      await owners.release(entry?.info?.vm ?? "", reclaimed, attempt).catch((failure) =>
        logFailure(log, "warn", "cannot give back the disks of a VM that is not restored", failure, {
          entry: id,
        })
      );
      throw error;
    });
    await this.#forgetSecret(id);
    warnings.push(...await this.#damages(files, entry?.info?.deletedAt ?? 0));
    log.info("restored from the trash", { entry: id, vm: vm || undefined, files: files.join(", ") });
    return { vm, files, warnings };
  }

  async empty(id: string, options: { readonly force?: boolean | undefined }): Promise<void> {
    await this.#empty(id, options.force === true);
    await this.#sweepTpms();
  }

  async #empty(id: string, force: boolean): Promise<void> {
    await this.#o.trash.empty(id, { force });
    await this.#forgetSecret(id);
    this.#o.log.info("the trash is emptied as asked", { entry: id });
  }

  async checkRestore(id: string): Promise<void> {
    await this.#o.trash.checkRestore(id);
  }

  async checkEmpty(id: string, { force }: { readonly force?: boolean | undefined }): Promise<void> {
    await this.#o.trash.checkEmpty(id, force === true);
  }

  async emptyAll(): Promise<EmptiedTrash> {
    const emptied: string[] = [];
    const left: { id: string; reason: string }[] = [];
    for (const { id } of await this.#o.trash.list()) {
      try {
        await this.#empty(id, false);
        emptied.push(id);
      } catch (error) {
        if (isDefect(error)) throw error;
        left.push({ id, reason: errorMessage(error) });
      }
    }
    await this.#sweepTpms();
    return { emptied, left };
  }

  /**
   * Finishes the restores and deletions that a restart of this host interrupted; see {@link Trash.settle}.
   */
  async settle(): Promise<void> {
    const { trash, registry, settle, owners, users } = this.#o;
    await trash.settle({
      isDefined: async (vm) => {
        await settle(vm);
        return (await registry.everywhere(vm)).length > 0;
      },
      release: (vm, paths) => owners.release(vm, paths),
      used: (paths) => users(paths),
    });
  }

  /**
   * Deletes expired entries, see {@link Trash.tidy}, and passwords of VMs that are no longer in the trash.
   */
  async tidy(): Promise<void> {
    const { trash, secrets, openChanges } = this.#o;
    await trash.tidy();
    const kept = (await trash.list()).map(({ id }) => id);
    await secrets.sweep(new Set([...kept, ...await openChanges()]));
    await this.#sweepTpms();
  }

  /** If this fails, {@link tidy} repeats it. */
  async #sweepTpms(): Promise<void> {
    const { tpm, trash, registry, inventory, log } = this.#o;
    await tpm.sweep(async (vms) => {
      // The trash comes first: a restored VM is registered before its entry goes.
      const entries = await trash.list(), gone: string[] = [];
      for (const vm of vms) {
        if (inventory.vm(vm) || entries.some(({ info }) => !info || info.vm === vm)) continue;
        if ((await registry.everywhere(vm)).length === 0) gone.push(vm);
      }
      return gone;
    }).catch((error) => logFailure(log, "warn", "cannot remove the TPM state of deleted VMs yet", error));
  }

  /** See {@link LinkedClones.damages}. A restore that has ended does not fail if this is not known. */
  async #damages(files: readonly string[], deletedAt: number): Promise<readonly string[]> {
    try {
      return await this.#o.damages(files, deletedAt);
    } catch (error) {
      if (isDefect(error)) throw error;
      return [`cannot determine whether backing files have changed: ${errorMessage(error)}`];
    }
  }

  /** The definition with its passwords, if this host has it and nothing else in it has changed since. */
  async #secretOf(id: string, xml: string): Promise<string | undefined> {
    const secretXml = (await this.#o.secrets.read(id))?.newXml;
    return secretXml !== undefined && withholdSecrets(secretXml) === xml ? secretXml : undefined;
  }

  /** If the passwords cannot be removed now, {@link tidy} removes them later. */
  async #forgetSecret(id: string): Promise<void> {
    try {
      await this.#o.secrets.remove(id);
    } catch (error) {
      logFailure(this.#o.log, "warn", "cannot forget the passwords of a deleted VM yet", error, {
        entry: id,
      });
    }
  }

  /**
   * The name of the host that has a VM according to the registry, or undefined. What is only gossiped may be
   * outdated; defining the VM checks that.
   */
  async #hostOf({ vm }: TrashInfo): Promise<string | undefined> {
    const { inventory, registry } = this.#o;
    const [recorded] = await registry.everywhere(vm);
    return recorded && (inventory.host(recorded.host)?.def.name ?? recorded.host);
  }
}
