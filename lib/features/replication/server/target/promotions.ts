// SPDX-License-Identifier: GPL-2.0-or-later
import { tpmOf } from "../../../../domain_xml/copies/left_behind.ts";
import { parseDomainXml } from "../../../../domain_xml/parse.ts";
import { isKeptNet } from "../../../../model/definition/kept.ts";
import { DRY_RUN, type Mode } from "../../../../model/dry_run.ts";
import { Runstate } from "../../../../model/enums.ts";
import { errorDetail, ignoring, orRefusal, VirtxError } from "../../../../model/error.ts";
import { reportEffects } from "../../../../vm/operations/effect_reports.ts";
import { parentOf } from "../../../../posix/files.ts";
import { IMAGE_DIRECTORY_MODE } from "../../../../storage/image_files.ts";
import { nameBelowRoot, splitName } from "../../../../storage/location.ts";
import { Generations } from "../../../../vm/changes/generations.ts";
import type { WorkflowControl } from "../../../../vm/operations/operation_handle.ts";
import type * as z from "../../../../wire/zod.ts";
import type { Point } from "../../model/points.ts";
import { mapped, START_ALONE_RISK } from "../../model/settings.ts";
import type { PromoteOptions } from "../../schema/api.ts";
import type { Remote, Replication } from "../../schema/objects.ts";
import { type Outcome, type Takeover, type TakeoverCheck } from "../../schema/protocol.ts";
import { fenceRemote } from "../remotes/fences.ts";
import type { Remotes } from "../remotes/remotes.ts";
import { replaceRecord, type Site } from "../common/site.ts";
import {
  bitmapOf,
  diskCheckpoint,
  switchoverTransfers,
  UNTRACKED,
  withCheckpoint,
  writeTracking,
} from "../common/tracking.ts";
import { requireNoWeakening } from "../common/source_facts.ts";
import { allocateThickDisks } from "./arriving_disks.ts";
import { departureOf, localDefinition, planPromotion, type PromotionPlan, reversed } from "./definition.ts";
import { type ForeseenTakeover, planFirstTakeover } from "./first_takeover.ts";
import { requireCurrent } from "./receiver.ts";
import { memoryMiBOf, requireAcceptsMemory, requireResumable } from "./arriving_memory.ts";
import { finishResuming, hasNeverRun, type MovedDisk, undefine } from "./resumption.ts";
import { type OpenSession, pointOf, type Replicas } from "./replicas.ts";
import { endReservation } from "./reservations.ts";
import { alsoAbortedBy } from "../../../../std/notices.ts";
import { ranAtSource, sourceFacts } from "../../model/source_state.ts";
import { joined, type MessageLike, msg } from "../../../../model/message.ts";
import { SourceRequests } from "./source_requests.ts";
import { arrivalOf, certainLosses, foreseenLosses } from "./losses.ts";
import { withSealedUserData } from "../../../../vm/changes/user_data.ts";

type Promotion = NonNullable<Replication["promotion"]>;
type Request = z.DataOf<typeof PromoteOptions>;

interface Terms extends Pick<Promotion, "starts" | "isFinal"> {
  /** See ArrivingMemory.load. */
  readonly load?: ((beforeResume: () => Promise<void>) => Promise<void>) | undefined;
}

const BY_WORD = "the source's word";

/**
 * Turns replicas into VMs. Fault points: `promotion.` and `recorded`, `moved`, `defined`, `loaded`, `raised`,
 * `done`.
 */
export class Promotions {
  readonly requests: SourceRequests;
  readonly #site: Site;
  readonly #remotes: Remotes;
  readonly #replicas: Replicas;

  constructor(site: Site, remotes: Remotes, replicas: Replicas) {
    this.#site = site;
    this.#remotes = remotes;
    this.#replicas = replicas;
    this.requests = new SourceRequests(remotes);
  }

