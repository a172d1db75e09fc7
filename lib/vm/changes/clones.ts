// SPDX-License-Identifier: GPL-2.0-or-later
import { cloneXml } from "../../domain_xml/copies/clone.ts";
import { layersOver, plainImageProblem } from "../../domain_xml/checks/disk_files.ts";
import { editDomainXml } from "../../domain_xml/edit/edit.ts";
import { lockedScreensWarning } from "../../domain_xml/secrets.ts";
import { hasLocalTpm } from "../../domain_xml/copies/left_behind.ts";
import { variablesFile } from "../../domain_xml/copies/variables.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { hostFileProblem, needsActivation, supports } from "../../model/storage/disk_ref.ts";
import { Runstate } from "../../model/enums.ts";
import { type FieldIssue, fieldIssue, VirtxError } from "../../model/error.ts";
import { allDisks, type Vmdef } from "../../model/vm.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { MeasuredContent } from "../../storage/content.ts";
import type { NewDisk } from "../../storage/drivers/driver.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { LocalVms } from "../local/local_vms.ts";
import { readable } from "../local/readable.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import type { DiskOwners } from "../ownership/disk_owners.ts";
import type { VmHolders } from "../ownership/vm_holders.ts";
import type { ChangePlan } from "./change_plan.ts";
import { watchSources } from "./copies.ts";
import { requireKnownLayers, requireRolledBack } from "./layered_disks.ts";
import type { SharedDefinitions } from "./shared_definitions.ts";
import type { VmWork } from "./work.ts";
import { copyNotes } from "../../model/definition/second_vm.ts";
import { showDomain } from "../../domain_xml/show.ts";
import { changesFirmware } from "../../model/definition/firmware.ts";
import { type MessageLike, msg, safe } from "../../model/message.ts";
import { requireNoStream } from "../../domain_xml/copies/streams.ts";

/** Dependencies of {@link Original}. */
export interface OriginalOptions {
  readonly hypervisor: Hypervisor;
  readonly monitor: HostMonitor;
  readonly storage: Pick<Storage, "contents" | "layers" | "variables">;
  readonly vms: LocalVms;
  readonly work: VmWork;
  readonly holders: VmHolders;
  readonly owners: Pick<DiskOwners, "requireOwn">;
  readonly shared: SharedDefinitions;
}

/** Which disks of a running VM are read, and for what. */
export interface LiveRead {
  readonly uuid: string;
  readonly sources: readonly string[];
  readonly verb: string;
  /** Default: clone. */
  readonly purpose?: "clone" | "export" | "template";
  readonly control?: OperationControl | undefined;
  /** Reads the state that belongs to the disks, such as UEFI variables, before the guest changes it. */
  readonly onSnapshot?: (() => Promise<void>) | undefined;
}

export interface TemporarySnapshot {
  /** Where it has a disk's content. Empty for a disk that the guest does not write to. */
  readonly sourceOf: (path: string) => Promise<Pick<NewDisk, "layers" | "staged" | "isSourceUnlocked">>;
  /** Throws if its files have changed. Call it after the copy. */
  readonly check: () => Promise<undefined>;
  readonly signal: AbortSignal;
}

/** Copies the disks of running VMs. */
export interface LiveCloning {
  apply(original: string, plan: ChangePlan, control?: OperationControl): Promise<void>;
  /** The dry run. Returns its warning. */
  check(original: string, sources: readonly string[], verb?: string): Promise<MessageLike | undefined>;
  read<T>(request: LiveRead, task: (snapshot: TemporarySnapshot) => Promise<T>): Promise<T>;
}

/**
 * A VM of this host that is being copied while it is off. Its lock is not held meanwhile, so that many clones
 * can be made at once. The copy fails if the VM has run before all disks were read.
 */
export class Original {
  private constructor(
    private readonly o: OriginalOptions,
    /** Its definition, without passwords. */
    readonly xml: string,
    /** See {@link watchSources}. */
    readonly requireUnchanged: () => Promise<undefined>,
    /** Stays the same until its files are written to or replaced. LVM volumes cannot tell that. */
    readonly stamp: string | undefined,
    /** Those that {@link requireUnchanged} watches. */
    readonly files: readonly string[],
    /** Its UUID if it runs. Only {@link LiveCloning} can copy its disks then. */
    readonly running?: string,
  ) {}

