// SPDX-License-Identifier: GPL-2.0-or-later
import { BatchRequests, type OnProgress } from "../../../../api/batches/requests.ts";
import {
  type AnswerOf,
  type ApiRequest,
  type Arguments,
  requestFor,
  type Route,
} from "../../../../client/routes.ts";
import { orFailure } from "../../../../model/error.ts";

/** The cluster's API in somebody's name. */
export class Requests extends BatchRequests {
  async call<R extends Route>(route: R, ...input: Arguments<R>): Promise<AnswerOf<R>> {
    const request = requestFor(route, ...input);
    if (request.method === "GET") return await this.read(request.path);
    return (await this.submit(request, undefined, async () => {})).result as AnswerOf<R>;
  }

  /** Returns the operation's warning. A cancelled one is awaited too, so that all it leaves can be found. */
  async carryOut(
    request: ApiRequest,
    cancelled: AbortSignal,
    onProgress: OnProgress,
  ): Promise<string | undefined> {
    cancelled.throwIfAborted();
    let uuid: string | undefined;
    const { warning } = await this.submit(request, undefined, async (news) => {
      uuid ??= news.operation;
      await onProgress(news);
      if (!cancelled.aborted || !uuid) return;
      await orFailure(this.call("DELETE /operations/{uuid}", { uuid }));
      uuid = "";
    });
    return warning;
  }
}
