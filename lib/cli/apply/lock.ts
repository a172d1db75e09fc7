// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import { ifAnswered } from "../../client/optional.ts";
import { isAway, VirtxError } from "../../model/error.ts";
import { STACK_LOCK_MS } from "../../model/stack.ts";
import { starterNode } from "../../posix/platform.ts";
import { delay } from "../../std/delay.ts";
import { Job } from "../../std/regularly.ts";
import type { Context } from "../core/command.ts";
import { sanitize } from "../output/sanitize.ts";

const RENEW_MS = STACK_LOCK_MS / 4;
const RETRY_MS = 1_000;
/** A lock that is not released expires. */
const RELEASE_MS = 3_000;

/** Keeps other runs of apply away from a stack. All files without a stack share one lock. */
export class StackLock implements AsyncDisposable {
  readonly #cluster: Cluster;
  readonly #request: { readonly uuid: string; readonly query: { readonly stack: string } };
  readonly #what: string;
  readonly #lost = new AbortController();
  readonly #ended = new AbortController();
  #renewals: Job | undefined;
  /** By the wall clock, since the monotonic one stands still while a laptop sleeps. */
  #renewedAt = 0;

  constructor(cluster: Cluster, stack: string = "") {
    this.#cluster = cluster;
    this.#request = { uuid: crypto.randomUUID(), query: { stack } };
    this.#what = stack ? `stack "${stack}"` : "the objects without a stack";
  }

  /** Aborted if another apply may have the lock by now. */
  get lost(): AbortSignal {
    return this.#lost.signal;
  }

  /** @throws VirtxError stack_locked if it is not free in time */
  async take({ err, options, signal }: Context, patienceMs: number): Promise<void> {
    const deadline = performance.now() + patienceMs;
    const body = { client: await clientText() };
    let told = "";
    for (let isLastTry = patienceMs === 0;; isLastTry = performance.now() >= deadline) {
      this.#renewedAt = Date.now();
      try {
        await this.#cluster.call("POST /stack-locks/{uuid}", { ...this.#request, body });
        this.#renewals = new Job(() => this.#renew(), { pauseMs: () => RENEW_MS }).runIn(RENEW_MS);
        return;
      } catch (error) {
        if (!(error instanceof VirtxError)) throw error;
        if (error.code === "role_required") return; // a viewer cannot change anything either
        if (error.kind === "unimplemented") {
          if (!options.quiet) err.line(`warning: openSUSE/virtx cannot lock ${this.#what}`);
          return;
        }
        if (error.code !== "stack_locked" || isLastTry) {
          throw VirtxError.wrap(error, `Nothing was changed: cannot lock ${this.#what}`);
        }
        const text = sanitize(`Waiting for another apply of ${this.#what}: ${error.message}`);
        if (text !== told && !options.quiet) err.line(told = text);
        await this.#untilFree(body, deadline, signal);
      }
    }
  }

  /** Call this before each change. @throws VirtxError the reason of {@link lost} */
  async confirm(): Promise<void> {
    if (this.#renewals && Math.abs(Date.now() - this.#renewedAt) > STACK_LOCK_MS / 2) await this.#renew();
    this.lost.throwIfAborted();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#renewals === undefined) return;
    this.#renewals[Symbol.dispose]();
    this.#ended.abort(new VirtxError("cancelled", "the lock is released"));
    await this.#renewals.idle;
    // The command's own signal is aborted after Ctrl-C.
    const options = { signal: new AbortController().signal, timeoutMs: RELEASE_MS };
    await ifAnswered(this.#cluster.call("DELETE /stack-locks/{uuid}", { ...this.#request, ...options }));
  }

  /** Polls by dry runs, which leave no entries in the audit log. */
  async #untilFree(body: { client: string }, deadline: number, signal: AbortSignal): Promise<void> {
    const query = { ...this.#request.query, dry_run: "true" };
    while (performance.now() < deadline) {
      await delay(Math.min(RETRY_MS, deadline - performance.now()), signal);
      const reply = this.#cluster.send("POST /stack-locks/{uuid}", { ...this.#request, query, body });
      if (await ifAnswered(reply)) return;
    }
  }

  async #renew(): Promise<void> {
    const begun = Date.now();
    try {
      const options = { signal: this.#ended.signal, timeoutMs: STACK_LOCK_MS };
      await this.#cluster.call("PUT /stack-locks/{uuid}", { ...this.#request, ...options });
      this.#renewedAt = begun;
    } catch (error) {
      if (!(error instanceof VirtxError)) throw error;
      const mayPass = isAway(error) || error.kind === "too_many_requests";
      if (mayPass && Date.now() - this.#renewedAt < STACK_LOCK_MS) return;
      this.#lost.abort(VirtxError.wrap(error, `Stopped: cannot keep the lock of ${this.#what}`));
    }
  }
}

/** Lets others find this process. The executable has no permission for Deno.hostname(). */
async function clientText(): Promise<string> {
  const hostname = starterNode() ? Deno.hostname() : await Deno.readTextFile("/etc/hostname").catch(() => "");
  const [machine] = /^[\w.-]{1,64}/m.exec(hostname) ?? [];
  return `pid ${Deno.pid}${machine ? ` on ${machine}` : ""}`;
}
