// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { VirtxError } from "../model/error.ts";
import { msg } from "../model/message.ts";
import { type FaultHook, withPrefix } from "../std/fault.ts";
import type { Health } from "../diagnostics/health.ts";
import type { Logger } from "../diagnostics/log.ts";
import { isUuid } from "../model/uuid.ts";
import type { Change } from "./change.ts";
import { FileMark } from "../storage/drivers/file_mark.ts";
import type { Tree } from "../posix/tree.ts";
import { onStorage } from "../posix/storage_error.ts";
import { RecordDirectory } from "./record_directory.ts";
import type { RecordSeal } from "./record_seal.ts";

/** The stored form of a change. Paths are checked by the storage code when it uses them. */
const StoredChange: z.ZodType<Change> = z.object({
  id: z.string().refine(isUuid),
  op: z.enum(["create", "update", "delete"]),
  vm: z.string().refine(isUuid),
  phase: z.enum(["prepared", "committed"]),
  startedAt: z.int(),
  oldXml: z.string().optional(),
  newXml: z.string().optional(),
  secret: z.literal(true).optional(),
  created: z.array(z.object({ path: z.string(), temp: z.string(), directories: z.array(z.string()) })),
  removed: z.array(z.string()),
  keepsFirmware: z.literal(true).optional(),
  pruned: z.literal(true).optional(),
  marks: z.record(z.string(), FileMark).optional(),
  replacedBy: z.enum(["restore", "undo", "firmware"]).optional(),
  untilEmptied: z.literal(true).optional(),
  now: z.literal(true).optional(),
  copies: z.enum(["files", "mirror"]).optional(),
}).transform(({ oldXml, newXml, ...rest }) => ({ ...rest, oldXml, newXml }));

export interface JournalOptions {
  /** The shared storage, /vms. */
  readonly tree: Tree;
  /** The host that makes the changes. */
  readonly hostUuid: string;
  readonly log: Logger;
  /** Signs and checks the records. Undefined if this host is not secured. */
  readonly seal?: RecordSeal | undefined;
  /** Receives reports of records that cannot be read. */
  readonly health?: Health | undefined;
  /** Fault points: `journal.written`, `journal.renamed`, `journal.removed`. */
  readonly fault?: FaultHook | undefined;
}

/**
 * The unfinished changes of this host, in /vms/xml/<host uuid>/.journal/<id>.json. Errors: VirtxError of kind
 * `storage`.
 */
export class Journal {
  readonly #tree: Tree;
  readonly #records: RecordDirectory<Change>;
  /** The VM of each record that may exist, by its id. Only this process writes them. */
  readonly #vms = new Map<string, string>();

  constructor({ tree, hostUuid, log, seal, health, fault }: JournalOptions) {
    this.#tree = tree;
    this.#records = new RecordDirectory({
      tree,
      directory: directoryOf(hostUuid),
      schema: StoredChange,
      id: (change) => change.id,
      // A reader of format 1 would undo a copy that has the only current data.
      formatOf: (change) => change.copies ? 2 : 1,
      called: "the journal",
      log,
      seal,
      health,
      fault: withPrefix("journal", fault),
    });
  }

  /** Stores a change and replaces its earlier record. It is on stable storage when this resolves. */
  async write(change: Change): Promise<void> {
    this.#vms.set(change.id, change.vm);
    await this.#records.write(change);
  }

  /** Removes the record of a completed or undone change. Does nothing if it is missing. */
  async remove(id: string): Promise<void> {
    await this.#records.remove(id);
    this.#vms.delete(id);
  }

  /** Returns the path to the record of any host's change, or undefined if the change is not open. */
  async openRecord(host: string, id: string): Promise<string | undefined> {
    return await onStorage(msg`Cannot read the journal of host ${host}`, async () => {
      if ((await this.#tree.missing(directoryOf(host))).length > 0) return undefined;
      const path = this.#tree.at(`${directoryOf(host)}/${id}.json`);
      return await this.#tree.files.lstat(path) && path;
    });
  }

  /**
   * Returns the open changes, the oldest first.
   * @param vm reads only this VM's records. Those of an earlier process need one call without it first
   */
  async list(vm?: string): Promise<Change[]> {
    const ids = [...this.#vms.keys()].filter((id) => this.#vms.get(id) === vm);
    const changes =
      await (vm === undefined ? this.#records.list() : Promise.all(ids.map((id) => this.#records.peek(id))));
    for (const change of changes) if (change) this.#vms.set(change.id, change.vm);
    return changes.filter((change) => change !== undefined).sort((a, b) => a.startedAt - b.startedAt);
  }

  /** Removes the remains of interrupted writes, at the start of the daemon. Returns their number. */
  async sweep(): Promise<number> {
    return await this.#records.sweep();
  }
}

function directoryOf(host: string): string {
  if (!isUuid(host)) throw new VirtxError("internal", `"${host}" is not the UUID of a host`);
  return `xml/${host}/.journal`;
}
