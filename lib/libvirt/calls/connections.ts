// SPDX-License-Identifier: GPL-2.0-or-later
import { Job } from "../../std/regularly.ts";
import type { Connection } from "../bindings/connection.ts";
import { libvirtAway } from "../bindings/error.ts";

/** How many idle connections are kept. libvirtd accepts a few thousand clients, but each costs it memory. */
const KEPT = 4;
/** How often unneeded connections are closed. Each open one wakes virtxd and libvirtd every 3 s. */
const TRIM_MS = 60_000;

/** A pool of connections to one libvirt. Opens a connection if none is idle, and keeps a few idle ones. */
export class Connections implements AsyncDisposable {
  readonly #open: () => Promise<Connection>;
  /** The connections that were used last are used first. */
  readonly #idle: Connection[] = [];
  /** How many of the idle connections were not needed since the last {@link trim}. */
  #unneeded = 0;
  readonly #trims = new Job(() => this.trim(), { pauseMs: () => TRIM_MS }).runIn(TRIM_MS);
  #closing: Promise<void> = Promise.resolve();
  #closed = false;
  /** The connections that were opened since the last stale one was found. Older ones may be stale too. */
  #fresh = new WeakSet<Connection>();

  constructor(open: () => Promise<Connection>) {
    this.#open = open;
  }

  /**
   * Lends a connection to the caller alone, until it is returned with {@link give}.
   * @throws VirtxError `unavailable`
   */
  async take(): Promise<Connection> {
    if (this.#closed) throw libvirtAway("virtxd is stopping");
    const idle = this.#idle.pop();
    this.#unneeded = Math.min(this.#unneeded, this.#idle.length);
    if (idle !== undefined) return idle;
    const opened = await this.#open();
    this.#fresh.add(opened);
    return opened;
  }

  /** Takes a connection back, and keeps or closes it. */
  async give(connection: Connection): Promise<void> {
    if (connection.isStale) {
      this.#fresh = new WeakSet();
      this.reset();
    }
    const isReusable = connection.usable && this.#fresh.has(connection);
    if (isReusable && !this.#closed && this.#idle.length < KEPT) this.#idle.push(connection);
    else await connection.close();
  }

  /** Closes all idle connections. */
  reset(): void {
    this.#close(this.#idle.length);
  }

  /** Closes the idle connections that were not needed since the last call. */
  trim(): void {
    this.#close(this.#unneeded);
    this.#unneeded = this.#idle.length;
  }

  /**
   * Closes this number of idle connections. They are closed one after the other, because each may occupy a
   * thread until libvirtd answers or is given up.
   */
  #close(count: number): void {
    const idle = this.#idle.splice(0, count);
    const before = this.#closing;
    this.#closing = (async () => {
      await before;
      for (const connection of idle) await connection.close();
    })();
  }

  /** Closes all connections. Those in use are closed when they are returned. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#closed = true;
    this.#trims[Symbol.dispose]();
    this.reset();
    await this.#closing;
  }
}
