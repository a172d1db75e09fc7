// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { TrackedOperation } from "../../../lib/model/api.gen.ts";
import { errorMessage } from "../../../lib/model/error.ts";
import { parseIfJson } from "../../../lib/std/json.ts";
import { until } from "../../../scripts/lab/until.ts";
import { differenceOf, dryRunRoutes, type Findings, findingsIn } from "../../support/dry_run_comparison.ts";
import { PROXY_SOCKET } from "./cli_host.ts";
import type { LabCluster } from "./lab_cluster.ts";
import type { LabDaemon } from "./lab_daemon.ts";

const OPERATION_TIMEOUT_MS = 300_000;

/**
 * Stands between `virtx` and the daemons of a lab, and sends each change as a dry run first. If verdict,
 * warnings or effects of the two differ, {@link verify} fails, and so does the disposal of the proxy.
 */
export class DryRunProxy implements AsyncDisposable {
  /** How many changes were compared with their dry runs. */
  compared = 0;
  readonly #differences: string[] = [];
  readonly #comparisons: Promise<void>[] = [];
  readonly #servers: Deno.HttpServer[] = [];
  readonly #closing = new AbortController();

  private constructor(private readonly routes: readonly RegExp[]) {}

  /** From now on, each CliHost of the cluster uses it. */
  static async start(cluster: LabCluster): Promise<DryRunProxy> {
    const routes = dryRunRoutes(await cluster.daemon(1).json("GET", "/openapi.json"));
    const proxy = new DryRunProxy([...routes.values()]);
    for (let n = 1; n <= cluster.lab.lab.hosts.length; n++) {
      const path = await cluster.host(n).path(PROXY_SOCKET);
      proxy.#servers.push(
        Deno.serve({ path, onListen: () => {} }, (request) => proxy.#serve(cluster.daemon(n), request)),
      );
    }
    return proxy;
  }

  /** As LabDaemon.fetch, but a change has its dry run first. */
  async fetch(daemon: LabDaemon, path: string, init: RequestInit): Promise<Response> {
    const request = `${init.method} ${path}`;
    const hasDryRun = this.routes.some((route) => route.test(request.replace(/\?.*/, "")));
    if (!hasDryRun || path.includes("dry_run=true")) return await daemon.fetch(path, init);

    const headers = new Headers(init.headers);
    headers.delete("idempotency-key");
    const dryPath = `${path}${path.includes("?") ? "&" : "?"}dry_run=true`;
    const answer = await daemon.fetch(dryPath, { ...init, headers, signal: null });
    const dry = findingsIn(answer, parseIfJson(await answer.text()));
    const earlier = await operationsOf(daemon);
    try {
      const response = await daemon.fetch(path, init);
      const body = parseIfJson(await response.clone().text());
      this.#compare(daemon, request, dry, response, body, response.headers.get("x-virtx-operation"));
      return response;
    } catch (error) {
      // The client was killed. Its operation goes on, and has the outcome.
      const begun = init.signal?.aborted &&
        (await operationsOf(daemon)).findLast(({ id, by }) =>
          by && earlier.every((other) => other.id !== id)
        );
      if (begun) this.#compare(daemon, request, dry, new Response(), undefined, begun.id);
      throw error;
    }
  }

  /** Waits for the changes that are under way. @throws if one has differed from its dry run */
  async verify(): Promise<void> {
    await Promise.all(this.#comparisons.splice(0));
    const differences = this.#differences.splice(0);
    assert.ok(differences.length === 0, `A change differs from its dry run:\n${differences.join("\n")}`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort();
    for (const server of this.#servers) await server.shutdown();
    await this.verify();
  }

  async #serve(daemon: LabDaemon, request: Request): Promise<Response> {
    const { pathname, search } = new URL(request.url);
    const { method, headers } = request;
    const body = request.body && await request.arrayBuffer();
    // An event stream would keep the server from shutting down.
    const signal = method === "GET" ? this.#closing.signal : null;
    return await this.fetch(daemon, pathname + search, { method, headers, body, signal })
      .catch(() => new Response(null, { status: 502 }));
  }

  #compare(
    daemon: LabDaemon,
    request: string,
    dry: Findings,
    response: Response,
    body: unknown,
    id: string | null,
  ): void {
    this.#comparisons.push(
      (async () => {
        const operation = id === null ? undefined : await endOf(daemon, id);
        // The walks kill daemons, which no dry run can foresee.
        const status = operation?.error?.status ?? response.status;
        if (id !== null && (operation === undefined || operation.error?.code === "interrupted")) return;
        if (status === 502 || status === 503) return;
        const difference = differenceOf(dry, findingsIn(response, body, operation));
        if (difference) this.#differences.push(`${request}: ${difference}`);
        this.compared++;
      })().catch((error) => void this.#differences.push(`${request}: ${errorMessage(error)}`)),
    );
  }
}

async function operationsOf(daemon: LabDaemon): Promise<readonly TrackedOperation[]> {
  return (await daemon.json<{ items: TrackedOperation[] }>("GET", "/operations?limit=20")).items;
}

/** Undefined if the daemon has ended first. */
async function endOf(daemon: LabDaemon, id: string): Promise<TrackedOperation | undefined> {
  let operation: TrackedOperation | undefined;
  const hasEnded = async () => {
    operation = await daemon.json<TrackedOperation>("GET", `/operations/${id}`).catch(() => undefined);
    return operation?.state !== "running" || undefined;
  };
  await until(`operation ${id} to end`, hasEnded, OPERATION_TIMEOUT_MS).catch((error) => {
    throw new Error(`${errorMessage(error)}: ${JSON.stringify(operation)}`);
  });
  return operation;
}
