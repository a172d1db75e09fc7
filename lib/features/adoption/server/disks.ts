// SPDX-License-Identifier: GPL-2.0-or-later
import { dirname } from "node:path/posix";
import * as z from "zod";
import type { Core } from "../../../daemon/feature.ts";
import { markChange, readMark } from "../../../domain_xml/marks.ts";
import { parseAllDisks } from "../../../domain_xml/parse.ts";
import { withholdSecrets } from "../../../domain_xml/secrets.ts";
import { OFF } from "../../../model/cluster/desired_state.ts";
import type { Mode } from "../../../model/dry_run.ts";
import { Runstate } from "../../../model/enums.ts";
import { VirtxError } from "../../../model/error.ts";
import { isPoolPath } from "../../../model/storage/pool.ts";
import { onStorage } from "../../../posix/storage_error.ts";
import type { FaultHook } from "../../../std/fault.ts";
import { parseIfJson } from "../../../std/json.ts";
import type { DiskAdoption } from "../../../vm/interfaces/hooks.ts";
import type { AdoptedDirectory } from "../model/directory.ts";
import { adoptedDirectories } from "./mount_units.ts";
import { type AdoptionPlan, isSameFile, planAdoption, planUndo } from "./plan.ts";
import { type PathChange, withPaths } from "./sources.ts";

const VERB = "change the disk paths of";

/** The mark of files that may have both names. `to` stays if the definition has the disk `path`. */
const Renames = z.array(
  z.object({ from: z.string().refine(isPoolPath), to: z.string().refine(isPoolPath), path: z.string() }),
);

/**
 * Changes the paths of a VM's disks as a journaled update. A file that is renamed has both names meanwhile,
 * so the VM can start whichever way a crash is settled.
 *
 * Fault points: those of an update, and `adoption.` with `linked`, `translated`, `unlinked`.
 */
export class AdoptedDisks implements DiskAdoption {
  /** The pools that are being given up, and so take no more disks. */
  readonly closing = new Set<string>();

  constructor(private readonly core: Core, private readonly fault: FaultHook | undefined) {}

  async preview(vm: string): ReturnType<DiskAdoption["preview"]> {
    const { changes, skipped } = await onStorage(this.#cannot(vm), () => this.#plan(vm));
    const adopted = new Map(
      changes.map((
        { from, to, rename },
      ) => [from, `disk ${from} is adopted as ${to}${rename ? ", which renames its file" : ""}`]),
    );
    return { adopted, skipped };
  }

  async adopt(vm: string): Promise<void> {
    const { changes } = await onStorage(this.#cannot(vm), async () => {
      await this.#endRenames(vm);
      return await this.#plan(vm);
    });
    await this.#change(vm, changes);
  }

  /** Has a VM use its disks in the directory again. */
  async undo(vm: string, adopted: AdoptedDirectory, mode: Mode = {}): Promise<void> {
    await this.core.vms.primitives.work.onStorage(vm, VERB, async () => {
      await this.#change(vm, await planUndo(this.core, vm, adopted), mode);
    }, mode);
  }

  async recover(vm: string): Promise<void> {
    await this.core.vms.primitives.work.onStorage(
      vm,
      VERB,
      () => onStorage(this.#cannot(vm), () => this.#endRenames(vm)),
    );
  }

  /** Defining a VM that has no guest gives libvirt its present paths. */
  async dropFormerPaths(vm: string): Promise<void> {
    const { hypervisor } = this.core;
    const xml = await hypervisor.definitionWithSecrets(vm);
    await hypervisor.replaceDefinition(vm, xml, xml, { validates: false });
  }

  async #plan(vm: string): Promise<AdoptionPlan> {
    const directories = (await adoptedDirectories()).filter(({ pool }) => !this.closing.has(pool));
    return await planAdoption(this.core, vm, directories);
  }

  async #change(vm: string, changes: readonly PathChange[], mode: Mode = {}): Promise<void> {
    if (changes.length === 0) return;
    const { vms, work, holders } = this.core.vms.primitives;
    work.requireFree(vm, "snapshot", vms.what(vm, VERB));
    const isRenaming = changes.some(({ rename }) => rename);
    await vms.require(vm, VERB, isRenaming ? OFF : [...OFF, Runstate.running, Runstate.paused]);
    await holders.require(vm, VERB, mode);
    if (mode.isDryRun) return;
    try {
      await onStorage(this.#cannot(vm), async () => {
        if (isRenaming) await this.#beginRenames(vm, changes);
        await this.#define(vm, changes);
        await this.#endRenames(vm);
      });
    } finally {
      await vms.refresh(vm);
    }
  }

  async #define(vm: string, changes: readonly PathChange[]): Promise<void> {
    const { hypervisor, vms: { primitives } } = this.core;
    const hasGuest = await hypervisor.isActive(vm);
    const secretXml = await hypervisor.definitionWithSecrets(vm);
    const oldXml = withholdSecrets(secretXml) ?? await hypervisor.definition(vm);
    const newXml = withPaths(oldXml, changes, hasGuest);
    await primitives.changes.apply({
      op: "update",
      vm,
      oldXml,
      newXml,
      // Also without passwords: recovery takes no host paths from the shared journal alone.
      secret: { oldXml: secretXml, newXml: withPaths(secretXml, changes, hasGuest) },
      provision: [],
      remove: new Map(),
      verify: async () => {
        if (await hypervisor.isActive(vm) !== hasGuest) {
          throw new VirtxError("conflict", "it was started or stopped meanwhile; try again");
        }
        if (!hasGuest) return;
        // From here on the guest is seen with the new paths, so recovery finishes the change.
        await hypervisor.setMetadata(vm, {
          ...markChange("formerPaths", readMark(newXml, "formerPaths")),
          live: "only",
        });
        await this.fault?.("adoption.translated");
      },
    });
  }

  async #beginRenames(vm: string, changes: readonly PathChange[]): Promise<void> {
    const { hypervisor, files } = this.core;
    const renames = changes.flatMap(({ rename, to }) => rename ? { ...rename, path: to } : []);
    await hypervisor.setMetadata(vm, markChange("renaming", JSON.stringify(renames)));
    for (const { from, to } of renames) {
      await files.link(from, to);
      await files.syncDirectory(dirname(to));
      await this.fault?.("adoption.linked");
    }
  }

  /** Removes the name that the VM does not use, of each file that has both. */
  async #endRenames(vm: string): Promise<void> {
    const { hypervisor, files, storage } = this.core;
    const xml = await hypervisor.definition(vm);
    const mark = readMark(xml, "renaming");
    if (mark === undefined) return;
    for (const { from, to, path } of Renames.safeParse(parseIfJson(mark)).data ?? []) {
      await storage.pools.requireMounted(to);
      const areSiblings = from !== to && dirname(from) === dirname(to);
      if (!areSiblings || !await isSameFile(this.core, from, to)) continue;
      await files.unlink(parseAllDisks(xml).some((disk) => disk.path === path) ? from : to);
      await files.syncDirectory(dirname(to));
      await this.fault?.("adoption.unlinked");
    }
    await hypervisor.setMetadata(vm, markChange("renaming", undefined));
  }

  #cannot(vm: string): string {
    return `Cannot ${this.core.vms.primitives.vms.what(vm, VERB).text}`;
  }
}
