// SPDX-License-Identifier: GPL-2.0-or-later
import type { FaultCause } from "../../../../diagnostics/health.ts";
import { Buffer } from "node:buffer";
import { errorDetail, isAway, VirtxError } from "../../../../model/error.ts";
import { joined, type MessageLike, msg, safe } from "../../../../model/message.ts";
import { judgeBackup, type JudgedDisk } from "../../../../model/storage/backup_verdict.ts";
import { onStorage } from "../../../../posix/storage_error.ts";
import type { OperationControl } from "../../../../vm/operations/operation_handle.ts";
import { lackingAfter, pendingBackups, type SourceBackup } from "../../model/vault.ts";
import {
  type Description,
  type Receipt,
  RECEIPT_ITEMS_MAX_BYTES,
  RECEIPT_VMS_MAX,
} from "../../schema/vault_protocol.ts";
import type { PullOptions, PullResult, Source } from "../../schema/vaults.ts";
import type { Track } from "../plans.ts";
import { checkedDefinition, receiveBackup } from "./arrival.ts";
import { discardDraft, draftOf } from "./drafts.ts";
import { type HeldVm, Holding } from "./holdings.ts";
import type { SourceConnection } from "./link.ts";
import { hasSelector, isExcluded, isSelected } from "./selection.ts";
import type { VaultSite } from "./site.ts";
import type { Catalog } from "./source_reader.ts";

/** No source has more. A list that goes on is not read to its end. */
const VMS_MAX = 100_000;
const FAILURES_SHOWN = 3;
/** For how long a verified base need not be read again before others are pruned. */
const BASES_TRUSTED_MS = 7 * 86_400_000;

/** Why a vault does not pull a VM that it has itself, such as one that was moved there. */
export const OWN_VM = "this server has a VM with its UUID";

type ListedVm = Catalog["items"][number];

export interface PullRequest {
  readonly source: Source;
  readonly link: SourceConnection;
  readonly options: PullOptions;
  /** What the vault holds, by VM. The pull keeps it current. */
  readonly held: Map<string, HeldVm>;
  /** Gets the names of the VMs that are left out as {@link OWN_VM}, by UUID. */
  readonly own: Map<string, string>;
  readonly control: OperationControl;
  /** Gets the source's present CAs. */
  readonly onAuthorities: (authorities: string) => Promise<void>;
}

/** One pull from a source: fetches its new backups VM by VM, and then applies the vault's retention. */
export class Pull {
  /**
   * Set once it has been through all VMs: the time up to which it has fetched what it could, and has heard
   * of the source's schedules.
   */
  checked: number | undefined;
  /** Whether nothing has cut it short, so that {@link failures} has all that is wrong. */
  hasFinished = false;
  readonly #site: VaultSite;
  readonly #request: PullRequest;
  /** Why a busy VM was passed over, such as one whose backup a drill is reading. The pull then stays due. */
  #collision: VirtxError | undefined;
  /** What has failed without ending the pull. */
  readonly failures: FaultCause[] = [];
  /** The keys that the failures of the busy VMs would have. */
  readonly skipped: Set<string> = new Set();
  #pulled = 0;
  #pruned = 0;
  /** What all held VMs take. */
  #usedMiB: number;

  constructor(site: VaultSite, request: PullRequest) {
    this.#site = site;
    this.#request = request;
    this.#usedMiB = request.held.values().reduce((sum, { size }) => sum + size, 0);
  }

