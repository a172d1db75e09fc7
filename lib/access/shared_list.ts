// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect } from "../diagnostics/defect.ts";
import type { Health } from "../diagnostics/health.ts";
import type { Logger } from "../diagnostics/log.ts";
import type { Mode } from "../model/dry_run.ts";
import { errorMessage, VirtxError } from "../model/error.ts";
import type { AuthorityFile } from "../pki/authority_file.ts";
import type { CurrentCredentials } from "../pki/current_credentials.ts";
import { replacePrivateFile } from "../posix/private_file.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { onStorage } from "../posix/storage_error.ts";
import type { Tree } from "../posix/tree.ts";
import type { Clock } from "../std/clock.ts";
import type { FaultHook } from "../std/fault.ts";
import { Mutex } from "../std/mutex.ts";
import { Job } from "../std/regularly.ts";
import { settlesWithin } from "../std/timeout.ts";
import { AccessDirectory } from "./access_directory.ts";
import { type AccessList, isForeign, readSignedList, signList } from "./signed_list.ts";

/** How often the list is read. A revocation has to take effect everywhere within 5 s. */
const READ_MS = 2_500;
/** How often a change is tried if other writers are faster. */
const ATTEMPTS = 10;
/** How many changes a list names. */
const WRITES_KEPT = 32;
/** How long closing waits for the storage. */
const CLOSE_MS = 1_000;
const CAUSE = "access list";

export interface SharedListOptions {
  /** The shared storage, /vms. */
  readonly tree: Tree;
  /** A local file that keeps the latest list over a restart. */
  readonly memory: string;
  readonly credentials: CurrentCredentials;
  /** Only one host has it, and can change the list. */
  readonly authority: Pick<AuthorityFile, "read">;
  readonly clock: Clock;
  readonly health: Health;
  readonly log: Logger;
  /** How often the list is read. */
  readonly readMs?: number;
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
 * the storage does not answer, and writes it again if the storage has an earlier one or none.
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
  readonly #reads = new Job(() => this.#readOrReport(), { pauseMs: () => this.#o.readMs ?? READ_MS });
  /** Whether the last read has shown that this host is a member and knows the authority. */
  #isMember = false;
  /** Whether a change that an earlier process left half done has been looked for. */
  #isRecovered = false;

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
    this.#reads[Symbol.dispose]();
    await settlesWithin(CLOSE_MS, this.#reads.idle);
  }

  get current(): AccessList {
    return this.#latest.list;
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
      const signer = await authority.read();
      if (signer === undefined) {
        throw new VirtxError("unavailable", "no active host has the key of the cluster CA");
      }
      const write = crypto.randomUUID();
      for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
        // Its writer may not have published it yet. If it is not valid, only its number is taken.
        const newest = await this.#directory.newest();
        if (newest && newest.number > this.current.number) await this.#acceptIfValid(newest.text);
        if (this.current.writes?.includes(write)) return;
        const edited = await edit(this.current, signer.key);
        if (isDryRun || (edited === this.current && edited.number > 0)) return;
        const number = Math.max(newest?.number ?? 0, edited.number) + 1;
        const list = {
          ...edited,
          number,
          writes: [write, ...this.current.writes ?? []].slice(0, WRITES_KEPT),
        };
        const text = signList(list, credentials.current.cluster, signer.key);
        if (!await this.#directory.add({ number, text })) continue;
        await this.#accept({ list, text });
        // The change is decided. If this fails, the next read does it.
        await this.#directory.publish(text).catch((error) => this.#report(error));
        return;
      }
      throw new VirtxError("unavailable", "other hosts change the access list all the time; try again");
    });
  }

  /**
   * Signs the list again if another authority signs now than when it was made.
   * @throws VirtxError as {@link change}
   */
  async signAgain(): Promise<void> {
    const signer = await this.#o.authority.read();
    if (signer === undefined || this.#latest.text === undefined || this.isSignedBy(signer.certificate)) {
      return;
    }
    await this.change("Cannot sign the access list", (list) => ({ ...list }));
  }

  /** Whether an authority has signed the latest list. @param authority its certificate, as PEM */
  isSignedBy(authority: string): boolean {
    const { text } = this.#latest;
    return text !== undefined && !isForeign(text, authority);
  }

  /** Reads the list now, after another host has changed it. Failures are reported like others. */
  async refresh(): Promise<void> {
    await this.#readOrReport();
  }

  async #readOrReport(): Promise<void> {
    try {
      await this.#read();
      this.#readAt = this.#o.clock();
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
   * @throws the errors of the storage
   */
  async #read(): Promise<void> {
    // A change of this host is on the storage only when it has ended.
    using _turn = await this.#changes.lock();
    const { credentials, health, log } = this.#o;
    if (!this.#isRecovered) await this.#recover();
    const text = await this.#directory.latest();
    const { text: known, list: { number } } = this.#latest;
    if (text !== known) {
      const flaw = text === undefined ? "it is missing" : await this.#acceptIfValid(text);
      if (flaw !== undefined) {
        const reason = `${this.#directory.path} is not the latest list (${number}): ${flaw}`;
        if (health.report(CAUSE, { code: "access_list_tampered", subject: "cluster", reason })) {
          log.error("somebody has tried to change the access list", { reason });
        }
        // Only a removed host can have missed a new authority. It must not bring back an earlier list.
        const isMissed = !this.#isMember && isForeign(text ?? "", credentials.current.trusted);
        if (known !== undefined && !isMissed) await this.#directory.publish(known);
        return;
      }
    }
    this.#isMember = !credentials.isRevoked(credentials.current);
    if (health.clear(CAUSE)) log.info("the access list can be read again");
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

  /** Whether this is the list right before the latest one. */
  #isBefore(text: string | undefined): boolean {
    try {
      const number = text === undefined ? 0 : readSignedList(text, this.#o.credentials.current).number;
      return number === this.current.number - 1;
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
    const reason =
      `the access list was read ${seconds} s ago, and tokens that were revoked since are still accepted: ${why}`;
    if (health.report(CAUSE, { code: "access_list_stale", subject: "cluster", reason })) {
      log.warn("cannot read the access list", { reason: why });
    }
  }
}
