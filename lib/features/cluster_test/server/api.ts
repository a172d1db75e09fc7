// SPDX-License-Identifier: GPL-2.0-or-later
import { BatchRequests, type SendRequest } from "../../../api/batches/requests.ts";
import { type AnswerOf, type Arguments, requestFor, type Route } from "../../../client/routes.ts";
import { problemError } from "../../../http/answer_error.ts";
import { orFailure, VirtxError } from "../../../model/error.ts";
import { settlesWithin } from "../../../std/timeout.ts";

/** Ample for a disk of 16 MiB, and longer than the limits of the checks that the test calls. */
const REQUEST_MS = 300_000;

/** The cluster's API as a test uses it: the way a user does, and never waiting for ever. */
export class TestApi {
  /**
   * @param stopping ends all waiting
   * @param cancelled refuses new requests. Running operations are cancelled and awaited, so that the cleanup
   * finds all that they leave
   */
  constructor(
    private readonly send: SendRequest,
    private readonly stopping: AbortSignal,
    readonly cancelled: AbortSignal = stopping,
  ) {}

  /** Returns the answer, or the result of the operation that the request begins. */
  async call<R extends Route>(route: R, ...input: Arguments<R>): Promise<AnswerOf<R>> {
    const request = requestFor(route, ...input);
    return await this.#limited(async (requests, late) => {
      if (request.method === "GET") return await requests.read<AnswerOf<R>>(request.path);
      let running: string | undefined;
      const { result, error } = await requests.submit(request, undefined, async ({ operation }) => {
        running ??= operation;
        if (!this.cancelled.aborted && !late.aborted) return;
        const path = running && `/operations/${running}`;
        running = "";
        if (path) await orFailure(requests.submit({ method: "DELETE", path }, undefined, async () => {}));
        late.throwIfAborted();
      });
      if (error) throw problemError(error);
      return result as AnswerOf<R>;
    });
  }

  async serialLog(uuid: string): Promise<string> {
    const { path } = requestFor("GET /vms/{uuid}/console/log", { uuid });
    return await this.#limited((requests) => requests.readText(path));
  }

  async #limited<T>(ask: (requests: BatchRequests, late: AbortSignal) => Promise<T>): Promise<T> {
    this.cancelled.throwIfAborted();
    const late = new AbortController();
    const answer = ask(new BatchRequests(this.send, this.stopping), late.signal);
    if (await settlesWithin(REQUEST_MS, answer)) return await answer;
    late.abort(new VirtxError("timeout", `It has not finished within ${REQUEST_MS / 1_000} s`));
    throw late.signal.reason;
  }
}
