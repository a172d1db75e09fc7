// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect } from "../diagnostics/defect.ts";
import type { Health } from "../diagnostics/health.ts";
import type { Logger } from "../diagnostics/log.ts";
import type { Mode } from "../model/dry_run.ts";
import { errorMessage, VirtxError } from "../model/error.ts";
import type { Authority } from "../pki/authority.ts";
import type { AuthorityFile } from "../pki/authority_file.ts";
import { NO_HOLDER } from "../pki/ca_state.ts";
import type { CurrentCredentials } from "../pki/current_credentials.ts";
import { replacePrivateFile } from "../posix/private_file.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { onStorage } from "../posix/storage_error.ts";
import type { Tree } from "../posix/tree.ts";
import type { Clock } from "../std/clock.ts";
import type { FaultHook } from "../std/fault.ts";
import { Mutex } from "../std/mutex.ts";
import { Job, pauseFor } from "../std/regularly.ts";
import { settlesWithin } from "../std/timeout.ts";
import { AccessDirectory } from "./access_directory.ts";
import { type AccessList, isForeign, readSignedList, signList } from "./signed_list.ts";
import { beginAction, confirmRight } from "./waiting_change.ts";

/** How often the list is read. A revocation has to take effect everywhere within 5 s. */
const READ_MS = 2_500;
/** How often a change is tried if other writers are faster. */
const ATTEMPTS = 30;
/** How many changes a list names. */
const WRITES_KEPT = 32;
/** How long closing waits for the storage. */
const CLOSE_MS = 1_000;
/** For this long after a change, a slower holder may still publish an earlier list. */
const SETTLE_MS = 30_000;
/** How late a read may be before other hosts are asked for the list. */
const OVERDUE_MS = 500;
const CAUSE = "access list";

export interface SharedListOptions {
  /** The shared storage, /vms. */
  readonly tree: Tree;
  /** A local file that keeps the latest list over a restart. */
  readonly memory: string;
  readonly credentials: CurrentCredentials;
  /** Only the holders have it, and can change the list. */
  readonly authority: Pick<AuthorityFile, "read">;
  readonly clock: Clock;
  readonly health: Health;
  readonly log: Logger;
  /** How often the list is read. */
  readonly readMs?: number;
  /** Replaces {@link CLOSE_MS}, for tests. */
  readonly closeMs?: number;
  /** Gets the fault points of {@link AccessDirectory}. */
  readonly fault?: FaultHook | undefined;
}

/** A list, and its text with the signature. */
interface Signed {
  readonly list: AccessList;
  /** Undefined before there is any list. */
  readonly text: string | undefined;
}

/**
 * The list that all hosts read from the shared storage. Whoever can write to the storage can neither forge a
 * list nor bring an earlier one back: each host remembers the latest one. The host uses that one while
 * the storage does not answer, unless a CA holder passes it a later one. It writes the list again if the
 * storage has an earlier one or none.
 *
 * Only a host with the key of the cluster's authority can change the list.
 */
