// SPDX-License-Identifier: GPL-2.0-or-later
import { isDeepStrictEqual } from "node:util";
import {
  declaredChain,
  formatOf,
  isEncrypted,
  layersOver,
  mirrorTo,
  mirrorXml,
} from "../../domain_xml/checks/disk_files.ts";
import { readMachine } from "../../domain_xml/live/difference.ts";
import { disksOf } from "../../domain_xml/live/disks.ts";
import { guestTarget, planEdit } from "../../domain_xml/live/plan.ts";
import type { DefinedDomain } from "../../host/monitor.ts";
import { Runstate } from "../../model/enums.ts";
import { patientPoll } from "../../libvirt/calls/job_poll.ts";
import { VirtxError } from "../../model/error.ts";
import { type MessageLike, msg, safe, withFields } from "../../model/message.ts";
import { leaseKey, volumeLeaseKeys } from "../../model/storage/lease_key.ts";
import type { ApplyMode, EditStep } from "../../model/live_edit.ts";
import { withKeptSettings } from "../../model/definition/settings.ts";
import { allDisks, type Disk, type Vmdef } from "../../model/vm.ts";
import { delay } from "../../std/delay.ts";
import type { ChangeOutcome } from "../interfaces/use_cases.ts";
import { type OperationControl, unlessCancelled } from "../operations/operation_handle.ts";
import { readyToOpen } from "../ownership/kept_owners.ts";
import type { DefinitionChange, GuestEditOptions } from "./guest_edit.ts";
import { GuestSteps } from "./guest_steps.ts";
import { type DefinitionObstacle, requireNone } from "./obstacles.ts";
import { needsActivation } from "../../model/storage/disk_ref.ts";
import { withMoreLeases } from "./change_plan.ts";
import { isGuarded } from "../../domain_xml/devices/leases.ts";
import { firstLeases } from "../leases/first_leases.ts";
import { whyUnleasable } from "../leases/volume_leases.ts";
import { MirrorJob, type PausedStart } from "../mirrors/mirror_job.ts";
import type { NewDisk } from "../../storage/drivers/driver.ts";
import { movedStream } from "./streamed_disks.ts";
import { beginPause, whilePaused } from "../owed/pauses.ts";

/** How often libvirt is asked whether the copy is ready. */
const LOOK_MS = 250;
const MOVE = "the move of a disk";
/** The longest pause while QEMU clears the target. Without a limit, a huge disk would take minutes. */
const CLEARING_MS = 10_000;
/** From 10.1, QEMU notices that the target is empty, and does not write the holes. */
const SKIPS_HOLES_FROM = 10_001_000;
/** QEMU 10.0 allocates the zeros that it writes to a raw file. 7.2 leaves holes. */
const ALLOCATES_ZEROS_FROM = 10_000_000;

/**
 * An update that moves one disk of a running guest to another file. QEMU copies the disk while the guest
 * keeps writing. Then the guest is paused, and goes on when libvirt, the registry and the journal name
 * the new file. So whichever file a restart uses after a crash, it has all that the guest has written.
 *
 * Of a disk that takes its snapshots along, QEMU only copies the top layer. The others are copied before.
 * The same goes for a disk that is still being streamed, whose base stays where it is.
 *
 * Fault points: `update.` and `mirroring`, `paused`, `switched`.
 */
export class LiveMove {
  readonly def: Vmdef;
  readonly #o: GuestEditOptions;
  readonly #domain: DefinedDomain;
  readonly #disk: Disk & { readonly source: string };
  readonly #target: string;
  /** The leases that the guest takes before it writes to the new disk. */
  readonly #keys: readonly string[];

  private constructor(
    o: GuestEditOptions,
    domain: DefinedDomain,
    def: Vmdef,
    { disk, target, keys }: {
      readonly disk: Disk;
      readonly target: string;
      readonly keys: readonly string[];
    },
  ) {
    this.def = def;
    this.#o = o;
    this.#domain = domain;
    this.#disk = { ...disk, source: disk.source ?? "" };
    this.#target = target;
    this.#keys = keys;
  }

