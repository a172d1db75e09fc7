// SPDX-License-Identifier: GPL-2.0-or-later
import { networkAddress, type NetworkPool } from "../../../model/network_pool.ts";
import { awaitedLater, inBackground } from "../../../std/background.ts";
import { once } from "../../../std/once.ts";
import { Semaphore } from "../../../std/semaphore.ts";
import { settlesWithin } from "../../../std/timeout.ts";
import type { NetworkPools, StoredPool } from "../../network_pools.ts";
import type { Content } from "../content.ts";
import { ClientConfigs } from "./client_configs.ts";
import { Connection } from "./connection.ts";
import { hasErrno, loadLibrbd, SESSION_ERRNOS } from "./librbd.ts";

/** Calls block threads that libvirt needs too, so a pool that hangs gets only so many. */
const SHORT_CALLS = 4, LONG_CALLS = 2;
/** After a failure to connect, calls fail at once for this long. */
const RETRY_MS = 3_000;
const CLOSE_MS = 2_000;

interface Session {
  readonly revision: string;
  readonly connection: Promise<Connection>;
  failedAt?: number;
}

/** Keeps one connection to each pool, and replaces it after a fault or a new login. */
export class Connections implements AsyncDisposable {
  readonly #call = once(loadLibrbd);
  readonly #sessions = new Map<string, Session>();
  readonly #queues = new Map<string, Semaphore>();
  readonly #configs: ClientConfigs;
  readonly #watch: Disposable | undefined;

  /** @param scratch a private directory in memory */
  constructor(private readonly pools: NetworkPools, scratch: string) {
    this.#configs = new ClientConfigs(pools, scratch);
    this.#watch = pools.watch(() => {
      for (const [path, session] of this.#sessions) {
        if (pools.all.some(({ revision }) => revision === session.revision)) continue;
        inBackground(this.#close(path, session));
      }
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#watch?.[Symbol.dispose]();
    await settlesWithin(CLOSE_MS, Promise.all([...this.#sessions].map((entry) => this.#close(...entry))));
    await this.#configs[Symbol.asyncDispose]();
  }

  /** A connection for the caller alone. */
  open(pool: NetworkPool, key: string): Promise<Connection> {
    return Connection.open(this.#call(), pool, key);
  }

  /** The same for the pool of a path, with its stored key. */
  async openFor(path: string): Promise<Connection> {
    const pool = await this.pools.of(path);
    return await this.open(pool, await this.pools.keys.reveal(pool));
  }

  /**
   * Runs a task on the pool of a path. Tasks must not be nested.
   * @param task also gets the name of the image
   * @param duration long ones take time in proportion to an image's size
   */
  async use<T>(
    path: string,
    task: (connection: Connection, name: string) => Promise<T>,
    duration: "short" | "long" = "short",
  ): Promise<T> {
    const { poolPath, name } = networkAddress(path), places = duration === "long" ? LONG_CALLS : SHORT_CALLS;
    await this.pools.of(path);
    return await this.#queues.getOrInsertComputed(`${duration} ${poolPath}`, () => new Semaphore(places)).run(
      async () => {
        for (;;) {
          const session = this.#session(await this.pools.of(path));
          await using connection = (await session.connection).share();
          if (connection === undefined) continue;
          return await task(connection, name).catch(async (error) => {
            // Those that wait fail at once, instead of each in its turn.
            if (
              hasErrno(error, ...SESSION_ERRNOS) &&
              this.#sessions.get(poolPath) === session
            ) {
              this.#sessions.set(poolPath, {
                ...session,
                connection: awaitedLater(Promise.reject(error)),
                failedAt: performance.now(),
              });
              await connection[Symbol.asyncDispose]();
            }
            throw error;
          });
        }
      },
    );
  }

  /** How qemu-img opens an image. */
  async forQemu(path: string, snapshot?: string): Promise<Content> {
    const { file, pool: { user } } = await this.#configs.of(path);
    const { pool, name: image } = networkAddress(path);
    return {
      file,
      format: "raw",
      remote: { driver: "rbd", pool, image, user, conf: file, ...snapshot && { snapshot } },
    };
  }

  #session(pool: StoredPool): Session {
    const old = this.#sessions.get(pool.path);
    if (old?.revision === pool.revision && performance.now() - (old.failedAt ?? Infinity) < RETRY_MS) {
      return old;
    }
    if (old) inBackground(this.#close(pool.path, old));
    const session: Session = {
      revision: pool.revision,
      connection: this.pools.keys.reveal(pool).then((key) => this.open(pool, key)),
    };
    session.connection.catch(() => session.failedAt = performance.now());
    this.#sessions.set(pool.path, session);
    return session;
  }

  async #close(path: string, { connection }: Session): Promise<void> {
    this.#sessions.delete(path);
    await connection.then((open) => open[Symbol.asyncDispose](), () => {}); // its users got the error
  }
}
