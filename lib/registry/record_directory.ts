// SPDX-License-Identifier: GPL-2.0-or-later
import type * as z from "zod";
import { errorMessage, VirtxError } from "../model/error.ts";
import { msg } from "../model/message.ts";
import type { FaultHook } from "../std/fault.ts";
import type { Health } from "../diagnostics/health.ts";
import type { Logger } from "../diagnostics/log.ts";
import { isUuid } from "../model/uuid.ts";
import { RECORD_FORMATS } from "../model/cluster/versions.ts";
import { AtomicDirectory } from "../posix/atomic_directory.ts";
import { errnoCode } from "../posix/errno.ts";
import { onStorage } from "../posix/storage_error.ts";
import type { Tree } from "../posix/tree.ts";
import type { RecordSeal } from "./record_seal.ts";

/** Room for the largest definition twice, with every character escaped. */
const RECORD_LIMIT_BYTES = 32 << 20;

const FILE_MODE = 0o600;
const SUFFIX = ".json";
/** The end of a signed record, whose last field is the signature of everything before it. */
const SIGNED_END = /,"signature":"([^"]*)"\}$/;
/** The end of the file name of a record that was set aside. */
const BROKEN = ".broken";

export interface RecordDirectoryOptions<T> {
  /** The shared storage. */
  readonly tree: Tree;
  /** Named from there. */
  readonly directory: string;
  /** The schema of the stored records. */
  readonly schema: z.ZodType<T>;
  /** Returns the UUID that names the record's file. */
  readonly id: (record: T) => string;
  /** The lowest format whose readers handle the record rightly. Default: 1. */
  readonly formatOf?: (record: T) => number;
  /** The name of the records in messages: "the journal". */
  readonly called: string;
  readonly log: Logger;
  /** Signs and checks the records. Undefined if anybody who can write to the storage may write them. */
  readonly seal?: RecordSeal | undefined;
  /** Receives reports of records that were set aside. */
  readonly health?: Health | undefined;
  /** Fault points: `written`, `renamed`, `removed`. */
  readonly fault: FaultHook;
}

/** The record was written by a later version of virtxd, which must handle it. */
class LaterRecord extends Error {}

/**
 * Records of unfinished work. Each is a JSON file that is replaced atomically and durably. They are on shared
 * storage, like the data that they describe. Errors: VirtxError of kind `storage`.
 */
export class RecordDirectory<T> {
  readonly #o: RecordDirectoryOptions<T>;
  readonly #files: AtomicDirectory;
  /** Whether all records that were stored without a signature are signed by now. */
  #isSigned = false;

  constructor(options: RecordDirectoryOptions<T>) {
    const { tree, directory, fault } = this.#o = options;
    this.#files = new AtomicDirectory({ tree, directory, fault });
  }