  /**
   * Needs the VM's lock.
   * @throws VirtxError needs_restart: the request asks for anything but one move, now
   */
  static async begin(
    o: GuestEditOptions,
    domain: DefinedDomain,
    { old, def, mode }: { readonly old: Vmdef; readonly def: Vmdef; readonly mode: ApplyMode },
  ): Promise<LiveMove> {
    const disk = allDisks(def).find(({ source }) => source !== undefined) ?? def.osdisk;
    const { source = "" } = disk;
    const live = await o.hypervisor.liveXml(domain.uuid);
    const target = guestTarget(live, source);
    // The definition has been checked, but it may differ from the guest.
    if (isEncrypted(live, source)) {
      throw new VirtxError("conflict", msg`Cannot change VM "${old.name}": disk "${source}" is encrypted`);
    }
    const bytes = target === undefined ? 0 : await o.hypervisor.diskCapacity(domain.uuid, target);
    const first = isGuarded(domain.xml) ? [] : await firstLeases(o, { uuid: domain.uuid, live }, [disk.path]);
    const why = mode === "next" || domain.runstate !== Runstate.running || target === undefined
      ? msg`a disk is only copied while its VM is off, or moved while its guest runs with it`
      : layersOver(live, source).join() !== layersOver(domain.xml, source).join()
      ? msg`the guest has other overlays than its definition`
      : !isOnlyMove(old, def, disk)
      ? msg`while the guest runs, an update that moves a disk cannot change anything else`
      : disk.size * 2 ** 20 - bytes >= 2 ** 20
      ? msg`while the guest runs, a disk cannot be resized and moved at once`
      : needsActivation(disk.path) && bytes % 2 ** 20 !== 0
      ? msg`QEMU only mirrors to a disk of the same size, and LVM volumes have whole MiB; enlarge it first`
      : whyUnleasable(live, [disk.path], first.length > 0);
    const obstacle = {
      code: "needs_restart",
      field: "vmdef.disks",
      ...withFields("message", why ?? ""),
    } as const;
    requireNone(why === undefined ? [] : [obstacle], msg`change VM "${old.name}"`);
    // The check of the free space has to know what a full mirror writes.
    const isFull = layersOver(live, source).length === 0 && !movedStream(domain.xml, disk) &&
      holesTakeSpace(disk.path, await o.hypervisor.hypervisorVersion());
    // The mirror discards as the guest's disk does, whatever the definition says.
    const discard = disksOf(readMachine(live)).get(`disk ${source}`)?.disk.discard;
    const [osdisk = def.osdisk, ...disks] = allDisks(def)
      .map((one): NewDisk => one === disk && isFull ? { ...one, isMirror: true, skipsHoles: discard } : one);
    const keys = first.length > 0 ? first : volumeLeaseKeys([disk.path]);
    const move = { disk: { ...disk, discard }, target: target ?? "", keys };
    return new LiveMove(o, domain, { ...def, osdisk, disks }, move);
  }

  /** See GuestEdit.preview. */
  preview(): Promise<
    { readonly steps: readonly EditStep[]; readonly obstacles: readonly DefinitionObstacle[] }
  > {
    const { source, path } = this.#disk;
    const what = `move disk "${source}" to "${path}", with a short pause`;
    return Promise.resolve({ steps: [{ field: "disks", what, when: "now" }], obstacles: [] });
  }

