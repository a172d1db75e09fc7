// SPDX-License-Identifier: GPL-2.0-or-later
import { effectsIn, setEffects } from "../../http/effects.ts";
import { HEADERS } from "../../http/headers.ts";
import { privateEffects } from "../../model/effect.ts";
import { problemResponse } from "../../http/problem.ts";
import { respond } from "../../http/respond.ts";
import { addWarning, removeWarning, warningOf } from "../../http/warning.ts";
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { unknownVm } from "../../model/error_texts.ts";
import type { Exchange } from "./exchange.ts";
import { unlessUnsure, type Unsure } from "./unsure.ts";
import { PRIVACY_RULES, type PrivacyRule } from "../privacy/routes.ts";
import { type KnownVms, TeamView } from "../privacy/team_view.ts";
import { NETWORK_RULES, type NetworkRule } from "../privacy/network_routes.ts";
import { NetworkView } from "../privacy/network_view.ts";
import type { NetworkPermissions } from "./feature_ports.ts";
import { onStorage } from "./on_storage.ts";
import { ALWAYS_RESPONSIVE, type Responsive } from "../../posix/files.ts";
import type { User } from "../../model/access/principal.ts";

/**
 * The one place that hides other VMs from users with a private scope. It wraps everything else that a request
 * passes, on the host that receives it.
 */
export class PrivacyGuard {
  readonly #inventory: KnownVms;
  readonly #unsure: Unsure;
  readonly #networks: NetworkPermissions | undefined;
  readonly #storage: Responsive;

  constructor(
    o: {
      readonly inventory: KnownVms;
      readonly unsure: Unsure;
      readonly networks?: NetworkPermissions | undefined;
      readonly storage?: Responsive | undefined;
    },
  ) {
    this.#inventory = o.inventory;
    this.#unsure = o.unsure;
    this.#networks = o.networks;
    this.#storage = o.storage ?? ALWAYS_RESPONSIVE;
  }

  /**
   * Answers a request as its sender may see it.
   * @throws VirtxError denied if the operation has no rule; no_such_vm
   */
  answer(
    operation: { readonly id: string; readonly access: string },
    { uuid, name = "", query, body, exchange }: {
      readonly uuid: string;
      readonly name?: string;
      readonly query?: unknown;
      readonly body?: unknown;
      readonly exchange: Exchange;
    },
    handler: () => Response | Promise<Response>,
  ): Response | Promise<Response> {
    const context = { request: [uuid, name, query, body], uuid };
    const view = TeamView.of(exchange.principal, this.#inventory, context);
    if (view === undefined) return handler();
    const rule = PRIVACY_RULES.get(operation.id) ?? (operation.access === "public" ? {} : undefined);
    if (rule === undefined) throw refusal();
    if (rule.needsOwnVm && !view.hasVm(uuid)) {
      throw unlessUnsure(unknownVm(uuid, "find"), this.#unsure, exchange.principal);
    }
    const networkRule = NETWORK_RULES[operation.id];
    if (!networkRule || exchange.principal?.kind !== "user") {
      return answerFiltered(rule, view, exchange, handler);
    }
    return this.#combined(rule, networkRule, exchange.principal, name).then((both) =>
      answerFiltered(both, view, exchange, handler)
    );
  }

  /** @throws VirtxError not_found: the path names a hidden network or group */
  async #combined(
    rule: PrivacyRule,
    { names, json }: NetworkRule,
    user: User,
    name: string,
  ): Promise<PrivacyRule> {
    const visible = await onStorage(
      this.#storage,
      msg`reach the networks`,
      async () => await this.#networks?.visibleTo(user),
    );
    const networks = new NetworkView(user, visible ?? new Set());
    if (names) networks.require(names, name);
    if (!json) return rule;
    return {
      ...rule,
      json: (answer, view) => json((rule.json?.(answer, view) ?? answer) as never, networks),
    };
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
  const warning = warningOf(headers);
  const shownWarning = view.message(warning);
  if (shownWarning !== warning.text) {
    removeWarning(headers);
    addWarning(response, shownWarning);
  }
  if (headers.has(HEADERS.effects)) setEffects(response, privateEffects(effectsIn(headers)));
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
    msg`This is not allowed: your scope is private, and this could show other VMs`,
  );
}
