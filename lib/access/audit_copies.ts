// SPDX-License-Identifier: GPL-2.0-or-later
import { Buffer } from "node:buffer";
import type { AuditCopy } from "../model/api.gen.ts";
import { VirtxError } from "../model/error.ts";
import { OWN_DIRECTORY } from "../model/paths.ts";
import type { Tree } from "../posix/tree.ts";
import { type AuditFiles, findFlaw, logFiles, searchLog } from "./audit_reading.ts";
import type { AuditTrail } from "./audit_trail.ts";
import { type ByteSource, lineBlocksOf } from "./line_blocks.ts";

const DIRECTORY = `${OWN_DIRECTORY}/audit`;
/** The host's UUID, a number that grows with each new log of that host, and its name. */
const COPY_ID = /^([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})\.(\d{6})\.([\w.-]*)$/;
const BLOCK_BYTES = 256 * 1024;
/** Enough to have the hash that the last entry ends with, which stands for all before it. */
const TAIL_BYTES = 1_024;
/** Others can write to the storage, and a file of one endless line must not exhaust the memory. */
const FILE_BYTES_MAX = 32 * 1024 * 1024;

/**
 * The copies of the audit logs on the shared storage, which outlive their hosts. Each host only appends
 * to its own. If its log no longer continues that copy, it begins another one.
 */
export class AuditCopies {
  readonly #tree: Tree;
  /** The newest entry that was copied. */
  #copied = 0;

  constructor(tree: Tree) {
    this.#tree = tree;
  }

  async list(): Promise<readonly AuditCopy[]> {
    const ids = (await this.#tree.directories(DIRECTORY)).filter((id) => COPY_ID.test(id)).sort();
    return ids.map((id, at) => {
      const [, host = "", , name = ""] = COPY_ID.exec(id) ?? [];
      return { id, host, name, latest: !ids[at + 1]?.startsWith(host) };
    });
  }

  /** @throws VirtxError not_found */
  async open(id: string): Promise<Pick<AuditTrail, "entries" | "flaw"> & { readonly host: string }> {
    const copy = (await this.list()).find((one) => one.id === id);
    if (copy === undefined) throw new VirtxError("not_found", "There is no such copy of an audit log");
    const log: AuditFiles = {
      names: () => this.#names(id),
      blocks: (name, from) => lineBlocksOf(this.#source(id, name), from, BLOCK_BYTES),
    };
    return {
      host: copy.host,
      entries: (search = {}, signal) => searchLog(log, search, signal),
      flaw: (signal) => findFlaw(log, 0, signal),
    };
  }

  /** Whether {@link update} may have work. It does not ask the storage. */
  isBehind(trail: AuditTrail): boolean {
    return trail.newest !== this.#copied;
  }

  /** Brings this host's copy up to date. One call at a time. */
  async update(trail: AuditTrail, host: { readonly uuid: string; readonly name: string }): Promise<void> {
    const { newest } = trail;
    const names = await trail.names();
    let id = (await this.list()).findLast((copy) => copy.host === host.uuid)?.id;
    if (id === undefined || !await this.#continues(id, trail, names)) {
      const number = String(Number(id?.split(".")[1] ?? 0) + 1).padStart(6, "0");
      id = `${host.uuid}.${number}.${host.name.replace(/[^\w.-]/g, "_").slice(0, 100)}`;
      await this.#tree.make(OWN_DIRECTORY, 0o750);
      await this.#tree.make(`${DIRECTORY}/${id}`, 0o700);
    }
    const copied = await this.#names(id);
    for (const name of names.filter((name) => name >= (copied.at(-1) ?? ""))) {
      await this.#append(id, name, trail);
    }
    for (const name of copied.filter((name) => name < (names[0] ?? ""))) {
      await this.#tree.files.unlink(this.#path(id, name));
    }
    this.#copied = newest;
  }

  /** Whether the log has what the copy ends with, at the same place. */
  async #continues(id: string, trail: AuditTrail, names: readonly string[]): Promise<boolean> {
    const last = (await this.#names(id)).at(-1);
    if (last === undefined) return true;
    if (!names.includes(last)) return false;
    const offset = Math.max(0, await this.#source(id, last).size() - TAIL_BYTES);
    const tail = await this.#tree.files.readStart(this.#path(id, last), TAIL_BYTES, offset);
    return Buffer.compare(tail, await trail.read(last, offset, tail.length)) === 0;
  }

  async #append(id: string, name: string, trail: AuditTrail): Promise<void> {
    const { files } = this.#tree;
    const path = this.#path(id, name);
    const existing = await files.lstat(path);
    if (existing === undefined) await files.create(path, 0o600);
    for (let offset = existing?.size ?? 0;;) {
      const bytes = await trail.read(name, offset, BLOCK_BYTES);
      // Half a line may be of a write that fails, and is taken back.
      const length = bytes.lastIndexOf(0x0a) + 1;
      if (length === 0) return;
      await files.writeAt(path, offset, bytes.slice(0, length));
      offset += length;
    }
  }

  #source(id: string, name: string): ByteSource {
    const { files } = this.#tree;
    const path = this.#path(id, name);
    return {
      size: async () => Math.min((await files.lstat(path))?.size ?? 0, FILE_BYTES_MAX),
      read: (offset, { length }) => files.readStart(path, length, offset),
    };
  }

  async #names(id: string): Promise<readonly string[]> {
    return logFiles(await this.#tree.files.names(this.#tree.at(`${DIRECTORY}/${id}`)));
  }

  #path(id: string, name: string): string {
    return this.#tree.at(`${DIRECTORY}/${id}/${name}`);
  }
}
