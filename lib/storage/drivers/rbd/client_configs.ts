// SPDX-License-Identifier: GPL-2.0-or-later
import { unlessMissing } from "../../../posix/unless_missing.ts";
import { inBackground } from "../../../std/background.ts";
import { Semaphore } from "../../../std/semaphore.ts";
import type { NetworkPools, StoredPool } from "../../network_pools.ts";
import { clientSettings } from "./connection.ts";

/** The file of one user of one pool, and the login that it has now. */
interface ClientConfig {
  readonly file: string;
  readonly pool: StoredPool;
}

/**
 * The files from which qemu-img reads a pool's key, since all users can see its arguments. A job may open a
 * volume hours after it has got the name of the file. So a new key goes into the same file, and the file
 * stays as long as its pool.
 */
export class ClientConfigs implements AsyncDisposable {
  readonly #pools: NetworkPools;
  readonly #directory: string;
  readonly #configs = new Map<string, ClientConfig>();
  /** Keeps an older key from being written after a newer one. */
  readonly #writing = new Semaphore(1);
  readonly #watch: Disposable | undefined;

  /** @param directory a private one in memory */
  constructor(pools: NetworkPools, directory: string) {
    this.#pools = pools;
    this.#directory = directory;
    this.#watch = pools.watch(() => inBackground(this.#writing.run(() => this.#update())));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#watch?.[Symbol.dispose]();
    this.#configs.clear();
    await unlessMissing(Deno.remove(this.#directory, { recursive: true }));
  }

  /** The file for the pool of a path. @throws VirtxError no_such_pool */
  async of(path: string): Promise<ClientConfig> {
    return await this.#writing.run(async () => await this.#write(await this.#pools.of(path)));
  }

  async #update(): Promise<void> {
    for (const [id, { file, pool }] of this.#configs) {
      const current = this.#pools.all.find(({ path }) => path === pool.path);
      if (current === undefined) {
        this.#configs.delete(id);
        await unlessMissing(Deno.remove(file));
      } else if (current.user === pool.user && current.revision !== pool.revision) {
        // The next job writes the file again, and reports what is wrong.
        await this.#write(current).catch(() => {});
      }
    }
  }

  async #write(pool: StoredPool): Promise<ClientConfig> {
    const id = `${pool.path} ${pool.user}`;
    const file = this.#configs.get(id)?.file ?? `${this.#directory}/${crypto.randomUUID()}`;
    const key = await this.#pools.keys.reveal(pool);
    const settings = { ...clientSettings(pool, key), rados_osd_op_timeout: "120" };
    const lines = Object.entries(settings).map(([name, value]) => `${name} = ${value}\n`);
    await Deno.mkdir(this.#directory, { recursive: true, mode: 0o700 });
    await Deno.writeTextFile(`${file}.new`, `[global]\n${lines.join("")}`, { mode: 0o600 });
    await Deno.rename(`${file}.new`, file);
    const config = { file, pool };
    this.#configs.set(id, config);
    return config;
  }
}
