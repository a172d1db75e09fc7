// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Keeps each account's {@link LoginRecord} on the shared storage, where a compare-and-set lets only one host
 * accept a code. While the storage hangs, this host asks the others what they know, decides, and tells them.
 * Each of them writes that to the storage when it can.
 */
import * as z from "zod";
import { isDefect, logFailure } from "../../../diagnostics/defect.ts";
import type { Logger } from "../../../diagnostics/log.ts";
import { replacePrivateFile } from "../../../posix/private_file.ts";
import { readIfAny } from "../../../posix/read_if_any.ts";
import type { ClusterObjects } from "../../../registry/cluster_objects.ts";
import { awaitedLater } from "../../../std/background.ts";
import { isSameData, parseIfJson } from "../../../std/json.ts";
import { KeyedMutex, Mutex } from "../../../std/mutex.ts";
import { once } from "../../../std/once.ts";
import { settlesWithin } from "../../../std/timeout.ts";
import { LoginRecord, mergedRecord } from "./login_record.ts";

const STORAGE_TIMEOUT_MS = 5_000;

export interface LoginRecordsOptions {
  readonly objects: Pick<ClusterObjects<LoginRecord | undefined>, "of" | "cachedOf" | "change">;
  /** The local file with the changes that the storage lacks. */
  readonly file: string;
  readonly isStorageHung: () => boolean;
  /** Sends a record to the other hosts, and returns the answers of their {@link LoginRecords.receive}. */
  readonly exchange: (record: LoginRecord) => Promise<readonly LoginRecord[]>;
  readonly log: Logger;
}

export class LoginRecords {
  readonly #o: LoginRecordsOptions;
  readonly #accounts = new KeyedMutex();
  readonly #saving = new Mutex();
  /** The records that are newer than those on the storage, by account ID. */
  readonly #pending = once(async (): Promise<Map<string, LoginRecord>> => {
    const stored = z.array(LoginRecord).safeParse(parseIfJson(await readIfAny(this.#o.file) ?? "")).data;
    return new Map(stored?.map((record) => [record.name, record]));
  });

  constructor(options: LoginRecordsOptions) {
    this.#o = options;
  }

  async of(id: string): Promise<LoginRecord> {
    const { objects } = this.#o;
    await this.#onStorage(() => objects.of(id));
    return await this.lastKnown(id);
  }

  /** Without asking the storage. */
  async lastKnown(id: string): Promise<LoginRecord> {
    return mergedRecord(id, this.#o.objects.cachedOf(id), (await this.#pending()).get(id));
  }

  /** Returns the result, which is on stable storage. @param edit may be called several times */
  change(id: string, edit: (record: LoginRecord) => LoginRecord): Promise<LoginRecord> {
    return this.#accounts.run(id, async () => {
      const shared = await this.#changeShared(id, edit);
      if (shared) return shared;
      const theirs = await this.#o.exchange(await this.lastKnown(id));
      const pending = await this.#pending();
      const record = edit(mergedRecord(id, this.#o.objects.cachedOf(id), pending.get(id), ...theirs));
      pending.set(id, record);
      await this.#save();
      await this.#o.exchange(record);
      return record;
    });
  }

  /**
   * Adds what a host without storage knows, and returns all that this one knows. It takes no lock, since two
   * such hosts would wait for each other.
   */
  async receive(theirs: LoginRecord): Promise<LoginRecord> {
    const id = theirs.name;
    const pending = await this.#pending();
    const known = mergedRecord(id, this.#o.objects.cachedOf(id), pending.get(id));
    const merged = mergedRecord(id, known, theirs);
    if (isSameData(merged, known)) return known;
    pending.set(id, merged);
    await this.#save();
    return merged;
  }

  /** Writes what was recorded while the storage hung. */
  async flush(): Promise<void> {
    for (const id of [...(await this.#pending()).keys()]) {
      if (!await this.#accounts.run(id, () => this.#changeShared(id, (record) => record))) return;
    }
  }

  async delete(id: string): Promise<void> {
    await this.#onStorage(() => this.#o.objects.change(id, () => undefined));
  }

  /** Undefined if the storage has not confirmed it in time. */
  async #changeShared(
    id: string,
    edit: (record: LoginRecord) => LoginRecord,
  ): Promise<LoginRecord | undefined> {
    const pending = await this.#pending();
    let result: LoginRecord | undefined;
    let written: LoginRecord | undefined;
    let isAbandoned = false;
    const isWritten = await this.#onStorage(() =>
      this.#o.objects.change(id, (stored) => {
        if (isAbandoned) return stored;
        written = pending.get(id);
        return result = edit(mergedRecord(id, stored, written));
      })
    );
    isAbandoned = true;
    if (!isWritten) return undefined;
    // Another host may have sent more in the meantime.
    if (pending.get(id) === written && pending.delete(id)) await this.#save();
    return result;
  }

  /** Whether the task has succeeded in time. */
  async #onStorage(task: () => Promise<unknown>): Promise<boolean> {
    if (this.#o.isStorageHung()) return false;
    const running = awaitedLater(task());
    if (!await settlesWithin(STORAGE_TIMEOUT_MS, running)) return false;
    try {
      await running;
      return true;
    } catch (error) {
      if (isDefect(error)) throw error;
      logFailure(this.#o.log, "warn", "cannot use the record of logins", error);
      return false;
    }
  }

  #save(): Promise<void> {
    return this.#saving.run(async () => {
      await replacePrivateFile(this.#o.file, JSON.stringify([...(await this.#pending()).values()]));
    });
  }
}
