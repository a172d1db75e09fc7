// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import type { Fault, FaultCause } from "../../../../diagnostics/health.ts";
import type { Mode } from "../../../../model/dry_run.ts";
import { errorDetail, errorMessage, VirtxError } from "../../../../model/error.ts";
import { messageAt, type MessageLike, msg, safe, withFields } from "../../../../model/message.ts";
import { onStorage } from "../../../../posix/storage_error.ts";
import { logSetback, retryDelayMs, setbackOf } from "../../../../scheduler/jobs/retries.ts";
import { timeText } from "../../../../scheduler/jobs/timing.ts";
import { inBackground } from "../../../../std/background.ts";
import { byName } from "../../../../std/by_name.ts";
import { allInOrder } from "../../../../std/concurrently.ts";
import { KeyedMutex } from "../../../../std/mutex.ts";
import { alsoAbortedBy, notify } from "../../../../std/notices.ts";
import type { OperationControl } from "../../../../vm/operations/operation_handle.ts";
import { overdueAt } from "../../model/vault.ts";
import type { HeldVmList, PullOptions, PullResult, Source, StoredVault } from "../../schema/vaults.ts";
import type { CheckRule, Track } from "../plans.ts";
import { type HeldVm, Holding } from "./holdings.ts";
import { OWN_VM, Pull } from "./pull.ts";
import { causesAfter, faultCauses, PullCausesSchema } from "./pull_causes.ts";
import type { VaultSite } from "./site.ts";

/**
 * How often the backups are looked at while no pull does, for what users have deleted or drills have found.
 */
const SURVEY_MS = 3_600_000;
const VERIFY_MS = 7 * 86_400_000;
const ALERTS_SHOWN = 3;
const LEAVE_MS = 3_000;

/** What a pull leaves in the slot of its source. */
const NoteSchema = z.object({
  /** When the last pull ended, and when one last succeeded. */
  attempted: z.number(),
  pulled: z.number(),
  /** See {@link Pull.checked}. */
  checked: z.number().optional(),
  error: z.string(),
  error_fields: z.any().optional(),
  causes: PullCausesSchema.optional(),
}).catch({ attempted: 0, pulled: 0, error: "" });
export type PullNote = z.infer<typeof NoteSchema>;

interface Survey {
  readonly held: Map<string, HeldVm>;
  /** When it was made, on the monotonic clock, and for which choice of VMs. */
  readonly at: number;
  readonly selection: string;
}

/** The name of the cluster secret with the credential for a source. */
export function credentialSecret({ id }: Pick<Source, "id">): string {
  return `vault:${id}`;
}

export function sourceIn(vault: StoredVault | undefined): Source | undefined {
  return vault?.source && { ...vault.source, name: vault.name, id: vault.id };
}

/** Pulls from the sources of this host when they are due or on request, and reports their problems. */
export class Puller {
  readonly #site: VaultSite;
  /** All of these are by the ID of the source. */
  readonly #surveys = new Map<string, Survey>();
  /** What the last pull has left out because this server has the VM itself: the names by UUID. */
  readonly #ownVms = new Map<string, ReadonlyMap<string, string>>();
  readonly #locks = new KeyedMutex();
  readonly #reported = new Set<string>();
  /** The scheduled pulls in a row that have met other work, and when the last one did. */
  readonly #collisions = new Map<string, { readonly at: number; readonly count: number }>();
  readonly #stops = new Map<string, AbortController>();

  constructor(site: VaultSite) {
    this.#site = site;
  }