  /** @throws VirtxError not_found; conflict: it is not off */
  static async read(
    o: OriginalOptions,
    uuid: string,
    verb: string,
    isDryRun = false,
    mayRun = false,
  ): Promise<Original> {
    const { hypervisor, vms, work, holders, owners } = o;
    const what = vms.what(uuid, verb);
    return await work.onStorage(uuid, verb, async () => {
      const domain = await vms.require(uuid, verb, mayRun ? [...OFF, Runstate.running] : OFF);
      requireNoStream(domain.xml, what);
      if (domain.runstate === Runstate.running) {
        const xml = await hypervisor.definition(uuid);
        readable({ ...domain, xml }, verb);
        return new Original(o, xml, () => Promise.resolve(undefined), "", [], uuid);
      }
      await holders.requireIdle(uuid, verb, { isDryRun });
      const xml = await hypervisor.definition(uuid);
      await owners.requireOwn({ ...domain, xml }, verb, { isDryRun });
      if ((await hypervisor.kept(uuid)).managedSave) {
        const why =
          msg`it has a managed save image, so its disks are not complete; start it and shut it down first`;
        throw new VirtxError("conflict", msg`Cannot ${what}: ${why}`);
      }
      await onStorage(
        msg`Cannot ${what}`,
        () => requireKnownLayers(o.storage.layers, xml).then(() => requireRolledBack(xml)),
      );
      const files = allDisks(readable({ ...domain, xml }, verb).def).map(({ path }) => path)
        .filter((path) => supports(path, "copy")).flatMap((path) => [...layersOver(xml, path), path]);
      const check = await watchSources(o, uuid, files, what);
      const times = await Promise.all(
        files.map(async (path) => `${path} ${await o.storage.contents.stamp(path)}`),
      );
      return new Original(o, xml, check, files.some(needsActivation) ? undefined : times.join(), files);
    }, { isDryRun });
  }

  /** For a caller that supplies the content of the disks, and watches them. */
  static ofDefinition(o: OriginalOptions, xml: string): Original {
    return new Original(o, xml, () => Promise.resolve(undefined), undefined, []);
  }

  /** What the guest would see of these disks. Throws as {@link requirePlain}. */
  async contents(paths: readonly string[]): Promise<readonly MeasuredContent[]> {
    this.requirePlain(paths);
    return await Array.fromAsync(
      paths,
      (path) => this.o.storage.contents.ofDisk(path, layersOver(this.xml, path)),
    );
  }

  /** @throws VirtxError conflict: one of these disks is no plain image file */
  requirePlain(paths: readonly string[]): void {
    for (const path of paths) {
      const problem = supports(path, "copy")
        ? plainImageProblem(this.xml, path)
        : hostFileProblem(path) ?? msg`is not an image file`;
      if (problem !== undefined) throw new VirtxError("conflict", msg`disk "${path}" ${safe(problem)}`);
    }
  }

  /** What a clone lacks, or inherits unexpectedly. */
  warnings(uuid: string, def: Vmdef): readonly FieldIssue[] {
    const tpm =
      "the clone gets an empty TPM, so a disk that is encrypted by the TPM asks for its recovery key";
    return [
      hasLocalTpm(this.xml) ? tpm : undefined,
      lockedScreensWarning(uuid, this.xml),
      ...copyNotes(showDomain(uuid, this.xml).def, def),
    ]
      .flatMap((message) => message === undefined ? [] : [fieldIssue("clone_of", safe(message))]);
  }

  /**
   * The parts of the change that creates the clone.
   * @throws VirtxError conflict: it would have something of the host
   */
  plan(
    uuid: string,
    def: Vmdef,
    context = this.o.monitor.context(def.firmware),
  ): { readonly newXml: string } & Pick<ChangePlan, "copies" | "complete" | "onSnapshot"> {
    const variables = changesFirmware(def, showDomain(uuid, this.xml).def)
      ? undefined
      : variablesFile(this.xml);
    const newXml = editDomainXml(cloneXml(this.xml, uuid), def, context);
    const reaching = this.o.shared.reachesOut(newXml).join("; ");
    if (reaching !== "") {
      throw new VirtxError(
        "conflict",
        msg`Cannot create VM "${def.name}": it would use host resources that guests may not access:
          ${reaching}`,
      );
    }
    const store = this.o.storage.variables;
    let atSnapshot: Uint8Array<ArrayBuffer> | undefined;
    return {
      newXml,
      copies: "files",
      onSnapshot: async () => {
        if (variables !== undefined) atSnapshot = await store.read(variables);
      },
      complete: async () => {
        // Many systems only boot by an entry in them.
        if (atSnapshot) await store.installFirst(uuid, atSnapshot);
        else if (variables !== undefined) await store.copy(uuid, variables);
        return await this.requireUnchanged();
      },
    };
  }
}