export class SharedList implements AsyncDisposable {
  readonly #o: SharedListOptions;
  readonly #directory: AccessDirectory;
  readonly #onChange: (list: AccessList) => void;
  readonly #changes = new Mutex();
  readonly #watchers = new Set<() => void>();
  #latest: Signed = { list: { number: 0, tokens: [], revoked: [] }, text: undefined };
  #readAt: number;
  #acceptedAt = -Infinity;
  /** When the storage last answered, and when another host last passed a list on, by the monotonic clock. */
  #answeredAt = performance.now();
  #offeredAt = -Infinity;
  readonly #reads = new Job(() => this.#readOrReport(), {
    pauseMs: () => pauseFor(this.#o.readMs ?? READ_MS),
  });
  /** Whether the last read has shown that this host is a member and knows the authority. */
  #isMember = false;
  /** Whether a change that an earlier process left half done has been looked for. */
  #isRecovered = false;
  #isClosed = false;

  private constructor(options: SharedListOptions, onChange: (list: AccessList) => void) {
    this.#o = options;
    this.#directory = new AccessDirectory(options.tree, options.fault);
    this.#onChange = onChange;
    this.#readAt = options.clock();
  }

  /**
   * Begins with the list that this host remembers, and follows the one on the storage until disposed.
   * @param onChange called with each list
   */
  static async open(
    options: SharedListOptions,
    onChange: (list: AccessList) => void,
  ): Promise<SharedList> {
    const list = new SharedList(options, onChange);
    await list.#recall();
    list.#reads.run();
    return list;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true;
    this.#reads[Symbol.dispose]();
    // Requests start reads too, and do not always wait for them. Any read may write the list again.
    const idle = this.#reads.idle.then(() => this.#changes.run(() => Promise.resolve()));
    await settlesWithin(this.#o.closeMs ?? CLOSE_MS, idle);
  }

  get current(): AccessList {
    return this.#latest.list;
  }

  /** The current list with its signature, for other hosts. */
  get signedText(): string | undefined {
    return this.#latest.text;
  }

  /** Whether the storage hangs or fails, so that this host may be missing changes. */
  get isOverdue(): boolean {
    return performance.now() - this.#answeredAt > (this.#o.readMs ?? READ_MS) + OVERDUE_MS;
  }

  /** Takes a list from another host, if it is valid and later. A read that hangs holds the lock meanwhile. */
  async offer(text: string): Promise<void> {
    this.#offeredAt = performance.now();
    if (!this.#isClosed) await this.#acceptIfValid(text);
  }

  /** Calls back after each new list, until disposed. */
  watch(changed: () => void): Disposable {
    this.#watchers.add(changed);
    return { [Symbol.dispose]: () => void this.#watchers.delete(changed) };
  }

  /**
   * Changes the list. The change has taken effect on this host when this resolves.
   * @param what could not be done, for messages
   * @param edit is called again if another writer was faster. Its errors say why it cannot be done. It
   * returns the list itself if there is nothing to change. It also gets the private key of the authority.
   * @throws VirtxError the errors of `edit` and of the storage; unavailable if this host has not the key
   */
  async change(
    what: string,
    edit: (list: AccessList, authorityKey: string) => AccessList | Promise<AccessList>,
    { isDryRun }: Mode = {},
  ): Promise<void> {
    const { authority, credentials } = this.#o;
    using _turn = await this.#changes.lock();
    await onStorage(what, async () => {
      if (await authority.read() === undefined) throw new VirtxError("unavailable", NO_HOLDER);
      // After a restore of the storage, only this copy is current: other hosts have put it back.
      const published = await this.#directory.latest();
      if (published && published !== this.#latest.text) await this.#acceptIfValid(published);
      this.#requireKnownCa(published);
      const write = crypto.randomUUID();
      for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
        const newest = await this.#catchUp();
        if (this.current.writes?.includes(write)) return;
        confirmRight();
        const edited = await edit(this.current, await this.#keyFor(this.current));
        if (isDryRun || (edited === this.current && edited.number > 0)) return;
        const number = Math.max(newest, edited.number) + 1;
        const list = {
          ...edited,
          number,
          writes: [write, ...this.current.writes ?? []].slice(0, WRITES_KEPT),
        };
        const text = signList(list, credentials.current.cluster, await this.#keyFor(list));
        if (!await this.#directory.add({ number, text })) continue;
        beginAction();
        await this.#accept({ list, text });
        // The change is decided. If this fails, the next read does it.
        await this.#directory.publish(text).then(() => this.#catchUp()).catch((error) => this.#report(error));
        return;
      }
      throw new VirtxError("unavailable", "the access list is busy on other hosts; try again");
    });
  }

  /** The CA that signs a list. Undefined if this host lacks its key, or was removed. */
  async signer({ ca }: AccessList = this.current): Promise<Authority | undefined> {
    const { authority, credentials } = this.#o;
    return credentials.isRevoked(credentials.current) ? undefined : await authority.read(ca?.signing);
  }

  async #keyFor(list: AccessList): Promise<string> {
    const signer = await this.signer(list);
    if (signer !== undefined) return signer.key;
    throw new VirtxError("unavailable", "this host no longer holds the cluster CA; try another host");
  }

  /** Reads the list now, for decisions that must not miss a revocation. @throws VirtxError if it cannot */
  async sync(): Promise<void> {
    await onStorage("Cannot read the access list", async () => this.#requireKnownCa(await this.#read()));
  }

  /** Whether other hosts can change the list, and this one too. */
  get #isShared(): boolean {
    const holders = this.current.ca?.holders ?? [];
    return holders.length > 1 && holders.includes(this.#o.credentials.current.host);
  }

  /** Only a removed host can have missed a new authority. */
  #hasMissedCa(published = ""): boolean {
    return !this.#isMember && isForeign(published, this.#o.credentials.current.trusted);
  }

  #requireKnownCa(published: string | undefined): void {
    if (!this.#isShared || !this.#hasMissedCa(published)) return;
    const why = `an unknown CA has signed ${this.#directory.path}, so this host was probably removed`;
    throw new VirtxError("unavailable", why);
  }

  /**
   * Accepts and publishes the changes of other holders: they may have died before publishing, or this host
   * may just have overwritten their copy. Returns the highest number in use, also by an invalid list.
   */
  async #catchUp(): Promise<number> {
    for (;;) {
      const newest = await this.#directory.newest(this.current.number);
      if (newest === undefined) return this.current.number;
      if (await this.#acceptIfValid(newest.text) !== undefined) return newest.number;
      if (await this.#directory.latest() !== newest.text) await this.#directory.publish(newest.text);
    }
  }

  /** Whether an authority has signed the latest list. @param authority its certificate, as PEM */
  isSignedBy(authority: string): boolean {
    const { text } = this.#latest;
    return text !== undefined && !isForeign(text, authority);
  }

  /** Reads the list now, after another host has changed it. Failures are reported like others. */
  async refresh(): Promise<void> {
    if (!this.#isClosed) await this.#readOrReport();
  }

  async #readOrReport(): Promise<void> {
    try {
      await this.#read();
      this.#readAt = this.#o.clock();
      this.#answeredAt = performance.now();
      if (this.#latest.text === undefined) await this.#begin();
    } catch (error) {
      this.#isMember = false;
      this.#report(error);
    }
  }

  /**
   * Makes the first list when the cluster is new. A client of NFS that has found no file may not notice for a
   * minute that there is one.
   */
  async #begin(): Promise<void> {
    if (await this.#o.authority.read()) await this.change("Cannot write the access list", (list) => list);
  }

  /**
   * Accepts the list on the storage if it is a later one. Replaces it if it is an earlier one or not valid.
   * @returns the text that it found
   * @throws the errors of the storage
   */
  async #read(): Promise<string | undefined> {
    // A change of this host is on the storage only when it has ended.
    using _turn = await this.#changes.lock();
    const { credentials, health, log } = this.#o;
    if (!this.#isRecovered) await this.#recover();
    if (this.#isShared) await this.#catchUp();
    const beganAt = performance.now();
    const text = await this.#directory.latest();
    // This read may have hung since before another host passed a list on, or have come from a cache.
    if (this.#offeredAt > beganAt - SETTLE_MS && this.#isBefore(text, Infinity)) return text;
    const { text: known, list: { number } } = this.#latest;
    if (text !== known) {
      const flaw = text === undefined ? "it is missing" : await this.#acceptIfValid(text);
      if (flaw !== undefined) {
        const reason = `${this.#directory.path} is not the latest list (${number}): ${flaw}`;
        if (
          !this.#isOvertaken(text) &&
          health.report(CAUSE, { code: "access_list_tampered", subject: "cluster", reason })
        ) {
          log.error("somebody has tried to change the access list", { reason });
        }
        if (known !== undefined && !this.#hasMissedCa(text)) await this.#directory.publish(known);
        return text;
      }
    }
    this.#isMember = !credentials.isRevoked(credentials.current);
    if (health.clear(CAUSE)) log.info("the access list can be read again");
    return text;
  }

  /** Whether a race between holders explains an earlier list. */
  #isOvertaken(text: string | undefined): boolean {
    const isRacing = (this.current.ca?.holders.length ?? 0) > 1 &&
      performance.now() - this.#acceptedAt < SETTLE_MS;
    return isRacing && text !== undefined && this.#isBefore(text, WRITES_KEPT);
  }

  /**
   * Finishes a change that was decided when this host was killed. Otherwise it would come into force with the
   * next change, which may be weeks later.
   */
  async #recover(): Promise<void> {
    if (await this.#o.authority.read() !== undefined) {
      await this.#directory.sweep();
      const { text = "" } = await this.#directory.newest() ?? {};
      if (text !== "") await this.#acceptIfValid(text);
      const published = await this.#directory.latest();
      if (text === this.#latest.text && this.#isBefore(published)) await this.#directory.publish(text);
    }
    this.#isRecovered = true;
  }

  /** Whether this is one of the `count` lists right before the latest one. */
  #isBefore(text: string | undefined, count = 1): boolean {
    try {
      const number = text === undefined ? 0 : readSignedList(text, this.#o.credentials.current).number;
      return number < this.current.number && number >= this.current.number - count;
    } catch (error) {
      if (isDefect(error)) throw error;
      return false; // the caller reports it
    }
  }

  /** Returns why a list cannot be accepted, or undefined if it was. */
  async #acceptIfValid(text: string): Promise<string | undefined> {
    try {
      const list = readSignedList(text, this.#o.credentials.current);
      if (list.number <= this.current.number) return `it has number ${list.number}`;
      await this.#accept({ list, text });
      return undefined;
    } catch (error) {
      if (isDefect(error)) throw error;
      return errorMessage(error);
    }
  }

  async #accept(latest: Signed & { readonly text: string }): Promise<void> {
    const { memory, log } = this.#o;
    const { number, tokens, revoked } = latest.list;
    if (number <= this.current.number) return; // another host has passed a later one on meanwhile
    this.#acceptedAt = performance.now();
    this.#replace(latest);
    log.info("the access list has changed", { number, tokens: tokens.length, revoked: revoked.length });
    try {
      await replacePrivateFile(memory, latest.text);
    } catch (error) {
      log.warn("cannot store a copy of the access list", { reason: errorMessage(error) });
    }
  }

  #replace(latest: Signed): void {
    this.#latest = latest;
    this.#onChange(latest.list);
    for (const changed of this.#watchers) changed();
  }

  async #recall(): Promise<void> {
    const { memory, log } = this.#o;
    try {
      const text = await readIfAny(memory);
      if (text !== undefined) {
        this.#replace({ list: readSignedList(text, this.#o.credentials.current), text });
      }
    } catch (error) {
      log.warn("cannot use the stored copy of the access list", {
        file: memory,
        reason: errorMessage(error),
      });
    }
  }

  #report(error: unknown): void {
    const { clock, health, log } = this.#o;
    if (isDefect(error)) log.defect("cannot read the access list", error);
    const why = errorMessage(error);
    const seconds = Math.round((clock() - this.#readAt) / 1_000);
    const risk = "unless a CA holder reports them, tokens that were revoked since are still accepted";
    const reason = `the access list was read ${seconds} s ago, and ${risk}: ${why}`;
    if (health.report(CAUSE, { code: "access_list_stale", subject: "cluster", reason })) {
      log.warn("cannot read the access list", { reason: why });
    }
  }
}