  /** Begins the pulls that are due, and does not wait for them. No source waits for another. */
  async tick(track: Track): Promise<void> {
    const sources = this.#ownSources();
    for (const id of this.#reported) if (sources.every((source) => source.id !== id)) this.#forget(id);
    await allInOrder(sources.map((source) => this.#pullIfDue(source, track)));
  }

  async #pullIfDue(source: Source, track: Track): Promise<void> {
    const { backupServices: { slots }, clock, log, work } = this.#site;
    const { id, name } = source;
    const { attempted, error } = await this.#report(source);
    const everyMs = 1_000 * source.every;
    const collisions = this.#collisions.get(id);
    const isDue = everyMs > 0 &&
      Math.abs(clock() - attempted) >= (error ? retryDelayMs("failed", 1, everyMs) : everyMs) &&
      (!collisions || Math.abs(clock() - collisions.at) >= retryDelayMs("busy", collisions.count, everyMs));
    // Its previous host may still be pulling.
    if (!isDue || (await slots.read(slotOf(id))).isTaken || work.isClosing || this.#locks.isLocked(id)) {
      return;
    }
    this.#collisions.delete(id);
    const objects = [{ kind: "vault", name }];
    const pulling = track(
      "VaultPull",
      crypto.randomUUID(),
      (control) => this.pull(name, {}, control),
      objects,
    );
    inBackground(pulling.catch((error) => {
      const count = (collisions?.count ?? 0) + 1;
      if (setbackOf(error) === "busy") this.#collisions.set(id, { at: clock(), count });
      logSetback(log, "a pull has failed", error, { source: name });
    }));
  }

  /** It waits for a pull that is under way, which may have passed a backup that the caller wants. */
  async pull(name: string, options: PullOptions, given: OperationControl): Promise<PullResult> {
    const { work } = this.#site;
    const { id } = await this.checkPull(name, options);
    const stop = this.#stops.getOrInsertComputed(id, () => new AbortController());
    const signal = alsoAbortedBy(given.signal, work.closing, stop.signal);
    const control: OperationControl = {
      signal,
      begun: () => given.begun(),
      follow: (source) => given.follow(source),
      warn: (warning) => given.warn(warning),
      stoppedEarly: () => given.stoppedEarly(),
    };
    if (this.#locks.isLocked(id)) notify(given.signal, { waitsFor: "another pull" });
    const run = async (): Promise<PullResult> => {
      notify(given.signal, { waitsFor: undefined });
      const source = await this.source(name);
      try {
        return await this.#pull(source, options, control);
      } catch (error) {
        if (!signal.aborted) throw error;
        throw new VirtxError("cancelled", msg`it was cancelled; the next pull goes on from there`, {
          cause: error,
        });
      } finally {
        if (!stop.signal.aborted) await this.#report(source);
      }
    };
    return await onStorage(msg`Cannot pull from "${name}"`, () => work.awaited(this.#locks.run(id, run)));
  }

  /** Ends the pulls from a source that was deleted, and its problems. */
  async stop({ id }: Source): Promise<void> {
    this.#stops.get(id)?.abort();
    this.#stops.delete(id);
    await this.#locks.run(id, () => Promise.resolve(this.#forget(id)));
  }

  /** The dry run, which contacts nobody. */
  async checkPull(name: string, { latest, before }: PullOptions): Promise<Source> {
    if (before !== undefined && !latest) {
      throw new VirtxError("invalid", msg`A limit on the names only applies to the latest backups`);
    }
    return await this.source(name);
  }

  /** Ends the alerts of VMs, so that retention applies to them again. */
  async accept(name: string, vms: readonly string[], { isDryRun }: Mode = {}): Promise<void> {
    const { store, log, clock } = this.#site;
    const source = await this.source(name);
    await onStorage(msg`Cannot accept backups from "${name}"`, async () => {
      const holdings = await Array.fromAsync(vms, (vm) => Holding.read(store, source, vm));
      const unknown = holdings.find(({ backups }) => backups.length === 0);
      if (unknown) throw new VirtxError("no_such_backup", msg`there are none of VM "${unknown.vm}"`);
      if (isDryRun) return;
      for (const holding of holdings) {
        await holding.accept(clock());
        this.#surveys.get(source.id)?.held.set(
          holding.vm,
          (await Holding.read(store, source, holding.vm)).summary,
        );
      }
      log.info("alerts of a vault accepted", { source: name, count: vms.length });
      await this.#report(source);
    });
  }

  /** @throws VirtxError not_found */
  async source(name: string): Promise<Source> {
    const vault = await this.#site.vaults.of(name);
    const source = sourceIn(vault);
    if (source) return source;
    const why = vault
      ? msg`"${name}" is a vault of this cluster, so run this there`
      : msg`There is no source "${name}"`;
    throw new VirtxError("not_found", msg`${why}; see [virtx vault list]`);
  }

  async noteOf({ id }: Source): Promise<PullNote> {
    return NoteSchema.parse((await this.#site.backupServices.slots.read(slotOf(id))).note);
  }

  /** What the vault holds of a source, by VM. While a pull is under way, that keeps it current. */
  async held(source: Source, maxAgeMs: number): Promise<Map<string, HeldVm>> {
    const known = this.#surveys.get(source.id);
    const isCurrent = known?.selection === selectionOf(source) && performance.now() - known.at < maxAgeMs;
    if (known && (isCurrent || this.#locks.isLocked(source.id))) return known.held;
    const survey = await this.#survey(source);
    if (!this.#locks.isLocked(source.id)) this.#surveys.set(source.id, survey);
    return survey.held;
  }

  nameOf(vm: string): string | undefined {
    return this.#surveys.values().map(({ held }) => held.get(vm)?.name).find((name) => name);
  }

  /** The VMs that the vault holds, and those that it cannot pull, as users see them. */
  async vms(source: Source): Promise<HeldVmList["items"]> {
    const { inventory } = this.#site;
    const held = [...(await this.held(source, 0)).values()].filter(({ backups }) => backups > 0);
    const { checked } = await this.noteOf(source);
    const items = held.map((one) => {
      const { receipt, name, backups, size, alert, isSelected } = one;
      const stop = this.#stopOf(source, one, checked);
      const note = !isSelected ? "not selected" : inventory.vm(receipt.vm) ? OWN_VM : stop ?? "";
      return { ...receipt, name, backups, size, alert, overdue: stop !== undefined, note };
    });
    const listed = new Set(items.map(({ vm }) => vm));
    const none = { taken: 0, tested: 0, passed: false, backups: 0, size: 0, alert: "", overdue: false };
    const own = [...this.#ownVms.get(source.id) ?? []].filter(([vm]) => !listed.has(vm) && inventory.vm(vm));
    return [...items, ...own.map(([vm, name]) => ({ vm, name, ...none, note: OWN_VM }))].sort(byName);
  }

  /** Tells a source that this vault no longer answers for its backups. It may well be unreachable. */
  async takeLeave(source: Source): Promise<void> {
    const { connect, log } = this.#site;
    try {
      const signal = AbortSignal.timeout(LEAVE_MS);
      using link = connect({ ...source, credential: await this.#credential(source), signal });
      await link.sendReceipt({ items: [], more: true, ended: true });
    } catch (error) {
      log.info("a deleted source was not reached", { source: source.name, reason: errorMessage(error) });
    }
  }

  /** The VMs whose backups are verified or booted regularly. */
  rules(kind: "verify" | "test"): ReadonlyMap<string, CheckRule> {
    return new Map(
      this.#ownSources().flatMap((source) => {
        const everyMs = kind === "test" ? 1_000 * source.test : VERIFY_MS;
        const vms = everyMs > 0 ? [...this.#surveys.get(source.id)?.held.values() ?? []] : [];
        return vms.filter(({ backups }) => backups > 0)
          .map(({ receipt: { vm }, name }) =>
            [vm, { everyMs, label: `"${name}" from "${source.name}"` }] as const
          );
      }),
    );
  }

  async #pull(source: Source, options: PullOptions, control: OperationControl): Promise<PullResult> {
    const { backupServices: { slots }, connect, vaults, clock } = this.#site;
    await using slot = await slots.take(slotOf(source.id));
    if (!slot) throw new VirtxError("conflict", msg`another host is still pulling from it`);
    const note = NoteSchema.parse(slot.note);
    // A pull of some backups says nothing about the others.
    const isWhole = options.vms === undefined && !options.latest || source.every === 0;
    let pull: Pull | undefined;
    try {
      const survey = await this.#survey(source);
      this.#surveys.set(source.id, survey);
      const own = new Map<string, string>();
      if (options.vms === undefined && !options.latest) this.#ownVms.set(source.id, own);
      using link = connect({ ...source, credential: await this.#credential(source), signal: control.signal });
      const onAuthorities = async (authorities: string): Promise<void> => {
        if (authorities === source.authorities) return;
        await vaults.change(
          source.name,
          (now) =>
            now?.id === source.id && now.source?.authorities === source.authorities
              ? { ...now, source: { ...now.source, authorities } }
              : now,
        );
      };
      const request = { source, link, options, held: survey.held, own, control, onAuthorities };
      pull = new Pull(this.#site, request);
      const result = await pull.run();
      if (isWhole) slot.note = { attempted: clock(), pulled: clock(), checked: pull.checked, error: "" };
      return result;
    } catch (error) {
      // After a restart or a collision the pull stays due. If a user cancels it, its next time applies.
      const staysDue = this.#site.work.isClosing || !control.signal.aborted && setbackOf(error) === "busy";
      if (isWhole && !staysDue) {
        const failure = control.signal.aborted ? {} : {
          ...withFields("error", errorDetail(error)),
          causes: causesAfter(note.causes ?? [], pull, errorDetail(error)),
        };
        slot.note = { ...note, attempted: clock(), checked: pull?.checked ?? note.checked, ...failure };
      }
      throw error;
    }
  }

  async #survey(source: Source): Promise<Survey> {
    const { store } = this.#site;
    const held = new Map<string, HeldVm>();
    for (const vm of await store.vms(store.pools)) {
      const holding = await Holding.read(store, source, vm);
      if (holding.backups.length + holding.draftMiB > 0) held.set(vm, holding.summary);
    }
    return { held, at: performance.now(), selection: selectionOf(source) };
  }

  /**
   * Says since when no backup of a VM has arrived, if that is too long. Only a pull can find that out, so
   * neither an outage nor a long queue of other VMs makes one overdue.
   */
  #stopOf({ every, expect }: Source, { awaited, receipt }: HeldVm, checked: number = 0): string | undefined {
    const { inventory } = this.#site;
    if (every === 0 || awaited === undefined || inventory.vm(receipt.vm)) return undefined;
    if (checked <= overdueAt(awaited, expect)) return undefined;
    return `no backup with all its disks has arrived since ${timeText(awaited.since)}`;
  }

  async #credential(source: Source): Promise<string> {
    const { stored } = this.#site.backupServices.secrets;
    await stored?.refresh();
    const secret = await stored?.reveal((items) =>
      items.find(({ name }) => name === credentialSecret(source))
    );
    if (secret) return secret.value;
    throw new VirtxError("conflict", msg`its key is missing; run [remote virtx vault invite] at the source`);
  }

  async #report(source: Source): Promise<PullNote> {
    const { health, clock } = this.#site;
    const note = await this.noteOf(source);
    const vms = [...(await this.held(source, SURVEY_MS)).values()];
    const arrived = vms.reduce((latest, vm) => Math.max(latest, vm.arrived), 0);
    const isSilent = source.every > 0 && source.expect > 0 &&
      clock() - Math.max(arrived, source.added) > 1_000 * source.expect;
    // While nothing arrives, the source's own problem says it all.
    const causes: Partial<Record<VaultProblem, readonly FaultCause[]>> = {
      vault_pull_failed: faultCauses(note.causes ?? []),
      vault_vm_silent: isSilent ? [] : causesOf(vms, (vm) => this.#stopOf(source, vm, note.checked)),
      vault_backups_suspect: causesOf(vms, ({ alert }) => alert),
    };
    const stopped = causesText(causes.vault_vm_silent);
    const suspect = causesText(causes.vault_backups_suspect);
    const reasons: Readonly<Record<VaultProblem, MessageLike | false>> = {
      vault_pull_failed: note.error !== "" &&
        msg`the last pull from "${source.name}" has failed: ${messageAt(note, "error")}`,
      vault_source_silent: isSilent &&
        msg`no backup has arrived from "${source.name}" since ${safe(timeText(arrived || source.added))}`,
      vault_vm_silent: stopped !== "" &&
        msg`source "${source.name}" has stopped sending these VMs: ${stopped}`,
      vault_backups_suspect: suspect !== "" &&
        msg`source "${source.name}" may be under attack, so these VMs are not pruned: ${suspect}`,
    };
    this.#reported.add(source.id);
    for (const code of PROBLEMS) {
      const reason = reasons[code];
      if (reason) {
        const subject = `object:vaults/${source.name}` as const;
        health?.report(`${code} ${source.id}`, { code, subject, reason, causes: causes[code] ?? [] });
      } else health?.clear(`${code} ${source.id}`);
    }
    return note;
  }

  #forget(id: string): void {
    this.#reported.delete(id);
    this.#surveys.delete(id);
    this.#ownVms.delete(id);
    this.#collisions.delete(id);
    for (const code of PROBLEMS) this.#site.health?.clear(`${code} ${id}`);
  }

  #ownSources(): readonly Source[] {
    const { vaults, hostUuid } = this.#site;
    return [...vaults.cached.values()].flatMap((vault) => sourceIn(vault) ?? []).filter(({ host }) =>
      host === hostUuid
    );
  }
}

const PROBLEMS = [
  "vault_pull_failed",
  "vault_source_silent",
  "vault_vm_silent",
  "vault_backups_suspect",
] as const satisfies Fault["code"][];
type VaultProblem = (typeof PROBLEMS)[number];

/** Each is notified by itself, so that one VM's open alert does not hide the next. */
function causesOf(
  vms: readonly HeldVm[],
  reasonOf: (vm: HeldVm) => string | undefined,
): readonly FaultCause[] {
  return vms.flatMap((vm) => {
    const reason = reasonOf(vm);
    return reason ? { key: vm.receipt.vm, reason: `"${vm.name}": ${reason}` } : [];
  });
}

/** The first of them. Empty if there are none. */
function causesText(causes: readonly FaultCause[] = []): string {
  const shown = causes.slice(0, ALERTS_SHOWN).map(({ reason }) => String(reason));
  const more = causes.length - shown.length;
  return [...shown, ...more > 0 ? [`and ${more} more`] : []].join("; ");
}

function selectionOf({ selector, exclude }: Source): string {
  return JSON.stringify([selector, exclude]);
}

function slotOf(id: string): string {
  return `vault source ${id}`;
}
