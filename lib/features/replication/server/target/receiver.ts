// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../../../../diagnostics/defect.ts";
import { domainIds } from "../../../../domain_xml/copies/fresh_ids.ts";
import { parseDomainXml } from "../../../../domain_xml/parse.ts";
import { errorMessage, ignoring, orRefusal, VirtxError } from "../../../../model/error.ts";
import { BODY_MAX_BYTES } from "../../../../model/limits.ts";
import { formatSize } from "../../../../model/sizes.ts";
import { inBackground } from "../../../../std/background.ts";
import { isSameData } from "../../../../std/json.ts";
import { sha256 } from "../../../../std/sha256.ts";
import { requireVariables } from "../../../../storage/firmware_variables.ts";
import type { StatePart } from "../../../../storage/state_files.ts";
import type * as z from "../../../../wire/zod.ts";
import { hasOwnLayer, type Point, withPoint } from "../../model/points.ts";
import { DISCARD_REPORT_MS, keptUntil, type Trash } from "../../model/trash.ts";
import { joined, type MessageLike, msg, withFields } from "../../../../model/message.ts";
import type { Remote, Replication } from "../../schema/objects.ts";
import type { Begin, Begun, Commit, Committed } from "../../schema/protocol.ts";
import { replaceRecord, type Site } from "../common/site.ts";
import { inFormerPools } from "./arriving_disks.ts";
import { departureOf, planPromotion } from "./definition.ts";
import { ArrivingMemory, requireAcceptsMemory } from "./arriving_memory.ts";
import { type OpenSession, pointOf, type Replicas } from "./replicas.ts";
import { Session } from "./session.ts";
import { type PlannedVm, recordReport } from "./losses.ts";
import { subjectOf } from "../../../../vm/associations/associations.ts";

/** A session without requests ends after this. Its sender may be staging a large change meanwhile. */
const SESSION_IDLE_MS = 3_600_000;
/** What a new replica counts against a quota before it has data. */
const NEW_REPLICA_BYTES = 1 << 20;
/** How long the verdict on an unchanged definition holds. */
const VERDICT_MS = 600_000;

/** How many names of deleted replicas a remote's record keeps. */
const DISCARD_NAMES = 5;

const PART_NAMES = {
  xml: "the definition",
  uefi: "the UEFI variables",
  tpm2: "the TPM state",
  tpm12: "the TPM state",
};

interface Verdict {
  readonly about: string;
  /** A digest of the firewall rules that the VM would have here. */
  readonly rules: string;
  readonly at: number;
  readonly obstacle: MessageLike;
  readonly planned: PlannedVm | undefined;
}

/** The error that has ended a replica's last session. */
interface Failure {
  readonly remote: string;
  readonly session: string;
  readonly error: unknown;
}

/** Takes what remotes send. Each can only reach the replicas that it has created. */
export class Receiver {
  readonly #site: Site;
  readonly #replicas: Replicas;
  readonly #verdicts = new Map<string, Verdict>();
  readonly #failures = new Map<string, Failure>();

  constructor(site: Site, replicas: Replicas) {
    this.#site = site;
    this.#replicas = replicas;
  }

  /** What would prevent the promotion of a replica, as of its last cycles. */
  obstacleOf(vm: string): MessageLike {
    return this.#verdicts.get(vm)?.obstacle ?? "";
  }