  /**
   * Writes a record, and replaces an earlier one with the same id. It is on stable storage when this
   * resolves.
   */
  async write(record: T): Promise<void> {
    const { called, id, seal } = this.#o;
    const name = id(record);
    let signature: string | undefined;
    await onStorage(msg`Cannot write to ${called}`, () =>
      this.#files.write(fileName(name), () => {
        const text = this.#textOf(record);
        signature = seal?.sign(name, text);
        return new TextEncoder().encode(signature === undefined ? text : withSignature(text, signature));
      }, FILE_MODE));
    if (signature !== undefined) seal?.written(name, signature);
  }

  /**
   * Writes a record unless one with its id exists. If two hosts do so at the same time, one of them succeeds.
   */
  async writeOnce(record: T): Promise<void> {
    const { called, id, tree } = this.#o;
    await onStorage(
      msg`Cannot write to ${called}`,
      () =>
        tree.files.writeOnce(
          this.path(id(record)),
          new TextEncoder().encode(this.#textOf(record)),
          FILE_MODE,
        ),
    );
  }

  /** The path of a record, which need not exist. */
  path(id: string): string {
    return this.#o.tree.at(`${this.#o.directory}/${fileName(id)}`);
  }

  /** Removes a record. Does nothing if it is missing. */
  async remove(id: string): Promise<void> {
    await onStorage(
      msg`Cannot remove ${id} from ${this.#o.called}`,
      () => this.#files.remove(fileName(id)),
    );
    this.#o.seal?.removed(id);
  }

  /**
   * Returns all records. A malformed record is logged and renamed to a name that ends in ".broken", because
   * it must not prevent the daemon from starting. It is reported until an administrator removes it. Records
   * of a later version that ran here before stay in place and are reported too.
   */
  async list(): Promise<T[]> {
    return await onStorage(msg`Cannot read ${this.#o.called}`, async () => {
      const records: T[] = [];
      const later: string[] = [];
      for (const name of await this.#files.names()) {
        if (!name.endsWith(SUFFIX)) continue;
        const record = await this.#read(name);
        if (record instanceof LaterRecord) later.push(name);
        else if (record !== undefined) records.push(record);
      }
      const broken = (await this.#files.names()).filter((name) => name.endsWith(SUFFIX + BROKEN));
      const { called } = this.#o;
      this.#report(
        "broken",
        broken,
        (files) =>
          `${called} has records that cannot be used, moved to ${files}: read what they are about, and remove them`,
      );
      this.#report(
        "later",
        later,
        (files) =>
          `${called} has records that only a later version of virtxd understands, ${files}: install that version again`,
      );
      return records;
    });
  }

  /** Returns the record with this id, or undefined if it is missing or malformed. Nothing is set aside. */
  async peek(id: string): Promise<T | undefined> {
    const { called, seal } = this.#o;
    const latest = seal?.latest(id);
    const content = await onStorage(
      msg`Cannot read ${called}`,
      () => this.#files.read(fileName(id), RECORD_LIMIT_BYTES),
    );
    try {
      return content && this.#parse(content, id, latest);
    } catch (error) {
      this.#o.log.warn("a record cannot be read", { of: called, record: id, reason: errorMessage(error) });
      return undefined;
    }
  }

  /**
   * Removes the remains of interrupted writes, at the start of the daemon. Returns their number. The first
   * call also signs what was stored without a signature, as long as signatures are not required.
   */
  async sweep(): Promise<number> {
    const { called, seal } = this.#o;
    const removed = await onStorage(msg`Cannot tidy ${called}`, () => this.#files.sweep());
    if (seal === undefined || seal.isRequired || this.#isSigned) return removed;
    for (const record of await this.list()) await this.write(record);
    this.#isSigned = true;
    return removed;
  }

  async #read(name: string): Promise<T | LaterRecord | undefined> {
    const id = name.slice(0, -SUFFIX.length);
    const latest = this.#o.seal?.latest(id);
    try {
      const content = await this.#files.read(name, RECORD_LIMIT_BYTES);
      return content && this.#parse(content, id, latest);
    } catch (error) {
      if (error instanceof LaterRecord) return error;
      const code = errnoCode(error);
      if (code !== undefined && code !== "EFBIG") throw error; // the storage failed, not the record
      this.#o.log.error("record is broken and set aside", {
        of: this.#o.called,
        record: name,
        reason: errorMessage(error),
      });
      await this.#files.rename(name, name + BROKEN);
      return undefined;
    }
  }

  /** Reports files as long as there are any. */
  #report(what: string, names: readonly string[], describe: (files: string) => string): void {
    const { directory, health, tree } = this.#o;
    const cause = `${what} records in ${directory}`;
    const [first, ...others] = names;
    if (first === undefined) return void health?.clear(cause);
    const more = others.length > 0 ? ` and ${others.length} more beside it` : "";
    health?.report(cause, {
      code: "record_unreadable",
      subject: `object:${directory}`,
      reason: describe(`${tree.at(`${directory}/${first}`)}${more}`),
      causes: names.map((name) => ({ key: name, reason: describe(tree.at(`${directory}/${name}`)) })),
    });
  }

  /** @param latest see RecordSeal.judge */
  #parse(content: Uint8Array<ArrayBuffer>, id: string, latest: number | undefined): T {
    const text = new TextDecoder("utf-8", { fatal: true }).decode(content);
    const { version, ...rest } = JSON.parse(text);
    if (!Number.isInteger(version) || version < 1) throw new Error(`it is of version ${version}`);
    if (version > RECORD_FORMATS.journal) throw new LaterRecord(`it is of version ${version}`);
    const [, signature] = SIGNED_END.exec(text) ?? [];
    const flaw = this.#o.seal?.judge(id, text.replace(SIGNED_END, "}"), signature, latest)?.flaw;
    if (flaw !== undefined) throw new Error(`it ${flaw}`);
    const record = this.#o.schema.parse(rest);
    if (this.#o.id(record) !== id) throw new Error(`it is about ${this.#o.id(record)}`);
    return record;
  }

  #textOf(record: T): string {
    return JSON.stringify({ version: this.#o.formatOf?.(record) ?? 1, ...record as object });
  }
}

/** Adds the last field to the text of a record. */
function withSignature(text: string, signature: string): string {
  return `${text.slice(0, -1)},"signature":"${signature}"}`;
}

function fileName(id: string): string {
  if (!isUuid(id)) throw new VirtxError("internal", `"${id}" is not the id of a record`);
  return id + SUFFIX;
}
