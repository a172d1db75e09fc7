// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import * as z from "zod";
import type { Health } from "../diagnostics/health.ts";
import { guardedEdit, type Mode } from "../model/dry_run.ts";
import { VirtxError } from "../model/error.ts";
import { type MessageLike, msg } from "../model/message.ts";
import { OWN_DIRECTORY } from "../model/paths.ts";
import type { Tree } from "../posix/tree.ts";
import { inBackground } from "../std/background.ts";
import { forEachConcurrently } from "../std/concurrently.ts";
import type { FaultHook } from "../std/fault.ts";
import { KeyedMutex } from "../std/mutex.ts";
import { type Generation, Generations } from "./generations.ts";
import { ObjectCache } from "./object_cache.ts";
import type { RecordSeal, Verdict } from "./record_seal.ts";

const READERS = 8;
const ATTEMPTS = 20;
/** Enough for whatever one request can set. */
const MAX_BYTES = 8 << 20;
/** Room for a record's signature and ancestors. */
const ENVELOPE_BYTES = 4 << 10;

/** Declares a kind of cluster object. */
export interface ObjectKind<Spec> {
  /** Its directory in /vms/.virtxd, and its path in the API. */
  readonly name: string;
  /** For messages: "the LVM pools". */
  readonly called: string;
  /** It only validates, so the fields of later versions are kept. */
  readonly schema: z.ZodType<NonNullable<Spec>>;
  /** What a missing object reads as: undefined, or a default. */
  readonly absent: Spec;
  /** Needed unless names are UUIDs. A key is a UUID or an MD5 sum. */
  readonly naming?: { keyOf(name: string): string; nameOf(spec: NonNullable<Spec>): string };
  /** For kinds that may be stored without a signature, so that none can be required. */
  readonly allowsUnsigned?: boolean;
  /** For frequent reads: an object is only read again if {@link Generations.glance} shows a change. */
  readonly isPolled?: boolean;
  /** Instead of 8 MiB. */
  readonly maxBytes?: number;
}

/** The `naming` of kinds whose objects have a `name`. */
export const BY_NAME = {
  keyOf: (name: string): string => createHash("md5").update(name).digest("hex"),
  nameOf: ({ name }: { readonly name: string }): string => name,
};

/** What all kinds share on one host. */
export interface ObjectStore {
  /** The shared storage, /vms. */
  readonly tree: Tree;
  /** Undefined if this host is not secured. */
  readonly seal?: RecordSeal | undefined;
  readonly cache?: ObjectCache;
  readonly health?: Health;
  readonly fault?: FaultHook;
}

/** An object as this host uses it. */
export interface Found<Spec> {
  readonly spec: Spec;
  readonly stored: Generation<Spec> | undefined;
  readonly signer?: string | undefined;
  /** Why `stored` is rejected. Then `spec` is the last version that this host has accepted. */
  readonly flaw?: string;
}

/** Identifies the content of an object, for ETag. */
export function tagOf(spec: unknown): string {
  return createHash("sha256").update(textOf(spec)).digest("hex").slice(0, 32);
}

/** The cluster objects of one kind, see cluster-objects.md. Errors: those of {@link Generations}. */
export class ClusterObjects<Spec> {
  readonly #store: ObjectStore;
  readonly #cache: ObjectCache;
  readonly #files: Generations<Spec>;
  /** Keys are never swept, so the same generation always means the same value. */
  readonly #found = new Map<string, Found<Spec>>();
  /** Why objects are damaged or rejected, by key. */
  readonly #flaws = new Map<string, string>();
  /** Keeps a slow read from replacing the result of a later write. */
  readonly #locks = new KeyedMutex();
  /** Whether each cached object fits the schema. To check a large one takes milliseconds. */
  readonly #validity = new WeakMap<object, boolean>();