  /** One VM that fails keeps no other out. @throws VirtxError conflict: some have failed; as the link */
  async run(): Promise<PullResult> {
    const { source, link, options: { vms: wanted }, held, own, control } = this.#request;
    const listed = new Set<string>();
    const unmatched = new Set(wanted);
    const missing = new Set<string>();
    const began = this.#site.clock();
    for await (const page of this.#pages()) {
      for (const pool of page.missing) if (missing.size < FAILURES_SHOWN) missing.add(pool);
      for (const entry of page.items) {
        listed.add(entry.vm);
        if (wanted && !wanted.includes(entry.vm) && !wanted.includes(entry.name)) continue;
        unmatched.delete(entry.vm);
        unmatched.delete(entry.name);
        await this.#forVm(entry.vm, entry.name, () => this.#pullVm(entry));
      }
    }
    this.checked = began;
    for (const name of unmatched) {
      this.failures.push({ key: `name ${name}`, reason: msg`the source has no backup of "${name}"` });
    }
    for (const pool of missing) {
      this.failures.push({
        key: `pool ${pool}`,
        reason: msg`the source's host cannot read its pool ${pool}`,
      });
    }
    // The backups of a VM that is not listed may be in a pool that is missing.
    const unlisted = wanted || missing.size > 0 ? [] : [...held].filter(([vm]) => !listed.has(vm));
    for (const [vm, { name }] of unlisted) await this.#forVm(vm, name, () => this.#noteVanished(vm));
    for (const name of own.values().take(FAILURES_SHOWN)) {
      control.warn(msg`VM "${name}" is left out: ${safe(OWN_VM)}`);
    }
    await link.sendReceipt(receiptOf(source, held.values()));
    this.hasFinished = true;
    if (this.failures.length > 0) throw new VirtxError("conflict", this.#failureText());
    if (this.#collision) throw this.#collision;
    return { pulled: this.#pulled, bytes: link.bytes, pruned: this.#pruned };
  }

  async *#pages(): AsyncGenerator<Catalog> {
    const { link, onAuthorities } = this.#request;
    let after: string | undefined;
    let count = 0;
    do {
      const page = await link.catalog(after);
      count += Math.max(1, page.items.length);
      if (count > VMS_MAX || page.next !== undefined && page.next <= (after ?? "")) {
        throw new VirtxError("conflict", msg`the source's list of VMs has no end`);
      }
      if (after === undefined) await onAuthorities(page.authorities);
      yield page;
      after = page.next;
    } while (after !== undefined);
  }

  async #forVm(vm: string, name: string, work: () => Promise<void>): Promise<void> {
    const { control: { signal } } = this.#request;
    try {
      await onStorage(msg`VM "${name.slice(0, 64) || vm}"`, work);
    } catch (error) {
      if (!(error instanceof VirtxError) || signal.aborted) throw error;
      if (error.code === "vm_busy") {
        this.#collision ??= error;
        this.skipped.add(`vm ${vm}`);
      } else if (isAway(error)) throw error;
      else this.failures.push({ key: `vm ${vm}`, reason: errorDetail(error) });
    } finally {
      await this.#read(vm);
    }
  }

  async #pullVm(entry: ListedVm): Promise<void> {
    const { store, inventory, clock } = this.#site;
    const { source, own, options: { latest, vms: wanted } } = this.#request;
    const { vm, name, backups, pause } = entry;
    const holding = await this.#read(vm);
    await holding.markListed(true);
    if (!wanted && !await this.#isSelected(entry, holding)) {
      if (holding.draftMiB > 0) await discardDraft(store, draftOf(source, vm));
      return await this.#prune(vm);
    }
    if (!wanted && !latest && inventory.vm(vm)) {
      own.set(vm, name.slice(0, 64));
      return await this.#prune(vm);
    }
    try {
      await (latest ? this.#pullLatest(holding, backups) : this.#pullPending(holding, backups));
      await discardDraft(store, draftOf(source, vm));
      if (pause) await (await this.#read(vm)).markPause(pause, clock());
    } finally {
      // Also after a failure, since a full quota only ends by this.
      if (!this.#request.control.signal.aborted) await this.#prune(vm);
    }
  }

  /** By the latest of its backups that the source can describe. */
  async #isSelected({ vm, name, backups }: ListedVm, holding: Holding): Promise<boolean> {
    const { source, link } = this.#request;
    if (isExcluded(source, vm, name)) return false;
    if (!hasSelector(source)) return true;
    for (const backup of backups.toReversed()) {
      const held = holding.backups.find(({ pulled }) => pulled.id === backup.id);
      try {
        return isSelected(
          source,
          vm,
          held?.shown.vmdef ?? checkedDefinition(await link.describe(vm, backup)).vmdef,
        );
      } catch (error) {
        if (!isAboutBackup(error)) throw error;
      }
    }
    return true; // so that the pull says what is wrong with them
  }

  async #pullPending(holding: Holding, listed: readonly SourceBackup[]): Promise<void> {
    let refusal: unknown;
    for (
      const backup of pendingBackups(
        listed,
        holding.sound.map(({ pulled }) => pulled),
        this.#site.clock(),
      )
    ) {
      try {
        await this.#receive(holding.vm, backup, await this.#request.link.describe(holding.vm, backup), false);
        refusal = undefined;
      } catch (error) {
        // A backup that is damaged or gone at the source must not keep the later ones out.
        if (!isAboutBackup(error) || this.#request.control.signal.aborted) throw error;
        if (error.code !== "no_such_backup") refusal = VirtxError.wrap(error, msg`backup ${backup.name}`);
      }
    }
    if (refusal) throw refusal;
  }

  /** Pulls the latest backup that can be relied on, and then the latest copy of each disk that this lacks. */
  async #pullLatest({ vm, sound }: Holding, listed: readonly SourceBackup[]): Promise<void> {
    const { link, control, options: { before } } = this.#request;
    let lacking: readonly JudgedDisk[] | undefined;
    for (const backup of listed.filter(({ name }) => !before || name < before).reverse()) {
      try {
        const description = await link.describe(vm, backup);
        const verdict = judgeBackup({ ...description, vmdef: checkedDefinition(description).vmdef });
        const remaining = lackingAfter(verdict, lacking);
        if (remaining === undefined) continue;
        if (sound.every(({ pulled }) => pulled.id !== backup.id)) {
          await this.#receive(vm, backup, description, true);
        }
        lacking = remaining;
        if (lacking.length === 0) return;
      } catch (error) {
        if (!isAboutBackup(error) || control.signal.aborted) throw error;
        control.warn(msg`backup ${backup.name} of VM "${vm}" is left out: ${errorDetail(error)}`);
      }
    }
    if (lacking) return;
    throw new VirtxError("conflict", msg`the source has no such backup that is neither damaged nor suspect`);
  }

  async #receive(
    vm: string,
    backup: SourceBackup,
    description: Description,
    isChosen: boolean,
  ): Promise<void> {
    const { inventory, backups } = this.#site;
    const { source, link: reader, control } = this.#request;
    // The source could otherwise slip its own data in as the latest backup of any VM that runs here.
    if (inventory.vm(vm) && !isChosen) throw new VirtxError("duplicate", safe(OWN_VM));
    const holding = await this.#read(vm);
    const othersMiB = this.#usedMiB - holding.backupsMiB - holding.draftMiB;
    await receiveBackup(this.#site, { reader, holding, backup, description, othersMiB, isChosen, control });
    this.#pulled++;
    const arrived = (await this.#read(vm)).backups.filter(({ pulled }) => pulled.id === backup.id);
    await backups.restorability.review(vm, source.pool, arrived.map(({ shown }) => shown));
  }

  async #prune(vm: string): Promise<void> {
    const { backups } = this.#site;
    const { source, control, options } = this.#request;
    if (options.latest) return;
    let holding = await this.#read(vm);
    if (holding.unretained.length > 0) {
      // Nothing is pruned until the backups that stay have been read back intact.
      const dropped = new Set(holding.unretained);
      const kept = holding.backups.map(({ stored }) => stored).filter((backup) => !dropped.has(backup));
      await backups.scrub(vm, kept, control, "review", BASES_TRUSTED_MS);
      const before = holding = await this.#read(vm);
      for (const { pool, name } of holding.unretained) await backups.folds.expire(vm, pool, [name]);
      holding = await this.#read(vm);
      this.#pruned += before.backups.length - holding.backups.length;
    }
    const inThisPull: Track = (_op, _vm, work) => work(control);
    if (holding.alert === "") await backups.folds.foldDue(vm, source.pool, inThisPull);
  }

  async #noteVanished(vm: string): Promise<void> {
    const { store, log } = this.#site;
    const { source } = this.#request;
    await discardDraft(store, draftOf(source, vm));
    const holding = await this.#read(vm);
    if (holding.isSelected && await holding.markListed(false)) {
      log.warn("a source has lost all backups of a VM", { source: source.name, vm });
    }
  }

