// SPDX-License-Identifier: GPL-2.0-or-later
import { HEADERS } from "../http/headers.ts";
import type { Batch, BatchControl, BatchStatus } from "../model/api.gen.ts";
import { isAway } from "../model/error.ts";
import type { Cluster } from "./cluster.ts";
import { requestFor } from "./routes.ts";

/** How long the batch's host can be away. A busy host restarts slowly. */
const LOST_MS = 120_000;
const CONTROL_MS = 5_000;

/** A batch that a host runs for this client. */
export class RemoteBatch {
  readonly #cluster: Cluster;
  #cursor: string | undefined;
  #mode: BatchControl["mode"] | undefined = "pause";
  /** Requests that overtook each other would leave the batch in an earlier mode. */
  #lastControl: Promise<unknown> = Promise.resolve();
  #awaySince: number | undefined;

  private constructor(cluster: Cluster, readonly id: string) {
    this.#cluster = cluster;
  }

  /** The batch is paused, so nothing happens before the client has the id that it needs to stop it. */
  static async create(cluster: Cluster, batch: Batch): Promise<RemoteBatch> {
    const request = requestFor("POST /batches", { body: { ...batch, paused: true, resume: true } });
    const { headers } = await cluster.change(request, { headers: { prefer: "respond-async" } });
    return new RemoteBatch(cluster, headers.get(HEADERS.operation) ?? "");
  }

  /** Works also after the command was interrupted. */
  setMode(mode: BatchControl["mode"]): Promise<BatchStatus> {
    const status = this.#lastControl.then(() => this.#sendMode(mode));
    this.#lastControl = Promise.allSettled([status]);
    return status;
  }

  async #sendMode(mode: BatchControl["mode"]): Promise<BatchStatus> {
    const options = { signal: new AbortController().signal, timeoutMs: CONTROL_MS };
    this.#mode = undefined;
    const status = await this.#cluster.call("PUT /batches/{uuid}", {
      uuid: this.id,
      body: { mode },
      ...options,
    });
    this.#mode = mode;
    return status;
  }

  /**
   * Brings the batch into a mode, and returns at least the VMs that have changed.
   * @returns undefined while its host is away
   * @throws VirtxError if that lasts too long
   */
  async poll(mode: BatchControl["mode"]): Promise<BatchStatus | undefined> {
    try {
      const status = mode === this.#mode
        ? await this.#cluster.call("GET /batches/{uuid}", { uuid: this.id, query: { since: this.#cursor } })
        : await this.setMode(mode);
      this.#cursor = status.cursor || undefined;
      this.#awaySince = undefined;
      return status;
    } catch (error) {
      this.#awaySince ??= performance.now();
      if (!isAway(error) || performance.now() - this.#awaySince > LOST_MS) throw error;
    }
  }
}