  constructor(readonly kind: ObjectKind<Spec>, store: ObjectStore) {
    this.#store = store;
    this.#cache = store.cache ?? new ObjectCache();
    const schema = z.custom<Spec>().superRefine((value, context) => {
      for (const issue of kind.schema.safeParse(value).error?.issues ?? []) context.addIssue({ ...issue });
    });
    this.#files = new Generations({
      maxBytes: MAX_BYTES,
      ...store,
      ...kind,
      schema,
      directory: `${OWN_DIRECTORY}/${kind.name}`,
    });
  }

  /** The objects as this host last accepted them, by name. Needs no shared storage. */
  get cached(): ReadonlyMap<string, NonNullable<Spec>> {
    return this.#byName(this.#cachedKeys().map((key) => [key, this.#cachedSpec(key)]));
  }

  /** One object of {@link cached}, or the kind's default. */
  cachedOf(name: string): Spec {
    return this.#cachedSpec(this.kind.naming?.keyOf(name) ?? name);
  }

  /** Whether this host knows of no object, not even a damaged or deleted one. */
  get isUnused(): boolean {
    return this.#flaws.size === 0 && this.#cachedKeys().length === 0 &&
      this.#found.values().every(({ stored }) => stored === undefined);
  }

  /** Why {@link cached} lacks an object that {@link all} has come across. */
  get gap(): string | undefined {
    return this.#flaws.entries().find(([key]) => this.#cachedSpec(key) === undefined)?.[1];
  }

  /** Why {@link cached} lacks an object, or has only an earlier version of it. */
  get flaw(): string | undefined {
    return this.#flaws.values().next().value;
  }

  async of(name: string): Promise<Spec> {
    return (await this.find(name)).spec;
  }

  async find(name: string): Promise<Found<Spec>> {
    return await this.#current(this.kind.naming?.keyOf(name) ?? name);
  }

  /**
   * All objects, by name.
   * @param ifDamaged stands in for an object that cannot be parsed. By default that fails
   */
  async all(
    ifDamaged?: (key: string, error: VirtxError) => Spec,
  ): Promise<ReadonlyMap<string, NonNullable<Spec>>> {
    return await this.#readMany(() => true, ifDamaged);
  }

  /** Updates {@link cached} for these names, and for objects that this process has not accepted yet. */
  async readNew(names: readonly string[]): Promise<void> {
    const named = new Set(names.map((name) => this.kind.naming?.keyOf(name) ?? name));
    const isWanted = (key: string): boolean =>
      named.has(key) || !this.#found.has(key) || this.#flaws.has(key);
    await this.#readMany(isWanted, () => this.kind.absent);
  }

  async #readMany(
    isWanted: (key: string) => boolean,
    ifDamaged?: (key: string, error: VirtxError) => Spec,
  ): Promise<ReadonlyMap<string, NonNullable<Spec>>> {
    const keys = new Set([...await this.#files.keys(), ...this.#cachedKeys()]);
    for (const key of this.#flaws.keys()) if (!keys.has(key)) this.#flaws.delete(key);
    const specs = new Map(keys.values().filter(isWanted).map((key) => [key, this.kind.absent]));
    await forEachConcurrently(READERS, [...specs.keys()], async (key) => {
      try {
        specs.set(key, (await this.#current(key)).spec);
      } catch (error) {
        if (!ifDamaged || !(error instanceof VirtxError) || error.kind !== "conflict") throw error;
        this.#flaws.set(key, error.message);
        specs.set(key, ifDamaged(key, error));
      }
    });
    return this.#byName([...specs]);
  }

  /**
   * Replaces an object by compare-and-set, also a rejected one. Returns it as it was.
   * @param edit returns undefined to delete it. It is called again if another host was faster
   * @throws the errors of `edit`, and of the mode's guard
   */
  async change(
    name: string,
    edit: (now: Spec) => Spec,
    mode: Mode = {},
  ): Promise<Spec> {
    const key = this.kind.naming?.keyOf(name) ?? name;
    const what = msg`Cannot change ${this.kind.called}`;
    if (mode.guard?.approve && mode.guard.kind === this.kind.name) {
      // Not under the lock, since the approval reads all objects of the kind.
      const { spec } = await this.#current(key);
      await mode.guard.approve(spec, guardedEdit(mode, this.kind.name, spec, () => edit(spec)));
    }
    return await this.#locks.run(key, async () => {
      let mayHaveWon = false;
      for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
        const { spec, stored, flaw } = await this.#read(key);
        let next: Spec;
        try {
          next = guardedEdit(mode, this.kind.name, spec, () => edit(spec));
        } catch (error) {
          if (mayHaveWon) break; // this very change may be the reason for the refusal
          throw error;
        }
        if (next !== undefined) this.kind.schema.parse(next); // no host could read or replace it
        this.#requireReadable(next, spec, what);
        if (mode.isDryRun || (flaw === undefined && textOf(next) === textOf(spec))) return spec;
        const hasWon = await this.#write(key, stored, next);
        if (hasWon) return spec;
        mayHaveWon ||= hasWon === undefined;
      }
      const why = msg`other hosts wrote at the same time; check whether the change was applied, and retry`;
      throw new VirtxError("unavailable", msg`${what}: ${why}`, { retryAfterS: 1 });
    });
  }

  /**
   * Updates the cache, and signs accepted objects whose signatures no longer count: their signer was removed,
   * the CA was rotated, or the cluster was secured. Hosts without a cached copy depend on that.
   */
  async refresh(): Promise<void> {
    await this.all((key, error) => {
      this.#store.health?.report(this.#path(key), {
        code: "object_rejected",
        subject: `object:${this.#path(key)}`,
        reason: error.detail,
      });
      this.#found.delete(key);
      return this.kind.absent;
    });
    if (!this.#store.seal?.isMember || this.kind.allowsUnsigned) return;
    for (const [key, { stored }] of [...this.#found]) {
      if (stored === undefined || this.#judge(key, stored)?.signer) continue;
      const signature = this.#cache.get(this.#path(key))?.signature;
      await this.#locks.run(key, () => this.#write(key, stored, stored.value, signature));
    }
  }

  /** Refuses an object that grows beyond what can be read back. */
  #requireReadable(next: Spec, now: Spec, what: MessageLike): void {
    const bytesOf = (spec: Spec): number => Buffer.byteLength(textOf(spec)) + ENVELOPE_BYTES;
    const bytes = bytesOf(next);
    if (bytes <= bytesOf(now)) return;
    const { maxBytes = MAX_BYTES } = this.kind;
    if (bytes > maxBytes) throw new VirtxError("conflict", msg`${what}: the limit is ${maxBytes} bytes`);
  }

  async #current(key: string): Promise<Found<Spec>> {
    if (this.kind.isPolled) {
      const generation = await this.#files.glance(key);
      if (generation === 0 && !this.#cache.has(this.#path(key))) return this.#accept(key, undefined);
      const known = this.#found.get(key);
      if (known?.stored?.generation === generation) return known;
    }
    return await this.#locks.run(key, () => this.#read(key));
  }

  async #read(key: string): Promise<Found<Spec>> {
    const { seal, health } = this.#store;
    const stored = await this.#files.read(key);
    const verdict = stored ? this.#judge(key, stored) : { flaw: "is missing" };
    const cached = this.#cache.get(this.#path(key));
    const isKnown = cached?.write === stored?.write && textOf(cached?.spec) === textOf(stored?.value);
    if (verdict?.signer || isKnown || !seal || this.kind.allowsUnsigned) {
      return this.#accept(key, stored, verdict?.signer);
    }
    const name = (stored?.value && this.kind.naming?.nameOf(stored.value)) ?? key;
    const flaw = `${this.kind.name}/${name} ${verdict?.flaw ?? "was signed by a removed host"}`;
    health?.report(this.#path(key), {
      code: "object_rejected",
      subject: `object:${this.kind.name}/${name}`,
      reason: msg`${flaw}; review it, and set it again`,
    });
    this.#found.delete(key);
    if (stored?.value) this.#flaws.set(key, flaw);
    else this.#flaws.delete(key);
    return { spec: this.#cachedSpec(key), stored, flaw };
  }

  #accept(key: string, stored: Generation<Spec> | undefined, signer?: string): Found<Spec> {
    const found = { spec: stored?.value ?? this.kind.absent, stored, signer };
    if (stored) this.#found.set(key, found);
    else this.#found.delete(key);
    this.#remember(key, stored);
    return found;
  }

  #remember(key: string, stored: Omit<Generation<Spec>, "generation" | "ageMs"> | undefined): void {
    const path = this.#path(key);
    this.#store.health?.clear(path);
    this.#flaws.delete(key);
    if (this.#cache.get(path)?.write === stored?.write) return;
    if (stored) {
      this.#cache.set(path, { write: stored.write, spec: stored.value, signature: stored.signature });
    } else this.#cache.delete(path);
    inBackground(this.#cache.save());
  }

  async #write(
    key: string,
    seen: Generation<Spec> | undefined,
    value: Spec | undefined,
    renewed?: string,
  ): Promise<boolean | undefined> {
    const { seal } = this.#store;
    const write = crypto.randomUUID();
    const signature = seal?.sign(this.#path(key), write + textOf(value), renewed);
    const hasWon = await this.#files.append(key, seen, { write, value: value ?? null, signature });
    if (!hasWon) return hasWon;
    if (signature !== undefined) seal?.written(this.#path(key), signature);
    this.#found.delete(key);
    this.#remember(key, { write, value, signature });
    return true;
  }

  #judge(key: string, { write, value, signature }: Generation<Spec>): Verdict | undefined {
    return this.#store.seal?.judge(this.#path(key), write + textOf(value), signature);
  }

  #cachedKeys(): string[] {
    const prefix = this.#path("");
    return [...this.#cache.keys()].flatMap((path) =>
      path.startsWith(prefix) ? path.slice(prefix.length) : []
    );
  }

  #cachedSpec(key: string): Spec {
    const entry = this.#cache.get(this.#path(key));
    const isValid = entry &&
      this.#validity.getOrInsertComputed(entry, () => this.kind.schema.safeParse(entry.spec).success);
    return isValid ? entry.spec as Spec : this.kind.absent;
  }

  #byName(specs: readonly (readonly [string, Spec])[]): ReadonlyMap<string, NonNullable<Spec>> {
    return new Map(
      specs.flatMap(([key, spec]) => spec ? [[this.kind.naming?.nameOf(spec) ?? key, spec]] : []),
    );
  }

  #path(key: string): string {
    return `${this.kind.name}/${key}`;
  }
}

function textOf(spec: unknown): string {
  return JSON.stringify(spec ?? null);
}
