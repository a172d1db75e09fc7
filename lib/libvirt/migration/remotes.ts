// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { Semaphore } from "../../std/semaphore.ts";
import { settlesWithin } from "../../std/timeout.ts";
import type { Link } from "../calls/link.ts";
import { isLetThrough, knock, openRemote } from "./reach.ts";
import { RemoteLibvirt } from "./remote.ts";
import type { Runtime } from "../bindings/runtime.ts";
import type { Scheduler } from "../calls/scheduler.ts";
import { type Identity, knockWithTls } from "./tls_reach.ts";
import { remoteUri } from "../calls/uri.ts";

/** How many other hosts' libvirts are called at a time, and how many may leave a call unanswered. */
const REMOTES = 2, SILENT_REMOTES = 4;
/** How long closing a connection to one of them may take before it counts as hanging. */
const REMOTE_CLOSE_MS = 1_000;

/** Options of {@link Remotes}. */
export interface RemotesOptions {
  readonly runtime: Runtime;
  readonly link: Link;
  readonly scheduler: Scheduler;
  /** The credentials of this host. With them, connections are encrypted. */
  readonly identity: () => Identity | undefined;
}

/** Calls the libvirts of other hosts, which migrations need. */
export class Remotes implements AsyncDisposable {
  readonly #o: RemotesOptions;
  readonly #running = new Semaphore(REMOTES);
  /** Connections that hang while they are being opened or closed, by URI. */
  readonly #hanging = new Map<string, Promise<unknown>>();

  constructor(options: RemotesOptions) {
    this.#o = options;
  }

  /**
   * Checks that this host can reach the libvirt of another host. Drivers that cannot migrate always succeed.
   * @throws VirtxError unreachable, with the reason and advice
   */
  async reach(address: string): Promise<void> {
    if (!this.#canMigrate) return;
    await this.ask(address, () => Promise.resolve());
  }

  /**
   * Whether a guest's memory can be sent to another host, as far as this can be checked before QEMU listens
   * there.
   */
  async reachesQemu(address: string): Promise<boolean> {
    return !this.#canMigrate || await isLetThrough(address);
  }

  /**
   * Runs a task with the libvirt of another host, on a separate connection.
   * @throws VirtxError `unreachable` with the reason and advice, `unavailable` if too many calls are
   *   unanswered, or the errors of the task
   */
  async ask<T>(address: string, task: (libvirt: RemoteLibvirt) => Promise<T>): Promise<T> {
    const { runtime, scheduler } = this.#o;
    const identity = this.#o.identity();
    const uri = remoteUri(address, identity !== undefined);
    await (identity ? knockWithTls(address, identity) : knock(address));
    return await this.#running.run(async () => {
      if (this.#hanging.has(uri)) {
        throw new VirtxError(
          "unreachable",
          `its libvirt has not answered an earlier connection of this host yet: ${uri}`,
        );
      }
      if (this.#hanging.size >= SILENT_REMOTES) {
        throw new VirtxError("unreachable", "the libvirts of too many other hosts do not answer this one");
      }
      scheduler.takePlace();
      const later = (work: Promise<unknown>) => {
        const forget = () => {
          this.#hanging.delete(uri);
          scheduler.givePlace();
        };
        this.#hanging.set(uri, work.then(forget, forget));
      };
      try {
        const connection = await openRemote(runtime, uri, later);
        try {
          return await task(new RemoteLibvirt(connection, uri));
        } finally {
          const closing = connection.close(); // waits for an unanswered call
          if (!await settlesWithin(REMOTE_CLOSE_MS, closing)) later(closing);
        }
      } finally {
        if (!this.#hanging.has(uri)) scheduler.givePlace();
      }
    });
  }

  /** Resolves when no connection hangs any more. */
  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#hanging.values());
  }

  get #canMigrate(): boolean {
    return this.#o.link.peer.driver === "QEMU";
  }
}