  /** Carries the change out. It can be cancelled until the copy is ready. */
  async carryOut(
    { plan, holdLeases, apply }: DefinitionChange,
    control?: OperationControl,
  ): Promise<ChangeOutcome> {
    const { hypervisor, fault } = this.#o;
    const { uuid } = this.#domain;
    const keys = this.#keys;
    plan = withMoreLeases(plan, keys);
    const followLease = async (lease: string | undefined): Promise<void> => {
      const steps = planEdit(await hypervisor.liveXml(uuid), plan.oldXml, plan.newXml);
      await new GuestSteps(this.#o, uuid).take(steps.filter(({ key }) => key === `lease ${lease}`));
    };
    await using held = new AsyncDisposableStack();
    const [top = this.#disk.path] = layersOver(plan.newXml, this.#disk.path);
    return await apply({
      ...plan,
      provision: plan.provision.map((planned) => ({
        ...planned,
        disk: { ...planned.disk, isMirror: planned.disk.path === top },
      })),
      copies: "mirror",
      complete: async () => {
        for (const key of keys) {
          await this.#o.storage.leases.create([key], uuid);
          await followLease(key);
        }
        await this.#copy(plan.newXml, control);
        if (await hypervisor.definition(uuid) !== plan.oldXml) {
          throw this.#failure("other tools have changed its definition meanwhile; try again");
        }
        // A paused guest has no leases to give up. The new file gets its own at the next start.
        await followLease(leaseKey(this.#disk.source));
        held.use(await holdLeases());
        held.use(await beginPause(this.#o, uuid, MOVE));
        await fault?.("update.paused");
        await hypervisor.mirrors.switchOver(uuid, this.#target);
        await fault?.("update.switched");
        return await hypervisor.definitionWithSecrets(uuid);
      },
    });
  }

  /** Resolves when the new file has all data. */
  async #copy(newXml: string, control: OperationControl | undefined): Promise<void> {
    const { hypervisor, fault } = this.#o;
    const [{ uuid }, { path }] = [this.#domain, this.#disk];
    const [top = path] = layersOver(newXml, path);
    const labelled = await readyToOpen(this.#o, { uuid, xml: newXml }, this.#what);
    await using _active = needsActivation(path) ? await this.#o.storage.disks.activate(path) : undefined;
    const checkCancelled = (): void => {
      unlessCancelled(control, this.#what);
      this.#o.work.requireOpen(msg`move disk "${this.#disk.source}"`);
    };
    using job = new MirrorJob(this.#o, {
      vm: { uuid, name: this.#domain.summary.name },
      path: this.#disk.source,
      target: this.#target,
      checkCancelled,
      whilePaused: (task) => whilePaused(this.#o, uuid, MOVE, task),
    });
    const isStreamed = movedStream(this.#domain.xml, this.#disk) !== undefined;
    if (isStreamed) await this.#interruptStream();
    const isShallow = top !== path || isStreamed;
    const begin = () => hypervisor.mirrors.begin(uuid, this.#target, mirrorXml(labelled, path), isShallow);
    // All of a raw disk counts as data, so its scan can miss nothing.
    if (!isShallow && formatOf(this.#domain.xml, this.#disk.source) === "raw") await begin();
    else await job.start(begin, isShallow ? {} : this.#fullCopyStart(formatOf(newXml, path)));
    await fault?.("update.mirroring");
    control?.follow(() => job.progress);
    const poll = patientPoll(hypervisor, async () => ({
      progress: await hypervisor.mirrors.progress(uuid, this.#target),
      live: await hypervisor.liveXml(uuid),
    }));
    for (;; await delay(LOOK_MS)) {
      checkCancelled();
      const now = await poll();
      if (now === undefined) continue;
      const mirror = mirrorTo(now.live, top);
      if (mirror?.isReady) return;
      if (mirror === undefined) {
        throw this.#failure("QEMU has stopped copying: the guest has ended, or a pool is full or fails");
      }
      await job.follow(now.progress);
    }
  }

  /** A disk has only one job at a time. The new file inherits the base, and the stream goes on there. */
  async #interruptStream(): Promise<void> {
    const { hypervisor } = this.#o;
    await hypervisor.mirrors.stopPull(this.#domain.uuid, this.#target);
    if (declaredChain(await hypervisor.liveXml(this.#domain.uuid), this.#disk.source).length > 1) return;
    // A full mirror may leave out what the guest has zeroed, and a restart would then show the base there.
    throw new VirtxError("vm_busy", msg`${this.#what}: its background copy is just ending`, {
      retryAfterS: 5,
    });
  }

  /**
   * If the disk discards, QEMU clears the target before its scan, and so during the pause. A qcow2 file needs
   * all of its tables for that, which a rehearsal allocates.
   */
  #fullCopyStart(targetFormat: string | undefined): PausedStart {
    if (this.#disk.discard !== true) return {};
    const why = "its QEMU may lose writes at the start of a copy, and the new disk takes too long to clear " +
      "for a pause. Turn off the disk's discard, or upgrade QEMU, and restart the VM; or move the disk " +
      "while the VM is off";
    return { rehearses: targetFormat === "qcow2", limit: { ms: CLEARING_MS, error: this.#failure(why) } };
  }

  get #what(): MessageLike {
    return msg`Cannot move disk "${this.#disk.source}" of VM "${this.#domain.summary.name}"`;
  }

  #failure(why: string): VirtxError {
    return new VirtxError("conflict", msg`${this.#what}: ${safe(why)}`);
  }
}

/** Whether a full mirror to this file needs more than the disk's data. @param qemu its version */
function holesTakeSpace(path: string, qemu: number): boolean {
  return qemu < SKIPS_HOLES_FROM && (path.endsWith(".qcow2") || qemu >= ALLOCATES_ZEROS_FROM);
}

/** Whether the definitions only differ in the file of this disk. */
function isOnlyMove(old: Vmdef, def: Vmdef, moved: Disk): boolean {
  const comparable = (def: Vmdef) => ({
    ...def,
    osdisk: undefined,
    disks: allDisks(def).map(({ path, source, ...disk }) =>
      (source ?? path) === moved.source
        ? { ...disk, path: moved.source, size: 0, man: 0, prov: 0 }
        : { ...disk, path, source, size: 0 }
    ),
  });
  const kept = withKeptSettings({ ...old, ...def }, old);
  return isDeepStrictEqual(comparable(old), comparable(kept));
}
