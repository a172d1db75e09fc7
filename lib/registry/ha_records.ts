// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import type { HaFreeze } from "../model/api.gen.ts";
import { errorMessage, VirtxError } from "../model/error.ts";
import { msg } from "../model/message.ts";
import { HA_CLASSES, type HaRestart, type OwnerPolicy } from "../model/cluster/ha.ts";
import { HA_PHASES, type HaRecord } from "../model/cluster/ha_record.ts";
import { isUuid } from "../model/uuid.ts";
import type { Tree } from "../posix/tree.ts";
import { forEachConcurrently } from "../std/concurrently.ts";
import { type FaultHook, withPrefix } from "../std/fault.ts";
import { Generations } from "./generations.ts";
import type { RecordSeal } from "./record_seal.ts";

/** The record of a VM, with what only the daemon needs. */
export interface StoredHaRecord extends HaRecord {
  readonly policy: OwnerPolicy;
  /** Set if the VM has no high availability any more. The record stays until `formerHosts` is empty. */
  readonly isDisabled?: boolean | undefined;
  /** Why no other host may restart the VM, as its host has found. */
  readonly unfit?: string | undefined;
  readonly unfit_fields?: unknown;
  readonly restarted?: HaRestart | undefined;
}

/** One generation of a value. */
export interface Found<T> {
  readonly generation: number;
  /** See Generation.write. Undefined if the file cannot be parsed. */
  readonly write: string | undefined;
  /** Undefined if there is none, or if it has a flaw. */
  readonly value: T | undefined;
  /** Why the file is not used: it is not signed as it should be, is damaged, or is of a later version. */
  readonly flaw?: string | undefined;
  readonly signature?: string | undefined;
  /** When it was written, on this host's monotonic clock. */
  readonly writtenAt: number;
}

/** A freeze, with its end on this host's monotonic clock. */
export interface FoundFreeze {
  readonly order: HaFreeze;
  readonly endsAt: number;
}

export interface HaRecordsOptions {
  /** The shared storage, /vms. */
  readonly tree: Tree;
  /** Signs and checks the records. Undefined if this host is not secured. */
  readonly seal?: RecordSeal | undefined;
  /** Fault points: those of Generations, with the prefix `ha.`. */
  readonly fault?: FaultHook | undefined;
}

/** The directory of the records, relative to /vms. */
export const HA_RECORDS = ".virtxd/ha";
/** The key of the freeze. No VM has this UUID. */
const FREEZE = "00000000-0000-0000-0000-000000000000";
/** How many records are read at a time. */
const READERS = 8;

const Uuid = z.string().refine(isUuid);
const Count = z.int().min(0);

/** Fields of later versions are kept. */
const RecordSchema = z.looseObject({
  host: Uuid,
  hostGeneration: Count,
  policy: z.looseObject({
    class: z.enum(HA_CLASSES),
    priority: Count,
    order: Count,
    maxRestarts: Count,
    maxHostLosses: Count,
    acceptsNoWatchdog: z.boolean(),
  }),
  desired: z.enum(["running", "stopped"]),
  phase: z.enum(HA_PHASES),
  formerHosts: z.array(Uuid),
  attempts: Count,
  avoid: z.array(Uuid),
  rounds: Count,
  crashes: Count,
  lostHosts: z.array(Uuid),
  eviction: z.looseObject({
    host: Uuid,
    hostGeneration: Count,
    by: z.string(),
    at: z.int(),
    graceMs: Count,
    avoid: z.array(Uuid),
    isBegun: z.boolean(),
  }).optional(),
  isDisabled: z.boolean().optional(),
  unfit: z.string().optional(),
  unfit_fields: z.unknown().optional(),
  restarted: z.object({ at: z.int(), why: z.string() }).optional(),
});

const FreezeSchema = z.object({ since: z.int(), until: z.int(), by: z.string(), reason: z.string() });

/**
 * The records of high availability, in /vms/.virtxd/ha (on-disk-format.md): one for each VM that has it, and
 * the freeze. A record is only read again if its generation has
 * changed, so looking at it writes nothing.
 *
 * Errors: those of {@link Generations}. A record that cannot be used is no error, but has a `flaw`.
 */
export class HaRecords {
  readonly #seal: RecordSeal | undefined;
  /** The content stays as it was written until its signature is checked. */
  readonly #files: Generations<{ readonly content: unknown; readonly signature?: string | undefined }>;
  readonly #known = new Map<string, Found<StoredHaRecord>>();
  #freeze: Found<HaFreeze> | undefined;