  /**
   * Begins a session, and ends any earlier one.
   * @param requestedAt when the request arrived, on the monotonic clock
   * @throws VirtxError conflict: the sender is outdated, or a later request has begun a session
   */
  async begin(
    remote: Remote,
    vm: string,
    request: z.DataOf<typeof Begin>,
    requestedAt: number,
  ): Promise<z.DataOf<typeof Begun>> {
    const replicas = this.#replicas;
    return await replicas.exclusively(vm, "receive a replica", async () => {
      await this.#site.work.requireStorage("receive a replica");
      // The request of a cycle that its sender has interrupted may be overtaken by that of the next one.
      if ((replicas.sessions.get(vm)?.requestedAt ?? 0) > requestedAt) {
        throw new VirtxError("conflict", "a later transfer has begun");
      }
      const record = await this.#admit(remote, vm, request);
      await replicas.endSession(vm);
      this.#failures.delete(vm);
      const store = replicas.store(vm);
      if (!replicas.drilled.has(vm)) {
        await store.mergeSurplus(request.keep ?? record.settings.keep, await this.#trashOf(remote)).catch((
          error,
        ) => logFailure(this.#site.log, "warn", "cannot merge the layers of a replica yet", error, { vm }));
      }
      const disks = inFormerPools(this.#site, request.disks, await departureOf(this.#site, record));
      const session = await Session.open(this.#site, store, disks, remote.pool);
      const isOldSource = request.verifies === undefined;
      if (replicas.announced.delete(vm) && isOldSource) await session.demandComparison();
      const { manifest, damaged } = session;
      const latest = manifest.points.at(-1);
      const lostState = request.verifies && latest ? await store.damagedState(latest) : [];
      const parts = [...damaged.map(({ path }) => path), ...lostState.map((part) => PART_NAMES[part])];
      await replicas.summarise(record, manifest);
      replicas.sessions.set(vm, { session, record, requestedAt, usedAt: performance.now() });
      return {
        session: session.id,
        point: latest?.id,
        ...parts.length > 0 &&
          { damage: { parts, bytes: damaged.reduce((sum, { bytes }) => sum + bytes, 0) } },
        isFromOldSource: manifest.isFromOldSource,
        disks: (manifest.incoming ?? []).map((disk) => ({
          key: disk.key,
          basis: disk.basis,
          isPartial: hasOwnLayer(manifest, disk),
        })),
        state: (await store.stateDigests()).filter((digest) =>
          lostState.every((part) => latest?.state[part] !== digest)
        ),
      };
    });
  }

  /**
   * Runs a request of a session under its replica's lock.
   * @param isFinished whether the request is for a session that has its point
   * @throws VirtxError conflict: the session has ended
   */
  async within<T>(
    remote: Remote,
    id: string,
    task: (open: OpenSession) => Promise<T>,
    isFinished = false,
  ): Promise<T> {
    const { sessions } = this.#replicas;
    const open = sessions.values().find(({ session, record }) =>
      session.id === id && record.remote === remote.id
    );
    if (open === undefined) throw this.#whyEnded(remote, id);
    const { vm } = open.record;
    return await this.#replicas.exclusively(vm, "receive a replica", async () => {
      if (sessions.get(vm) !== open || (open.point !== undefined) !== isFinished) {
        throw this.#whyEnded(remote, id);
      }
      open.usedAt = performance.now();
      try {
        return await task(open);
      } catch (error) {
        // After a failed write or flush, nothing is known of what is durable.
        this.#failures.set(vm, { remote: remote.id, session: id, error });
        await this.#replicas.endSession(vm);
        throw error;
      }
    });
  }

  /** A sender has several requests under way, and reports the error that reaches it first. */
  #whyEnded(remote: Remote, session: string): unknown {
    const failure = this.#failures.values().find((one) =>
      one.session === session && one.remote === remote.id
    );
    return failure?.error ?? new VirtxError("conflict", "the transfer was ended; the next one resumes it");
  }

  async write(remote: Remote, id: string, disk: string, body: Uint8Array): Promise<void> {
    await this.within(remote, id, async ({ session, record }) => {
      await session.write(disk, body, (bytes) => this.#charge(remote, record.vm, bytes)).catch((error) => {
        const isFull = error instanceof VirtxError && error.code === "no_space";
        if (!isFull || session.manifest.points.length < 2) throw error;
        const way = msg`[virtx vm replicate --keep 0] frees the space of the earlier points`;
        throw new VirtxError("no_space", msg`${error.detail}; ${way}`, { cause: error });
      });
      await this.#site.fault?.("replica.written");
    });
  }

  async putState(
    remote: Remote,
    id: string,
    part: "xml" | StatePart,
    content: Uint8Array<ArrayBuffer>,
  ): Promise<void> {
    await this.within(remote, id, async ({ record: { vm } }) => {
      if (part === "xml") requireDefinition(vm, content);
      if (part === "uefi") requireVariables(content);
      this.#charge(remote, vm, content.length);
      await this.#replicas.store(vm).putState(part, content);
    });
  }

  /** Publishes the incoming disks and their state as the latest point, by one rename. */
  async commit(
    remote: Remote,
    id: string,
    { bases, ageMs, state, keep, reported, verification }: z.DataOf<typeof Commit>,
  ): Promise<z.DataOf<typeof Committed>> {
    const { clock, fault } = this.#site;
    const taken = Math.max(1, clock() - ageMs);
    return await this.within(remote, id, async (open) => {
      const { session, record } = open;
      const store = this.#replicas.store(record.vm);
      const stored = await store.stateDigests();
      if (Object.values(state).some((digest) => digest !== undefined && !stored.includes(digest))) {
        throw new VirtxError("conflict", "a part of the VM's state has not arrived");
      }
      const arrived = { id: crypto.randomUUID(), taken, disks: await session.finish(bases), state };
      // A definition that cannot be read must not displace the points that can.
      requireDefinition(record.vm, new TextEncoder().encode(await store.definition(arrived)));
      await fault?.("replica.flushed");
      const history = withPoint(
        session.manifest,
        arrived,
        keep ?? record.settings.keep,
        await this.#trashOf(remote),
      );
      const manifest = await store.write({
        ...session.manifest,
        verified: verification.ageMs === undefined ? undefined : Math.max(1, clock() - verification.ageMs),
        isFromOldSource: false,
        ...history,
      });
      const point = manifest.points.at(-1) ?? arrived;
      open.point = point.id;
      await fault?.("replica.published");
      await this.#replicas.summarise(record, manifest);
      inBackground(this.#compact(record));
      const obstacle = await this.#judge(record, point);
      // Of a replica that is unfit, the definition as it was sent is all that is known.
      const planned = this.#verdicts.get(record.vm)?.planned ??
        { ...subjectOf(record.vm, await store.definition(point)), losses: [] };
      open.record = await recordReport(this.#site, record, reported, planned);
      return { point: point.id, ...withFields("obstacle", obstacle), losses: open.record.losses ?? [] };
    });
  }

  /** Prepares for the memory that belongs to the point with which a session has ended. */
  async beginMemory({ id: remoteId }: Remote, id: string, bytes: number): Promise<void> {
    // Requests of a session are authenticated from the cache.
    const remote = (await this.#site.remotes.all()).values().find(({ id }) => id === remoteId);
    if (remote === undefined) throw new VirtxError("conflict", "it has deleted this remote");
    await this.within(remote, id, async (open) => {
      const { vm } = open.record;
      const store = this.#replicas.store(vm);
      requireAcceptsMemory(remote);
      if (open.memory) throw new VirtxError("conflict", "it has the memory already");
      this.#requireQuota(remote, bytes);
      const [disk] = pointOf(await store.read(), open.point).disks;
      open.memory = await ArrivingMemory.open(this.#site, store, disk?.pool ?? remote.pool, bytes);
    }, true);
  }

  async writeMemory(remote: Remote, id: string, body: Uint8Array): Promise<void> {
    await this.within(remote, id, async ({ memory }) => {
      if (memory === undefined) throw new VirtxError("conflict", "no memory was announced");
      await memory.write(body);
      await this.#site.fault?.("replica.memory");
    }, true);
  }

  /** Deletes a replica at the request of its source, or keeps it for the days of the trash. */
  async discard(remote: Remote, vm: string, generation: number): Promise<void> {
    await this.#replicas.exclusively(vm, "delete a replica", async () => {
      const record = await this.#site.replications.of(vm);
      if (record?.remote !== remote.id) return;
      requireCurrent(record, generation);
      const { days, now } = await this.#trashOf(remote);
      // A manifest that cannot be read is no proof that there is nothing to lose.
      const manifest = await this.#replicas.store(vm).read().catch(ignoring("conflict"));
      const hasData = manifest?.points.length !== 0;
      if (hasData && days > 0) {
        await this.#replicas.endSession(vm);
        return void await replaceRecord(this.#site, record, { discardedAt: record.discardedAt ?? now });
      }
      await this.delete(record);
      if (hasData) await this.#recordDiscard(remote, record.name);
    });
  }

  /** Deletes a discarded replica if its time is over, by what the storage has now. */
  async expire(vm: string): Promise<void> {
    const { replications, remotes, clock, log } = this.#site;
    await this.#replicas.exclusively(vm, "delete a replica", async () => {
      const record = await replications.of(vm);
      if (record?.role !== "replica" || record.discardedAt === undefined) return;
      const remote = (await remotes.all()).values().find(({ id }) => id === record.remote);
      if (clock() < keptUntil(record.discardedAt, remote)) return;
      await this.delete(record);
      log.info("a discarded replica has expired", { vm, name: record.name });
    });
  }

  /** Deletes a replica and its record. Needs the lock. */
  async delete(record: Replication): Promise<void> {
    this.#replicas.requireNoDrill(record.vm);
    await this.#replicas.remove(record.vm);
    await replaceRecord(this.#site, record, undefined);
    this.#verdicts.delete(record.vm);
    this.#failures.delete(record.vm);
  }

  /** Frees what senders have left open. */
  endIdleSessions(): void {
    const { sessions, locks } = this.#replicas;
    for (const [vm, open] of sessions) {
      if (performance.now() - open.usedAt < SESSION_IDLE_MS || locks.isLocked(vm)) continue;
      inBackground(locks.run(vm, () => this.#replicas.endSession(vm)));
    }
  }

  /** Read afresh, since requests of a session are authenticated from the cache. */
  async #trashOf({ name, trashDays }: Remote): Promise<Trash> {
    const { remotes, clock } = this.#site;
    return { days: (await remotes.of(name) ?? { trashDays }).trashDays ?? 0, now: clock() };
  }

  async #recordDiscard({ name: remote }: Remote, name: string): Promise<void> {
    const at = this.#site.clock();
    await this.#site.remotes.change(remote, (now) => {
      const earlier = now?.discards && at - now.discards.at < DISCARD_REPORT_MS ? now.discards : undefined;
      const names = [...earlier?.names ?? [], name].slice(0, DISCARD_NAMES);
      return now && { ...now, discards: { count: (earlier?.count ?? 0) + 1, names, at } };
    });
  }

  async #admit(
    remote: Remote,
    vm: string,
    { generation, name, settings }: z.DataOf<typeof Begin>,
  ): Promise<Replication> {
    const { replications, inventory } = this.#site;
    const admitted = (old: Replication | undefined): Replication => {
      if (old === undefined ? inventory.vm(vm) !== undefined : old.remote !== remote.id) {
        throw new VirtxError("conflict", `it has another VM or replica with the UUID ${vm}`);
      }
      if (old) requireCurrent(old, generation);
      // A discarded replica is taken up again, with its held points.
      const { discardedAt: _discardedAt, ...known }: Partial<Replication> = old ?? {};
      return { vm, remote: remote.id, role: "replica", isArmed: false, ...known, name, generation, settings };
    };
    const old = await replications.of(vm);
    const record = admitted(old);
    if (old === undefined) {
      this.#charge(remote, vm, NEW_REPLICA_BYTES);
      await this.#replicas.remove(vm); // what an earlier replica has left says nothing about this one
    }
    if (!isSameData(old, record)) await replications.change(vm, admitted);
    return record;
  }

  #charge(remote: Remote, vm: string, bytes: number): void {
    this.#requireQuota(remote, bytes);
    const summary = this.#replicas.summaries.get(vm);
    if (summary) summary.size += bytes;
  }

  #requireQuota({ id, quota }: Remote, bytes: number): void {
    const { summaries } = this.#replicas;
    const used = summaries.values().reduce((sum, { remote, size }) => remote === id ? sum + size : sum, 0);
    if (quota > 0 && used + bytes > quota * 2 ** 20) {
      throw new VirtxError(
        "no_space",
        msg`the quota of ${formatSize(quota)} is used up; see [remote virtx remote update --quota] there`,
      );
    }
  }

  async #compact(record: Replication): Promise<void> {
    const { vm } = record;
    const replicas = this.#replicas;
    const store = replicas.store(vm);
    await replicas.exclusively(vm, "merge a replica", async () => {
      // A session that has begun since has layers open, and will merge after its own commit.
      if (replicas.drilled.has(vm) || replicas.sessions.get(vm)?.point === undefined) return;
      const hasMemory = replicas.sessions.get(vm)?.memory !== undefined;
      await replicas.summarise(record, await store.compact(await store.read(), { hasMemory }));
    }).catch((error) =>
      logFailure(this.#site.log, "warn", "cannot merge the layers of a replica yet", error, { vm })
    );
  }

  /** A promotion must not be the first time that anybody learns of a missing network. */
  async #judge(record: Replication, point: Point): Promise<MessageLike> {
    const about = JSON.stringify([point.state.xml, record.settings.networks]);
    const known = this.#verdicts.get(record.vm);
    const isRecent = known?.about === about && performance.now() - known.at < VERDICT_MS;
    const isSound = isRecent && String(known.obstacle) === "" && !known.planned?.losses.length;
    if (isSound && known.rules === await this.#rulesOf(known.planned)) return "";
    const store = this.#replicas.store(record.vm);
    // The point is published, whatever this check finds or fails to find.
    const plan = await orRefusal(planPromotion(this.#site, store, record, point, {})).catch(() => undefined);
    if (plan === undefined) return known?.obstacle ?? "";
    const obstacle = plan instanceof VirtxError ? plan.detail : joined(plan.hindrances, "; ");
    const planned = plan instanceof VirtxError ? undefined : plan;
    const rules = await this.#rulesOf(planned);
    this.#verdicts.set(record.vm, { about, at: performance.now(), obstacle, planned, rules });
    return obstacle;
  }

  async #rulesOf(planned: PlannedVm | undefined): Promise<string> {
    return sha256(JSON.stringify([planned && await this.#site.hooks.networks?.protectionOf(planned.def)]));
  }
}

/** @throws VirtxError conflict: a source of this generation may not write to the replica */
export function requireCurrent({ role, generation }: Replication, senders: number): void {
  if (senders < generation) {
    throw new VirtxError("conflict", `it has generation ${generation} of the VM, so ${senders} is outdated`);
  }
  if (role === "replica") return;
  const why = role === "promoting"
    ? "the replica is being promoted"
    : role === "yielded"
    ? "it has not finished its switchover yet"
    : msg`it still has the outdated VM; run [remote virtx replica failback] there`;
  throw new VirtxError("conflict", why);
}

/** @throws VirtxError invalid */
export function requireDefinition(vm: string, content: Uint8Array): void {
  try {
    if (content.length > BODY_MAX_BYTES) throw new Error("it is too large");
    const xml = new TextDecoder().decode(content);
    parseDomainXml(xml);
    if (domainIds(xml).uuid !== vm) throw new Error("it is that of another VM");
  } catch (cause) {
    throw new VirtxError("invalid", `the definition cannot be used: ${errorMessage(cause)}`, { cause });
  }
}
