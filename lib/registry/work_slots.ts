// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import * as z from "zod";
import type { Tree } from "../posix/tree.ts";
import { regularly } from "../std/regularly.ts";
import { type Generation, Generations } from "./generations.ts";

const RENEW_MS = 60_000, EXPIRY_MS = 300_000;

const SlotSchema = z.object({ host: z.string().optional(), note: z.unknown().optional() });
type Slot = z.infer<typeof SlotSchema>;

/** A slot as it was read. */
export interface SlotState {
  readonly isTaken: boolean;
  /** What its last holder left. */
  readonly note: unknown;
  /** The time since it was last held, by the storage's clock. */
  readonly idleMs: number;
}

/** A slot that this host holds until it is disposed. The note is stored then. */
export interface HeldSlot extends AsyncDisposable {
  note: unknown;
}

/**
 * Named slots for background work that one host at a time should do. The slot of a silent host expires
 * without fencing, so the work must be safe if it overlaps.
 */
export class WorkSlots {
  readonly #records: Generations<Slot>;
  readonly #host: string;
  readonly #held = new Set<string>();

  /** @param tree /vms */
  constructor(tree: Tree, host: string) {
    const directory = ".virtxd/work-slots";
    this.#records = new Generations({ tree, directory, schema: SlotSchema, called: "a work slot" });
    this.#host = host;
  }

  async read(name: string): Promise<SlotState> {
    return this.#stateOf(name, await this.#records.read(keyOf(name)));
  }

  /** Undefined if it is taken, or not wanted in its present state. */
  async take(name: string, isWanted?: (state: SlotState) => boolean): Promise<HeldSlot | undefined> {
    const key = keyOf(name), host = this.#host;
    const seen = await this.#records.read(key), state = this.#stateOf(name, seen), { note } = state;
    if (state.isTaken || isWanted?.(state) === false) return undefined;
    await using undo = new AsyncDisposableStack();
    this.#held.add(name);
    undo.defer(() => void this.#held.delete(name));
    if (!await this.#records.replace(key, seen?.generation ?? 0, { host, note }, seen?.write)) {
      return undefined;
    }
    // If the storage fails, the slot expires.
    const write = (value: Slot): Promise<unknown> =>
      this.#records.update(key, (now) => Promise.resolve(now?.value?.host === host ? { value } : undefined))
        .catch(() => {});
    const renewal = regularly(RENEW_MS, () => write({ host, note }));
    const held = undo.move(), slot: HeldSlot = { note, [Symbol.asyncDispose]: () => held.disposeAsync() };
    held.defer(async () => {
      renewal[Symbol.dispose]();
      await renewal.idle;
      await write({ note: slot.note });
    });
    return slot;
  }

  #stateOf(name: string, record: Generation<Slot> | undefined): SlotState {
    const { host = this.#host, note } = record?.value ?? {}, idleMs = record?.ageMs ?? Infinity;
    return { isTaken: this.#held.has(name) || (host !== this.#host && idleMs < EXPIRY_MS), note, idleMs };
  }
}

function keyOf(name: string): string {
  return createHash("md5").update(name).digest("hex");
}