  constructor({ tree, seal, fault }: HaRecordsOptions) {
    this.#seal = seal;
    this.#files = new Generations({
      tree,
      directory: HA_RECORDS,
      schema: z.object({ content: z.unknown(), signature: z.string().optional() }),
      called: "what high availability has recorded",
      fault: withPrefix("ha", fault),
    });
  }

  /** The records as this host last read or wrote them, by VM. Asks no storage. */
  get known(): ReadonlyMap<string, Found<StoredHaRecord>> {
    return this.#known;
  }

  /** The current record of a VM. Undefined if it has none. */
  async read(vm: string): Promise<Found<StoredHaRecord> | undefined> {
    const found = await this.#current(vm, RecordSchema, this.#known.get(vm));
    if (found === undefined) this.#known.delete(vm);
    else this.#known.set(vm, found);
    return found;
  }

  /** Whether a VM has high availability. */
  async isProtected(vm: string): Promise<boolean> {
    const record = (await this.read(vm))?.value;
    return record !== undefined && !record.isDisabled;
  }

  /**
   * Brings {@link known} up to date, and returns it.
   * @param skipped known records that are not read again
   */
  async all(skipped?: ReadonlySet<string>): Promise<ReadonlyMap<string, Found<StoredHaRecord>>> {
    const keys = (await this.#files.keys()).filter((key) => key !== FREEZE && isUuid(key));
    await forEachConcurrently(READERS, new Set([...keys, ...this.#known.keys()]), async (vm) => {
      if (!skipped?.has(vm)) await this.read(vm);
    });
    return this.#known;
  }

  /**
   * Replaces the record of a VM if `seen` is still the current one.
   * @param record undefined removes it
   * @returns false if another host was faster
   */
  async replace(
    vm: string,
    seen: Found<unknown> | undefined,
    record: StoredHaRecord | undefined,
  ): Promise<boolean> {
    const isNeeded = !record?.isDisabled || record.formerHosts.length > 0;
    const isReplaced = await this.#write(vm, seen, isNeeded ? record : undefined);
    await this.read(vm);
    return isReplaced;
  }

  /**
   * Changes the record of a VM, if it has one.
   * @param change returns undefined to leave it alone. It is called again if another host was faster
   */
  async change(vm: string, change: (record: StoredHaRecord) => StoredHaRecord | undefined): Promise<void> {
    await untilDone(async () => {
      const seen = await this.read(vm);
      const next = seen?.value && change(seen.value);
      if (next === undefined || JSON.stringify(next) === JSON.stringify(seen?.value)) return true;
      return await this.replace(vm, seen, next);
    });
  }

  /** Gives a VM a new record, also in the place of one with a flaw. */
  async put(
    vm: string,
    make: (record: StoredHaRecord | undefined) => StoredHaRecord | undefined,
  ): Promise<void> {
    await untilDone(async () => {
      const seen = await this.read(vm);
      const next = make(seen?.value);
      if (next === undefined && seen?.value === undefined && seen?.flaw === undefined) return true;
      return await this.replace(vm, seen, next);
    });
  }

  /** Whether this host would sign a record by another certificate than the one that it has. */
  needsSigning({ signature }: Found<unknown>): boolean {
    return this.#seal !== undefined && !this.#seal.isOwn(signature);
  }

  /**
   * The freeze. The storage's clock measures how much of it has
   * passed, since those of the hosts differ. Undefined if there is none, or if it is over.
   */
  async freeze(): Promise<FoundFreeze | undefined> {
    const found = this.#freeze = await this.#current(FREEZE, FreezeSchema, this.#freeze);
    if (found?.value === undefined) return undefined;
    const endsAt = found.writtenAt + found.value.until - found.value.since;
    return endsAt > performance.now() ? { order: found.value, endsAt } : undefined;
  }

  /** @param freeze undefined ends it */
  async setFreeze(freeze: HaFreeze | undefined): Promise<void> {
    await untilDone(async () => await this.#write(FREEZE, await this.#current(FREEZE, FreezeSchema), freeze));
  }

  /** See {@link Generations.sweep}. */
  async sweep(): Promise<void> {
    await this.#files.sweep();
  }

  async #current<T extends object>(
    key: string,
    schema: z.ZodType<T>,
    known?: Found<T>,
  ): Promise<Found<T> | undefined> {
    const glanced = await this.#files.glance(key);
    if (glanced === 0) return undefined;
    if (glanced === known?.generation && known.flaw === undefined) return known;
    const latest = this.#seal?.latest(sealName(key));
    let file;
    try {
      file = await this.#files.read(key);
    } catch (error) {
      if (!(error instanceof VirtxError) || error.kind !== "conflict") throw error;
      return {
        generation: glanced,
        write: undefined,
        value: undefined,
        flaw: errorMessage(error),
        writtenAt: 0,
      };
    }
    if (file === undefined) return undefined;
    const { generation, write, ageMs } = file;
    const found = { generation, write, value: undefined, writtenAt: performance.now() - ageMs };
    if (file.value === undefined) return found;
    const { content, signature } = file.value;
    const verdict = this.#seal?.judge(sealName(key), JSON.stringify(content), signature, latest);
    if (verdict?.flaw !== undefined) return { ...found, flaw: `its record ${verdict.flaw}` };
    const { data: value } = schema.safeParse(content);
    if (value === undefined) return { ...found, flaw: "its record is damaged, or of a later version" };
    // An eviction ends a healthy guest. So it needs a signature even while other records do not.
    const isForged = this.#seal !== undefined && verdict === undefined && "eviction" in value;
    return { ...found, value: isForged ? { ...value, eviction: undefined } : value, signature };
  }

  async #write(key: string, seen: Found<unknown> | undefined, content: unknown): Promise<boolean> {
    if (seen !== undefined && seen.write === undefined) throw new VirtxError("conflict", seen.flaw ?? "");
    const signature = content === undefined
      ? undefined
      : this.#seal?.sign(sealName(key), JSON.stringify(content));
    const value = content === undefined ? undefined : { content, signature };
    if (!await this.#files.replace(key, seen?.generation ?? 0, value, seen?.write)) return false;
    if (signature !== undefined) this.#seal?.written(sealName(key), signature);
    return true;
  }
}

function sealName(key: string): string {
  return `ha/${key}`;
}

/** Repeats a compare-and-set while other hosts are faster. */
async function untilDone(attempt: () => Promise<boolean>): Promise<void> {
  for (let left = 10; left > 0; left--) if (await attempt()) return;
  const message = msg`Cannot record high availability: other hosts keep changing it; try again`;
  throw new VirtxError("unavailable", message, { retryAfterS: 1 });
}
