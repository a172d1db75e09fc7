// SPDX-License-Identifier: GPL-2.0-or-later
import { delay } from "../../../../std/delay.ts";
import type { Value, Values } from "../protocol/values.ts";
import type { Instance } from "./private_state.ts";

/** After this long without another call, the client is taken to have no more. */
const QUIET_MS = 3_000;
const POLL_MS = 50;

/** `vm/UUID`, or `network/lan`. */
export function keyOf({ kind }: { readonly kind: { readonly name: string } }, id: Value | undefined): string {
  return `${kind.name}/${String(id)}`;
}

/** What the client's calls have shown of its other resources, by {@link keyOf}. */
export class Run {
  /** The objects in its state, by ID. A tainted one is planned as if it were not there. */
  readonly states = new Map<string, Instance>();
  /** By name: configurations as they were validated before their plans, without `ignore_changes`. */
  readonly configurations = new Map<string, Values>();
  /** By name: the deletions that have begun. They never reject. */
  readonly deletions = new Map<string, Promise<unknown>>();
  /** The names of the VMs that are created, whether that is planned or done. */
  readonly createdVms = new Set<string>();
  /** Tells the provider from its aliases for other clusters, which share the working directory. */
  destination = "";
  #activeCalls = 0;
  #lastActive = 0;

  async track<T>(call: () => Promise<T>): Promise<T> {
    this.#activeCalls++;
    try {
      return await call();
    } finally {
      this.#activeCalls--;
      this.#lastActive = performance.now();
    }
  }

  /**
   * Lets a tracked call wait for what another one may bring. The client orders only resources that refer to
   * each other, and does not say what is still to come.
   */
  async waitFor<T>(find: () => T | undefined, signal: AbortSignal): Promise<T | undefined> {
    this.#activeCalls--;
    this.#lastActive = performance.now();
    try {
      const isBusy = (): boolean => this.#activeCalls > 0 || performance.now() < this.#lastActive + QUIET_MS;
      while (find() === undefined && isBusy()) await delay(POLL_MS, signal);
    } finally {
      this.#activeCalls++;
    }
    return find();
  }
}