  /**
   * Promotes a replica for an administrator. The lock is held from the question to the source until the
   * record is written, so a source that has yielded cannot be told in between that nothing has happened.
   * @returns warnings
   */
  async promote(
    vm: string,
    request: Request,
    control?: WorkflowControl,
    mode: Mode = {},
  ): Promise<readonly string[]> {
    const replicas = this.#replicas;
    const known = await this.#replica(vm);
    const { name } = known;
    const refuse = (error: unknown): never => {
      throw VirtxError.wrap(error, `Cannot promote replica "${name}"`);
    };
    const { silence, notes: [...notes] } = await this.#fetchRest(known, request, control, mode).catch(refuse);
    if (sourceFacts(known)?.state === "deleted") notes.push("it had been deleted at its source");
    if (known.discardedAt !== undefined) {
      notes.push("its source has ended the replication, and no longer asks before it starts the VM");
    }
    let starts = request.start ?? true;
    const warnings = await replicas.exclusively(vm, `promote replica "${name}"`, async () => {
      const record = await this.#replica(vm);
      if (record.role === "promoting") return mode.isDryRun ? [] : await this.#finish(record);
      const { point, plan } = await this.#plan(record, request.point, request);
      const proof = await this.#prove(record, request, mode, silence);
      if (proof !== BY_WORD && record.settings.startalone) notes.push(START_ALONE_RISK);
      if (starts && request.keep_stopped && !ranAtSource(record, proof === BY_WORD)) {
        starts = false;
        notes.push("it stays off, as it was at its source");
      }
      const effects = await this.#site.associations.effectsOf({
        uuid: vm,
        before: undefined,
        after: plan.def,
      });
      if (mode.isDryRun) return [...await foreseenLosses(this.#site, record, plan), ...plan.warnings];
      this.#site.log.warn("promoting a replica", {
        vm,
        name,
        proof,
        taken: new Date(point.taken).toISOString(),
      });
      const arisen = await this.#begin(record, point, plan, { starts });
      reportEffects(effects);
      return [...plan.warnings, ...arisen];
    }).catch(refuse);
    const failure = starts && !mode.isDryRun ? await this.#start(vm, control) : undefined;
    if (failure) control?.leftUndone(failure);
    return [...notes, ...warnings];
  }

  /** The checks of {@link takeOver}, for a source that has not stopped its guest yet. */
  async checkTakeover(
    remote: Remote,
    vm: string,
    request: z.DataOf<typeof TakeoverCheck>,
  ): Promise<z.DataOf<typeof Outcome>> {
    const { generation, xml, keepsFirewall, reported, guest } = request;
    return await this.#replicas.exclusively(vm, "check a switchover", async () => {
      const stored = await this.#site.replications.of(vm);
      if (stored?.remote === remote.id) requireCurrent(stored, generation);
      if (guest) requireAcceptsMemory(remote);
      const { record, point, plan, sent } = await this.#foresee(remote, vm, stored, request);
      if (plan.hindrances.length > 0) throw new VirtxError("conflict", joined(plan.hindrances, "; "));
      if (keepsFirewall) requireNoWeakening(plan.losses);
      if (guest) {
        await requireResumable(this.#site, guest, { sent, local: plan.xml });
        await this.#replicas.store(vm)
          .requirePool(point.disks[0]?.pool ?? remote.pool, memoryMiBOf(xml ?? plan.xml));
      }
      if (stored) this.#replicas.announced.add(vm);
      // The VM will ask its former cluster before it starts here.
      await this.#remotes.greet(remote).catch((error) => {
        throw new VirtxError("conflict", msg`it cannot reach this cluster: ${errorDetail(error)}`);
      });
      const losses = await foreseenLosses(this.#site, { ...record, reported }, plan);
      const associations = await this.#site.associations.inThisCluster({ uuid: vm, def: plan.def });
      return { losses, warnings: plan.warnings, associations, comparesFirewalls: true };
    });
  }

  /** Promotes the last point of a source that has yielded. Needs the lock. */
  async takeOver(
    open: OpenSession,
    { point: id, starts, keepsFirewall, guest, isFinal }: z.DataOf<typeof Takeover>,
  ): Promise<readonly string[]> {
    const { record } = open;
    // It has to outlast the session.
    await using memory = open.memory;
    open.memory = undefined;
    const { point, plan } = await this.#planTakeover(record, id);
    if (keepsFirewall) requireNoWeakening(plan.losses);
    if (guest && !memory) throw new VirtxError("conflict", "the guest's memory has not arrived");
    if (guest) {
      const sent = await this.#replicas.store(record.vm).definition(point);
      await requireResumable(this.#site, guest, { sent, local: plan.xml });
    }
    const load = guest && memory && memory.load.bind(memory, record.vm, guest);
    return [...plan.warnings, ...await this.#begin(record, point, plan, { starts, isFinal, load })];
  }

  /** Finishes or undoes a promotion that a crash has interrupted. */
  async resume(vm: string): Promise<void> {
    const starts = await this.#replicas.exclusively(vm, "promote a replica", async () => {
      const record = await this.#site.replications.of(vm);
      if (record?.isResuming) {
        await this.#replicas.remove(vm); // with its copy of the guest's memory
        return await finishResuming(this.#site, vm) === false;
      }
      if (record?.role !== "promoting") return false;
      await this.#finish(record);
      return record.promotion?.starts;
    });
    const isOff = this.#site.monitor.domain(vm)?.runstate !== Runstate.running;
    const failure = starts && isOff ? await this.#start(vm) : undefined;
    if (failure) throw failure;
  }

  /** Returns why the promoted VM has not started. */
  async start(vm: string): Promise<string | undefined> {
    const isResumed = await this.#replicas.exclusively(
      vm,
      "resume a guest",
      () => finishResuming(this.#site, vm),
    );
    if (isResumed) return undefined;
    const failure = await this.#start(vm);
    return failure?.message ?? (isResumed === false ? "it has booted without its memory" : undefined);
  }

  async #start(vm: string, control?: WorkflowControl): Promise<VirtxError | undefined> {
    const { monitor, owed, useCases } = this.#site;
    using _held = owed.hold(vm, "start");
    try {
      await useCases.boot(vm, { cloud_init: [] }, control);
    } catch (error) {
      if (!(error instanceof VirtxError)) throw error;
      if (monitor.domain(vm)?.runstate === Runstate.running) return undefined;
      owed.report(vm, "start", error.detail);
      return error;
    }
  }

  async #replica(vm: string): Promise<Replication> {
    const record = await this.#site.replications.of(vm);
    if (record === undefined) throw new VirtxError("not_found", `There is no replica ${vm}`);
    if (record.role === "replica" || record.role === "promoting") return record;
    throw new VirtxError("conflict", `This cluster has VM "${record.name}" itself, not its replica`);
  }

  async #plan(
    record: Replication,
    id: string | undefined,
    choices: Parameters<typeof planPromotion>[4],
  ): Promise<{ readonly point: Point; readonly plan: PromotionPlan }> {
    const store = this.#replicas.store(record.vm);
    this.#replicas.requireNoDrill(record.vm);
    const manifest = await store.read();
    const point = pointOf(manifest, id);
    for (const disk of point.disks) await store.content(disk);
    await store.machineState(point);
    const plan = await planPromotion(this.#site, store, record, point, choices);
    const loss = point.id === manifest.points.at(-1)?.id ? [] : ["its newer points are deleted permanently"];
    const doubt = point.isSuspect ? ["the replica was found to be wrong while it had this point"] : [];
    // A switchover makes up for that.
    const isChecked = manifest.verified || manifest.wasCompared || choices.isSwitchover;
    if (!isChecked) doubt.push("the replica was never verified against its source");
    return { point, plan: { ...plan, warnings: [...doubt, ...loss, ...plan.warnings] } };
  }

  async #planTakeover(
    record: Replication,
    id: string | undefined,
    latestXml?: string,
  ): Promise<{ point: Point; plan: PromotionPlan }> {
    await this.#requireNoTrash(record.remote);
    const planned = await this.#plan(record, id, { isSwitchover: true, latestXml });
    requirePortable(await this.#replicas.store(record.vm).definition(planned.point));
    return planned;
  }

  /** Plans a takeover from the latest point, or else from what the first cycle will bring. */
  async #foresee(
    remote: Remote,
    vm: string,
    stored: Replication | undefined,
    { generation, xml, settings, disks }: z.DataOf<typeof TakeoverCheck>,
  ): Promise<ForeseenTakeover> {
    const store = this.#replicas.store(vm);
    const isOwn = stored?.remote === remote.id;
    if (disks && xml !== undefined && settings && !(isOwn && (await store.read()).points.length > 0)) {
      await this.#requireNoTrash(remote.id);
      const foreseen = await planFirstTakeover(this.#site, store, remote, stored, {
        vm,
        generation,
        xml,
        settings,
        disks,
      });
      requirePortable(xml);
      return foreseen;
    }
    if (!isOwn) throw new VirtxError("conflict", "it has no replica of the VM yet");
    const record = { ...stored, ...settings && { settings } };
    const { point, plan } = await this.#planTakeover(record, undefined, xml);
    return { record, point, plan, sent: await store.definition(point) };
  }

  /** A promotion deletes all other points, so only this cluster may decide on one. */
  async #requireNoTrash(remote: string): Promise<void> {
    if (!(await this.#remotes.withId(remote))?.trashDays) return;
    throw new VirtxError(
      "conflict",
      msg`it keeps earlier points in a trash, which a switchover would delete; stop the VM, and run
        [remote virtx replica promote] there`,
    );
  }

  /** Has a source that answers send its remaining writes. `silence` is why it does not answer. */
  async #fetchRest(
    record: Replication,
    request: Request,
    control: WorkflowControl | undefined,
    mode: Mode,
  ): Promise<{ readonly silence?: VirtxError; readonly notes: readonly string[] }> {
    if (record.role !== "replica" || request.point !== undefined) return { notes: [] };
    const silence = await this.requests.release(record, Boolean(request.fence || request.confirm), DRY_RUN);
    if (silence) return { silence, notes: [] };
    // A promotion that will be refused should not cost the oldest point.
    await this.#replicas.exclusively(
      record.vm,
      "check a promotion",
      () => this.#plan(record, undefined, request),
    );
    const signal = alsoAbortedBy(control?.signal, this.#site.work.closing);
    return { notes: (await this.requests.lastCycle(record, signal, mode)).map(String) };
  }

  /** Makes sure that the source does not run the VM, and returns how that is known. */
  async #prove(
    record: Replication,
    { fence, confirm }: Request,
    mode: Mode,
    knownSilence?: VirtxError,
  ): Promise<string> {
    const silence = knownSilence ?? await this.requests.release(record, Boolean(fence || confirm), mode);
    if (silence === undefined) return BY_WORD;
    if (fence) await fenceRemote(this.#site, this.#remotes, await this.#remotes.withId(record.remote), mode);
    if (fence || confirm) return fence ? "fence devices" : "a confirmation";
    const way = "if you know that it is not running there, use --confirm-down; or use --fence";
    throw new VirtxError("conflict", msg`${silence.detail}; ${way}`);
  }

  async #begin(
    record: Replication,
    point: Point,
    plan: PromotionPlan,
    { starts, isFinal, load }: Terms,
  ): Promise<readonly string[]> {
    const { name, networks, paths, isSwitchover, linksDown } = plan;
    const hasMemory = load && true;
    const promotion = {
      point: point.id,
      name,
      networks,
      paths,
      isSwitchover,
      linksDown,
      starts,
      hasMemory,
      isFinal,
    };
    await this.#replicas.endSession(record.vm);
    if (!await replaceRecord(this.#site, record, { role: "promoting", promotion })) {
      throw new VirtxError("conflict", "its record has changed meanwhile");
    }
    await this.#site.fault?.("promotion.recorded");
    return [
      ...certainLosses(record, plan),
      ...await this.#finish({ ...record, role: "promoting", promotion }, load),
    ];
  }

  /** Each step may be repeated. The generation is raised last, so a refusal can still undo everything. */
  async #finish(record: Replication, load?: Terms["load"]): Promise<readonly string[]> {
    const { hypervisor, monitor, fault, log } = this.#site;
    const { vm, promotion } = record;
    if (promotion === undefined) throw new VirtxError("conflict", "its record is damaged");
    const store = this.#replicas.store(vm);
    const manifest = await store.read();
    const chosen = { ...manifest, points: [pointOf(manifest, promotion.point)], incoming: undefined };
    const merged = await store.compact(await store.write(chosen), { isUrgent: true, hasMemory: !!load });
    const point = pointOf(merged, promotion.point);
    const saved = await store.definition(point);
    if (monitor.domain(vm) === undefined) {
      const refusal = await orRefusal(this.#define(record, saved, point, promotion));
      if (refusal instanceof VirtxError) {
        await this.#undo(record, point, promotion);
        throw refusal;
      }
    }
    await fault?.("promotion.defined");
    const { isSwitchover, isFinal, name, paths } = promotion;
    const disks = this.#moves(vm, point, promotion);
    const handBack = async (why: MessageLike): Promise<never> => {
      await undefine(this.#site, vm, disks);
      await this.#undo(record, point, promotion);
      throw new VirtxError("conflict", msg`it cannot resume the guest: ${why}`);
    };
    if (promotion.hasMemory && !load && await hasNeverRun(this.#site, vm, disks)) {
      await handBack("virtxd ended first");
    }
    const { arrived, xml, warnings } = await this.#site.work.onStorage(vm, "promote", async () => {
      // An interrupted creation has just been settled, perhaps by its undo.
      const xml = await hypervisor.definition(vm);
      const { def } = parseDomainXml(xml);
      const verification = { verified: manifest.verified ?? 0 };
      const transfers = switchoverTransfers(point.id, Object.keys(paths));
      const tracking = isSwitchover
        ? await withCheckpoint(this.#site, { ...UNTRACKED, verification, transfers }, point.id, paths)
        : UNTRACKED;
      await writeTracking(this.#site, vm, tracking);
      return { arrived: def, xml, warnings: await allocateThickDisks(this.#site, def) };
    });
    let isRaised = false;
    const raise = async (): Promise<void> => {
      // Its source has stopped the guest, and can no longer give it back.
      if (isSwitchover && promotion.starts) {
        await this.#site.owed.owe(vm, { action: "start", job: "a switchover" });
      }
      isRaised = true; // also if the write only seems to fail
      await replaceRecord(this.#site, record, {
        role: "source",
        reported: undefined,
        discardedAt: undefined,
        losses: undefined,
        linksDown: promotion.linksDown,
        name,
        generation: record.generation + 1,
        ...await reversed(this.#site, record, point, { sent: parseDomainXml(saved).def, arrived }),
        // The former source keeps its disks as the first point.
        isArmed: isSwitchover && !isFinal,
        isEnding: isFinal,
        isResuming: load && true,
        origin: isSwitchover ? point.id : undefined,
        promotion: undefined,
      });
    };
    // The guest only runs once the generation is raised. Until then, its source can still resume it.
    const refusal = load && await orRefusal(load(async () => {
      await fault?.("promotion.loaded");
      await endReservation(this.#site, vm);
      await raise();
      await fault?.("promotion.raised");
    }));
    if (refusal) {
      if (!isRaised && await hasNeverRun(this.#site, vm, disks)) await handBack(errorDetail(refusal));
      if (isRaised && (await this.#site.replications.of(vm))?.role !== "source") throw refusal;
    }
    await endReservation(this.#site, vm);
    const losses = await this.#site.associations.arrived(arrivalOf(record, { def: arrived, xml }));
    if (!isRaised) await raise();
    await fault?.("promotion.done");
    await this.#replicas.remove(vm);
    await this.#site.departedDevices.change(vm, () => undefined).catch(ignoring("conflict"));
    log.info("replica promoted", { vm, name, generation: record.generation + 1 });
    return [...losses, ...warnings, ...refusal ? [errorDetail(refusal)] : []].map(String);
  }

  async #define(
    record: Replication,
    saved: string,
    point: Point,
    promotion: Promotion,
  ): Promise<void> {
    const { storage, tree, useCases, associations, fault } = this.#site;
    const { vm, remote } = record;
    const store = this.#replicas.store(vm);
    const departure = await departureOf(this.#site, { vm, remote });
    const sealed = await withSealedUserData(storage.tpm, saved);
    const { def, xml } = await localDefinition(this.#site, vm, sealed, point, promotion, departure);
    for (const { base, path, bitmap } of this.#moves(vm, point, promotion)) {
      if (!await tree.files.lstat(base)) continue;
      if (promotion.isSwitchover) {
        // What the guest writes here is then all that the former source needs.
        await storage.qemuImg.bitmap(base, "remove", bitmap).catch(ignoring("storage"));
        await storage.qemuImg.bitmap(base, "add", bitmap);
      }
      await tree.make(splitName(nameBelowRoot(path)).directory, IMAGE_DIRECTORY_MODE);
      await this.#move(base, tree.at(nameBelowRoot(path)));
    }
    await fault?.("promotion.moved");
    const state = await store.machineState(point);
    const isRetired = await storage.tpm.isRetired(vm);
    await storage.tpm.fetch(tpmOf(vm, xml), "arriving");
    if (state.uefi) await storage.variables.prepare();
    await new Generations(storage).takeOver({ vm, name: promotion.name }, state, { isRetired });
    await associations.expect(arrivalOf(record, { def, xml }));
    // The remote's part has been checked, and these NICs are from this cluster's signed record.
    const allowsMacvtap = def.nets.some(isKeptNet);
    await useCases.import({ host: "", vm: "", xml, newids: false, arrivesFrom: remote, allowsMacvtap }, vm);
  }

  /** Makes it a replica again. No guest has had its disks. */
  async #undo(record: Replication, point: Point, promotion: Promotion): Promise<void> {
    const { tree, useCases, inventory } = this.#site;
    const { vm } = record;
    if (inventory.vm(vm) !== undefined || await useCases.isOpen(vm)) return;
    for (const { base, path } of this.#moves(vm, point, promotion)) {
      const placed = tree.at(nameBelowRoot(path));
      const isOurs = !await tree.files.lstat(base) || await this.#isSameFile(base, placed);
      if (isOurs) await this.#move(placed, base);
      await tree.files.rmdirIfEmpty(parentOf(placed));
    }
    await replaceRecord(this.#site, record, { role: "replica", promotion: undefined });
    await this.#replicas.summarise(record, await this.#replicas.store(vm).read());
  }

  #moves(
    vm: string,
    { id, disks }: Point,
    { paths }: Promotion,
  ): readonly MovedDisk[] {
    const store = this.#replicas.store(vm);
    return disks.map(({ key, pool, files: [base = ""] }) => ({
      bitmap: bitmapOf(diskCheckpoint(id, key)),
      base: store.file(pool, base),
      path: mapped(paths, key) ?? "",
    }));
  }

  /** Unlike rename(2), it never replaces another file. */
  async #move(from: string, to: string): Promise<void> {
    const { files } = this.#site.tree;
    if (!await files.lstat(to)) await files.link(from, to);
    else if (!await this.#isSameFile(from, to)) throw new VirtxError("conflict", `"${to}" exists`);
    await files.syncDirectory(parentOf(to));
    await files.unlink(from);
    await files.syncDirectory(parentOf(from));
  }

  async #isSameFile(one: string, other: string): Promise<boolean> {
    const { files } = this.#site.tree;
    const [first, second] = await Promise.all([files.identity(one), files.identity(other)]);
    return first !== undefined && first.device === second?.device && first.inode === second.inode;
  }
}

/** @throws VirtxError conflict */
function requirePortable(xml: string): void {
  const { def } = parseDomainXml(xml);
  if (!def.mappings?.length && !def.cloud_init_secret) return;
  throw new VirtxError(
    "conflict",
    msg`a remote cannot give a VM devices or secrets of this cluster; stop the VM, run
      [virtx replica sync], and then [remote virtx replica promote] there`,
  );
}
