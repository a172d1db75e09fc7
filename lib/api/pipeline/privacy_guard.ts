// SPDX-License-Identifier: GPL-2.0-or-later
import { problemResponse } from "../../http/problem.ts";
import { respond } from "../../http/respond.ts";
import { addWarning, warningIn } from "../../http/warning.ts";
import { VirtxError } from "../../model/error.ts";
import { unknownVm } from "../../model/error_texts.ts";
import type { Exchange } from "./exchange.ts";
import { unlessUnsure, type Unsure } from "./unsure.ts";
import { PRIVACY_RULES, type PrivacyRule } from "../privacy/routes.ts";
import { type KnownVms, TeamView } from "../privacy/team_view.ts";

/**
 * The one place that hides other VMs from users with a private scope. It wraps everything else that a request
 * passes, on the host that receives it, so the hosts that it is forwarded to may run any version.
 */
export class PrivacyGuard {
  readonly #inventory: KnownVms;
  readonly #unsure: Unsure;

  constructor(o: { readonly inventory: KnownVms; readonly unsure: Unsure }) {
    this.#inventory = o.inventory;
    this.#unsure = o.unsure;
  }

  /**
   * Answers a request as its sender may see it.
   * @throws VirtxError denied if the operation has no rule; no_such_vm
   */
  answer(
    operation: { readonly id: string; readonly access: string },
    { uuid, exchange }: { readonly uuid: string; readonly exchange: Exchange },
    handler: () => Response | Promise<Response>,
  ): Response | Promise<Response> {
    const view = TeamView.of(exchange.principal, this.#inventory);
    if (view === undefined) return handler();
    const rule = PRIVACY_RULES.get(operation.id) ?? (operation.access === "public" ? {} : undefined);
    if (rule === undefined) throw refusal();
    if (rule.needsOwnVm && !view.hasVm(uuid)) {
      throw unlessUnsure(unknownVm(uuid, "find"), this.#unsure, exchange.principal);
    }
    return answerFiltered(rule, view, exchange, handler);
  }
}

async function answerFiltered(
  rule: PrivacyRule,
  view: TeamView,
  exchange: Exchange,
  handler: () => Response | Promise<Response>,
): Promise<Response> {
  try {
    const response = await handler();
    if (!rule.isFilteredByHandler || !response.ok) return await filtered(response, rule, view);
    if (exchange.forwardedTo === undefined) return response;
    await response.body?.cancel();
    throw refusal();
  } catch (error) {
    // The log keeps the real reason, for administrators.
    exchange.failure = error instanceof Error ? error : new Error(String(error));
    return await filtered(problemResponse(error, exchange.id), rule, view);
  }
}

async function filtered(response: Response, rule: PrivacyRule, view: TeamView): Promise<Response> {
  const { headers, ok, status } = response;
  const warning = warningIn(headers);
  if (warning !== "") {
    headers.delete("warning");
    addWarning(response, view.message(warning));
  }
  const type = headers.get("content-type") ?? "";
  const rewrite = /^application\/(problem\+)?json/.test(type)
    ? (body: string): string => filteredJson(body, ok ? rule.json : undefined, view)
    : ok && rule.text;
  if (!rewrite || response.body === null) return response;
  const shown = respond(status, rewrite(await response.text(), view), type);
  for (const [name, value] of headers) if (name !== "content-length") shown.headers.set(name, value);
  return shown;
}

function filteredJson(body: string, filter: PrivacyRule["json"], view: TeamView): string {
  const answer: unknown = JSON.parse(body);
  const shown = JSON.stringify(view.messages(filter ? filter(answer as never, view) : answer));
  // A file of a backup has to keep its bytes.
  return shown === JSON.stringify(answer) ? body : shown;
}

function refusal(): VirtxError {
  return new VirtxError(
    "denied",
    "This is not allowed: your scope is private, and this could show other VMs",
  );
}
