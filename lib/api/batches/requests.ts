// SPDX-License-Identifier: GPL-2.0-or-later
import { BATCH_ITEM } from "../../http/preferences.ts";
import type { ApiRequest } from "../../client/routes.ts";
import { problemError, toError } from "../../http/answer_error.ts";
import { effectsIn } from "../../http/effects.ts";
import { HEADERS } from "../../http/headers.ts";
import { JSON_TYPE } from "../../http/respond.ts";
import { warningOf } from "../../http/warning.ts";
import type { BatchRoute } from "../../model/batch.ts";
import { isAway, VirtxError } from "../../model/error.ts";
import { joined, type Message, messageAt, msg, safe, withFields } from "../../model/message.ts";
import { delay } from "../../std/delay.ts";
import { parseIfJson } from "../../std/json.ts";
import { type TrackedOperationJson, TrackedOperationSchema } from "../../wire/operations.ts";
import type { BatchOutcome } from "../schema/batches.ts";

/** The first and the longest pause between two looks at an operation. */
const LOOK_MS = 20;
const LOOK_MAX_MS = 500;
/** How often in a row its host may fail to answer. */
const FAILED_LOOKS_MAX = 240;

/** Without the wait, a request that is refused would be answered, and audited, as accepted. */
const PREFER_OUTCOME = `respond-async, wait=1, ${BATCH_ITEM}`;

export type SendRequest = (request: Request) => Response | Promise<Response>;

/** A completed request. `error` says why a step after its change failed. */
export type Completion = Pick<BatchOutcome, "result" | "warning" | "warning_fields" | "effects" | "error">;
export type OnProgress = (news: Pick<BatchOutcome, "operation" | "progress">) => Promise<void>;

/** Sends requests in the name of a batch's user. All methods throw a VirtxError unless they succeed. */
export class BatchRequests {
  readonly #send: SendRequest;
  readonly #signal: AbortSignal;

  /** @param signal ends the waiting, but no operation */
  constructor(send: SendRequest, signal: AbortSignal) {
    this.#send = send;
    this.#signal = signal;
  }

  async read<Answer>(path: string): Promise<Answer> {
    return await (await this.#ask(path)).json();
  }

  async readText(path: string): Promise<string> {
    return await (await this.#ask(path)).text();
  }

  /** @param key the Idempotency-Key; undefined for a dry run */
  async change(
    { route, uuid, body }: { readonly route: BatchRoute; readonly uuid: string; readonly body: unknown },
    key: string | undefined,
    onProgress: OnProgress,
  ): Promise<Completion> {
    const [method = "", path = ""] = route.replace("{uuid}", uuid).split(" ");
    return await this.submit({ method, path: key ? path : `${path}?dry_run=true`, body }, key, onProgress);
  }

  /** Sends any change, and waits for the end of its operation if it has one. */
  async submit(
    { method, path, body }: ApiRequest,
    key: string | undefined,
    onProgress: OnProgress,
  ): Promise<Completion> {
    this.#signal.throwIfAborted();
    const answer = await this.#send(
      new Request(`http://localhost${path}`, {
        method,
        headers: {
          "content-type": JSON_TYPE,
          "prefer": PREFER_OUTCOME,
          ...key && { "idempotency-key": key },
        },
        body: JSON.stringify(body ?? null),
      }),
    );
    const text = await answer.text();
    const operation = answer.headers.get(HEADERS.operation);
    if (operation !== null) await onProgress({ operation });
    if (!answer.ok) throw toError(answer, text);
    if (operation === null) {
      const effects = effectsIn(answer.headers);
      return {
        ...warningData(warningOf(answer.headers)),
        ...effects.length > 0 && { effects },
        result: key ? undefined : parseIfJson(text),
      };
    }
    return await this.follow(operation, onProgress);
  }

  /** Waits for the end of an operation. */
  async follow(id: string, onProgress: OnProgress): Promise<Completion> {
    for (let ms = LOOK_MS;; ms = Math.min(LOOK_MAX_MS, 1.5 * ms)) {
      const looked = await this.#look(id);
      const { state, error, result, effects, progress } = looked;
      if (state === "completed") {
        const warnings = [messageAt(Object(result), "warning"), messageAt(looked, "warning")];
        return {
          result,
          error,
          ...effects && { effects },
          ...warningData(joined(warnings.filter(({ text }) => text !== ""), "; ")),
        };
      }
      if (state !== "running") {
        throw problemError(error) ?? new VirtxError("refused", msg`It has ${safe(state)}`);
      }
      await onProgress({ progress });
      await delay(ms, this.#signal);
    }
  }

  async #look(id: string): Promise<TrackedOperationJson> {
    for (let failures = 0;; await delay(LOOK_MAX_MS, this.#signal)) {
      try {
        return TrackedOperationSchema.parse(await this.read(`/operations/${id}`));
      } catch (error) {
        if (!isAway(error) || ++failures > FAILED_LOOKS_MAX) {
          throw VirtxError.wrap(error, msg`The outcome of operation ${id} is unknown`);
        }
      }
    }
  }

  async #ask(path: string): Promise<Response> {
    const response = await this.#send(new Request(`http://localhost${path}`));
    if (!response.ok) throw toError(response, await response.text());
    return response;
  }
}

function warningData(warning: Message): Pick<Completion, "warning" | "warning_fields"> {
  return warning.text === "" ? { warning: undefined } : withFields("warning", warning);
}