  async #read(vm: string): Promise<Holding> {
    const { source, held } = this.#request;
    const holding = await Holding.read(this.#site.store, source, vm);
    this.#usedMiB += holding.backupsMiB + holding.draftMiB - (held.get(vm)?.size ?? 0);
    if (holding.backups.length + holding.draftMiB > 0) held.set(vm, holding.summary);
    else held.delete(vm);
    return holding;
  }

  #failureText(): MessageLike {
    const more = this.failures.length - FAILURES_SHOWN;
    return joined([
      ...this.failures.slice(0, FAILURES_SHOWN).map(({ reason }) => reason),
      ...more > 0 ? [msg`${more} more`] : [],
    ], "; ");
  }
}

/** As many VMs as fit into one request. */
function receiptOf({ every, test }: Source, held: Iterable<HeldVm>): Receipt {
  const all = [...held].filter(({ backups }) => backups > 0).map(({ receipt }) => receipt);
  let bytes = 0;
  const items = all.slice(0, RECEIPT_VMS_MAX)
    .filter((item) => (bytes += Buffer.byteLength(JSON.stringify(item)) + 1) <= RECEIPT_ITEMS_MAX_BYTES);
  return { items, more: items.length < all.length, every, test };
}

/** Whether only this one backup is at fault, so that another may do. */
function isAboutBackup(error: unknown): error is VirtxError {
  return error instanceof VirtxError && ["conflict", "no_such_backup", "invalid"].includes(error.code);
}
