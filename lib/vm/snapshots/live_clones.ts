// SPDX-License-Identifier: GPL-2.0-or-later
import { layersOver } from "../../domain_xml/checks/disk_files.ts";
import { jobWarning } from "../../host/exposed_vms.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import { DRY_RUN, type Mode } from "../../model/dry_run.ts";
import { Runstate } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { BACKUP_DEADLINE_S } from "../../model/storage/backup.ts";
import * as trees from "../../model/storage/snapshot_tree.ts";
import { onStorage } from "../../posix/storage_error.ts";
import { alsoAbortedBy } from "../../std/notices.ts";
import type { ChangePlan } from "../changes/change_plan.ts";
import type { Changes } from "../changes/changes.ts";
import type { LiveCloning, LiveRead, TemporarySnapshot } from "../changes/clones.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import { isCollision } from "../operations/collision.ts";
import { LayeredVm } from "./layered_vm.ts";
import type { SnapshotsOptions } from "./snapshots.ts";
import { ACTIVITIES, type Copy, type TemporarySnapshots } from "./temporary.ts";
import { beginScratchCopy, planScratchCopy, type ScratchCopyOptions } from "./scratch_copy.ts";
import { allowsFreeze } from "../../domain_xml/fs_freeze.ts";
import { supports } from "../../model/storage/disk_ref.ts";
import { allWarnings, type MessageLike, msg, safe } from "../../model/message.ts";
import { hasConnectedAgent } from "../../domain_xml/devices/standard_devices.ts";
import { isDefect } from "../../diagnostics/defect.ts";
import { unlessDisowned } from "../queue/disowning.ts";
import type { RunningWork } from "../queue/queue.ts";

const NOT_FROZEN = "the original's file systems were not frozen, so the disks are only crash-consistent";

const NAMES = { clone: "a clone", export: "an export", template: "a template" } as const;

type Options = SnapshotsOptions & ScratchCopyOptions & {
  readonly monitor: Pick<HostMonitor, "domain">;
  readonly changes: Pick<Changes, "apply">;
  readonly temporary: TemporarySnapshots;
};

/**
 * Copies a running VM from a temporary snapshot. Like a backup, the copy does not hold the VM's lock, keeps
 * its snapshots from changing, and gives way to a start or migration. After a crash, the journal undoes the
 * clone and TemporarySnapshots merges the overlays.
 */
export class LiveClones implements LiveCloning {
  constructor(private readonly o: Options) {}

  async check(
    uuid: string,
    sources: readonly string[],
    verb: string = "clone",
  ): Promise<MessageLike | undefined> {
    this.o.work.requireFree(uuid, "clone", this.o.vms.what(uuid, verb));
    await this.#locked(
      uuid,
      verb,
      DRY_RUN,
      async (vm) => {
        if (sources.some(lacksSnapshots)) await planScratchCopy(this.o, { uuid, sources, verb });
        else await this.o.temporary.checkIn(vm, sources);
      },
    );
    // Whether an agent freezes the guest only shows in the run.
    const hasAgent = hasConnectedAgent(await this.o.hypervisor.liveXml(uuid));
    return allWarnings([await this.#risk(uuid, sources), !hasAgent && await this.#crashWarning(uuid)]);
  }

  async #risk(uuid: string, sources: readonly string[]): Promise<MessageLike | undefined> {
    const xml = this.o.monitor.domain(uuid)?.xml;
    const job = sources.some(lacksSnapshots) ? "backup" : "drain";
    return xml === undefined ? undefined : await jobWarning(this.o.hypervisor, { uuid, xml }, job);
  }

  async apply(uuid: string, plan: ChangePlan, control?: OperationControl): Promise<void> {
    const sources = plan.provision.flatMap(({ disk }) => disk.source ?? []);
    const request = { uuid, sources, verb: "clone", control, onSnapshot: plan.onSnapshot };
    await this.read(request, async ({ sourceOf, check, signal }) => {
      const provision = await Promise.all(plan.provision.map(async (one) => ({
        ...one,
        disk: { ...one.disk, ...await sourceOf(one.disk.source ?? "") },
      })));
      const complete: ChangePlan["complete"] = () => check().then(() => plan.complete?.());
      await this.o.changes.apply(
        { ...plan, provision, complete },
        {
          signal,
          begun: () => control?.begun(),
          follow: (source) => control?.follow(source),
          warn: (text) => control?.warn(text),
          stoppedEarly: () => control?.stoppedEarly(),
        },
      );
    });
  }

  /** A disowned copy frees the original. Its caller still waits for it, since it may write until it ends. */
  async read<T>(request: LiveRead, task: (snapshot: TemporarySnapshot) => Promise<T>): Promise<T> {
    const cannot = msg`Cannot ${this.o.vms.what(request.uuid, request.verb)}`;
    let copying: Promise<T> | undefined;
    try {
      return await this.#read(request, (snapshot) => {
        const { signal } = snapshot;
        const check = async (): Promise<undefined> => {
          await snapshot.check();
          if (signal.aborted) throw VirtxError.wrap(signal.reason, cannot);
        };
        copying = task({ ...snapshot, check });
        return unlessDisowned(copying, signal, cannot);
      });
    } catch (error) {
      if (copying === undefined || isDefect(error)) throw error;
      // One that had passed its check is complete. An unsettled change says more than the interruption.
      return await copying.catch((own) => Promise.reject(isCollision(own) ? error : own));
    }
  }

  async #read<T>(request: LiveRead, task: (snapshot: TemporarySnapshot) => Promise<T>): Promise<T> {
    const { work } = this.o;
    const { uuid, verb, control, purpose = "clone" } = request;
    let begun: RunningWork | undefined;
    const copy = async (running: RunningWork): Promise<T> => {
      begun = running;
      const risk = await this.#risk(uuid, request.sources);
      if (risk) control?.warn(risk);
      const signal = alsoAbortedBy(control?.signal, running.signal);
      if (request.sources.some(lacksSnapshots)) return await this.#readScratchCopy(request, signal, task);
      const snapshot = await this.#locked(
        uuid,
        verb,
        {},
        (vm) => this.#take(vm, request, { running, signal }),
      );
      running.changeKind("clone-store");
      return await task(snapshot).catch((error) => {
        // The task only knows that it was cancelled.
        const isOutOfRoom = snapshot.signal.aborted && !signal.aborted;
        throw isOutOfRoom
          ? VirtxError.wrap(snapshot.signal.reason, msg`Cannot ${this.o.vms.what(uuid, verb)}`)
          : error;
      });
    };
    try {
      const label = { name: NAMES[purpose], activity: msg`it is being ${safe(ACTIVITIES[purpose])}` };
      return await work.queued(
        uuid,
        verb,
        { kind: "clone", label, deadlineMs: 1_000 * BACKUP_DEADLINE_S },
        copy,
      );
    } finally {
      if (begun) await this.o.temporary.remove(uuid, begun, { control, isQueued: false });
    }
  }

  async #readScratchCopy<T>(
    request: LiveRead,
    signal: AbortSignal,
    task: (snapshot: TemporarySnapshot) => Promise<T>,
  ): Promise<T> {
    const { hypervisor, vms, work } = this.o;
    const { uuid, verb } = request;
    await using copy = await this.#locked(uuid, verb, {}, () => beginScratchCopy(this.o, request));
    await onStorage(msg`Cannot ${vms.what(uuid, verb)}`, async () => await request.onSnapshot?.());
    if (copy.consistency === "crash") await this.#warnOfCrashConsistency(request);
    const copies = await onStorage(
      msg`Cannot ${vms.what(uuid, verb)}`,
      () => copy.ended(alsoAbortedBy(signal, work.closing)),
    );
    const sourceOf: TemporarySnapshot["sourceOf"] = async (path) => {
      const staged = copies.get(path);
      return staged ? { staged } : { layers: layersOver(await hypervisor.definition(uuid), path) };
    };
    return await task({ sourceOf, check: () => Promise.resolve(undefined), signal });
  }

  async #warnOfCrashConsistency({ uuid, control }: Pick<LiveRead, "uuid" | "control">): Promise<void> {
    const warning = await this.#crashWarning(uuid);
    if (warning) control?.warn(warning);
  }

  /** What the VM's owner has chosen needs no warning. */
  async #crashWarning(uuid: string): Promise<MessageLike | undefined> {
    return allowsFreeze(await this.o.hypervisor.definition(uuid)) ? safe(NOT_FROZEN) : undefined;
  }

  async #take(vm: LayeredVm, request: LiveRead, copy: Copy): Promise<TemporarySnapshot> {
    const { record, chains, check, signal } = await this.o.temporary.takeIn(vm, request, copy);
    if (record.consistency === "crash") await this.#warnOfCrashConsistency(request);
    const sourceOf: TemporarySnapshot["sourceOf"] = async (source) => {
      const chain = chains.get(source);
      if (chain) return { layers: chain.slice(0, -1), isSourceUnlocked: true };
      if (!record.volumes?.includes(source)) return {};
      const native = await this.o.storage.disks.native(source),
        { physicalMiB } = await native.content(source);
      const content = await native.snapshots.content(source, trees.nativeName(record));
      return { staged: { ...content, physicalMiB } };
    };
    return { sourceOf, check, signal };
  }

  async #locked<T>(uuid: string, verb: string, mode: Mode, task: (vm: LayeredVm) => Promise<T>): Promise<T> {
    const { work, vms } = this.o;
    return await work.onStorage(uuid, verb, async () => {
      await using vm = await LayeredVm.open(this.o, uuid, verb, [Runstate.running], mode);
      return await onStorage(msg`Cannot ${vms.what(uuid, verb)} while it runs`, () => task(vm));
    }, mode);
  }
}

function lacksSnapshots(path: string): boolean {
  return supports(path, "copy") && !supports(path, "snapshot");
}
