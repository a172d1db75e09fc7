// SPDX-License-Identifier: GPL-2.0-or-later
import type { RouteConfig } from "@asteasolutions/zod-to-openapi";
import type { MessageLike } from "../../model/message.ts";
import { Hono } from "hono";
import type * as z from "zod";
import { recordingEdits } from "./audit_details.ts";
import { type RiskOf, withDryRun } from "./dry_run.ts";
import type { BodyReader } from "../../http/body.ts";
import { problemResponse } from "../../http/problem.ts";
import { ALWAYS_RESPONSIVE, type Responsive } from "../../posix/files.ts";
import type { PrivacyGuard } from "./privacy_guard.ts";
import type { Auditing } from "./auditing.ts";
import { authorize } from "./authorization.ts";
import { describeOperation } from "./describe.ts";
import { withEffects } from "./effects.ts";
import type { Effect } from "../../model/effect.ts";
import type { ObjectEdit } from "../../vm/interfaces/hooks.ts";
import type { Exchange } from "./exchange.ts";
import { KnownPaths } from "./known_paths.ts";
import { onStorage } from "./on_storage.ts";
import type { Access, Input, Operation, OperationHandler } from "./operation.ts";
import type { Rights } from "./rights.ts";
import type { Routing } from "./routing.ts";
import { hidingSecrets } from "./secrets_guard.ts";
import { serveOperation } from "./serve_operation.ts";
import { requireServedByStandIn } from "./stand_in.ts";
import type { TokenGuard } from "./token_guard.ts";
import { detached, type TrackedInput } from "./tracked_input.ts";
import type { VmHosts } from "./vm_hosts.ts";

export type EffectsOfEdit = (edit: ObjectEdit) => Promise<readonly Effect[]>;

interface Environment {
  Bindings: Exchange;
}

/**
 * Finds the operation for each request, and describes all of them. Requests are not checked by Hono's
 * validators, so that one answer names every field at fault, and so that a plain GET stays synchronous.
 */
export class Endpoints {
  /** Computes what VMs gain or lose by an edit of an object. */
  readonly effectsOf: EffectsOfEdit | undefined;
  readonly #app = new Hono<Environment>();
  /** Make the parts of the OpenAPI document when it is requested: they take much memory, and few read it. */
  readonly #descriptions: (() => RouteConfig)[] = [];
  readonly #paths = new KnownPaths();
  readonly #routing: Routing;
  readonly #vmHosts: VmHosts;
  readonly #guard: TokenGuard;
  readonly #privacy: PrivacyGuard;
  readonly #bodies: BodyReader;
  readonly #rights: Rights;
  readonly #auditing: Auditing | undefined;
  readonly #storage: Responsive;
  readonly #riskOf: RiskOf | undefined;
  readonly #standInReason: string | undefined;

  constructor(
    o: {
      readonly routing: Routing;
      readonly vmHosts: VmHosts;
      readonly guard: TokenGuard;
      readonly privacy: PrivacyGuard;
      readonly bodies: BodyReader;
      readonly rights: Rights;
      readonly auditing?: Auditing | undefined;
      readonly storage?: Responsive | undefined;
      readonly riskOf?: RiskOf | undefined;
      readonly effectsOf?: EffectsOfEdit | undefined;
      readonly standInReason?: string | undefined;
    },
  ) {
    this.effectsOf = o.effectsOf;
    this.#routing = o.routing;
    this.#vmHosts = o.vmHosts;
    this.#guard = o.guard;
    this.#privacy = o.privacy;
    this.#bodies = o.bodies;
    this.#rights = o.rights;
    this.#auditing = o.auditing;
    this.#storage = o.storage ?? ALWAYS_RESPONSIVE;
    this.#riskOf = o.riskOf;
    this.#standInReason = o.standInReason;
    this.#app.notFound((c) => this.#paths.answer(c.req.raw));
    this.#app.onError((error, c) => {
      c.env.failure = error;
      return problemResponse(error, c.env.id);
    });
  }

  /** The handler of a tracked operation never gets the request, see {@link TrackedInput}. */
  add<Query extends z.ZodObject, Body extends z.ZodType, IsTracked extends boolean = false>(
    declared: Operation<Query, Body> & { readonly tracked?: IsTracked },
    answer: (
      input: IsTracked extends true ? TrackedInput<Query, Body> : Input<Query, Body>,
    ) => Response | Promise<Response>,
  ): void {
    const change: OperationHandler<Query, Body> = (input) =>
      answer((declared.tracked ? detached(input) : input) as Parameters<typeof answer>[0]);
    const [operation, work] = withDryRun(declared, change, this.#storage, this.#riskOf);
    const { method, path } = operation;
    const handler = method === "get" ? work : withEffects(work);
    this.#descriptions.push(() => describeOperation(operation));
    this.#paths.add(path, method);
    const scoped = this.#scoped(operation, this.#audited(operation, this.#routed(operation, handler)));
    this.#app.on(
      method,
      path.replace(/\{(\w+)\}/, ":$1"),
      (c) => {
        this.#admit(operation, c.env);
        return serveOperation(operation, scoped, c.env, c.req.param(), this.#bodies);
      },
    );
  }

  /** For handlers that need the shared storage, see {@link onStorage}. */
  onStorage<T>(what: MessageLike, task: () => Promise<T>): Promise<T> {
    return onStorage(this.#storage, what, task);
  }

  /**
   * Serves files for browsers at all paths below one. They are no operations, so the OpenAPI document does
   * not have them.
   * @param handler gets the rest of the path, which is empty or begins with "/"
   */
  addFiles(
    files: { readonly id: string; readonly access: Access; readonly below: string },
    handler: (path: string, request: Request) => Response | Promise<Response>,
  ): void {
    this.#app.get(`${files.below}/*`, ({ env: exchange, req }) => {
      exchange.operation = files.id;
      authorize(files, exchange);
      return handler(req.path.slice(files.below.length), exchange.request);
    });
  }

  /**
   * Checks who sent the request, before anything else of it is read. All requests for operations pass here.
   * @throws VirtxError unauthenticated, denied, starting
   */
  #admit<Query extends z.ZodObject, Body extends z.ZodType>(
    operation: Operation<Query, Body>,
    exchange: Exchange,
  ): void {
    exchange.operation = operation.id;
    exchange.summary = operation.summary;
    exchange.deprecation = operation.deprecated;
    // A GET that asks for a WebSocket still changes nothing, unless the operation opens one.
    const isRead = operation.method === "get" && !(101 in operation.answers);
    if (isRead || operation.readsOnly) exchange.readsOnly = true;
    if (operation.streams) exchange.streams = true;
    authorize(operation, exchange);
    if (this.#standInReason) requireServedByStandIn(operation.id, exchange.request, this.#standInReason);
  }

  /** Wraps a handler so that users see and change only what their tokens are for, within its limits. */
  #scoped<Query extends z.ZodObject, Body extends z.ZodType>(
    operation: Operation<Query, Body>,
    handler: OperationHandler<Query, Body>,
  ): OperationHandler<Query, Body> {
    return this.#rights.guarded(
      operation,
      (input) =>
        this.#privacy.answer(
          operation,
          input,
          () =>
            hidingSecrets(operation.id, input.exchange, () => this.#guard.answer(operation, input, handler)),
        ),
    );
  }

  /**
   * Wraps a handler so that a change is recorded before it is carried out, and after all of it was checked.
   */
  #audited<Query extends z.ZodObject, Body extends z.ZodType>(
    { target, access, transfer }: Operation<Query, Body>,
    handler: OperationHandler<Query, Body>,
  ): OperationHandler<Query, Body> {
    const auditing = this.#auditing;
    if (auditing === undefined) return handler;
    return (input) => {
      const { exchange, name } = input;
      const isTried = (access === "admin" || transfer !== undefined) && input.query.dry_run === "true";
      if (exchange.readsOnly && !isTried) return handler(input);
      exchange.target = target?.(input) ?? (name || undefined);
      if (!isTried) {
        // Logins and requests between hosts carry keys under any name.
        const request = access === "operator" || access === "admin" ? input : undefined;
        return auditing.begin(exchange, request).then(() => recordingEdits(exchange, () => handler(input)));
      }
      auditing.beginDryRun(exchange);
      return handler(input);
    };
  }

  /** Wraps a handler so that the right host answers the request. */
  #routed<Query extends z.ZodObject, Body extends z.ZodType>(
    operation: Operation<Query, Body>,
    handler: OperationHandler<Query, Body>,
  ): OperationHandler<Query, Body> {
    const { at, method, timeoutClass = method === "get" ? "read" : "change", tracked = false, catchUp } =
      operation;
    if (at === undefined) return handler;
    return (input) => {
      const find = at === "vm" ? () => this.#vmHosts.find(input.uuid, input.exchange) : () => at(input);
      const route = { ...input, timeoutClass, tracked };
      const answer = this.#routing.route(route, find, () => handler(input));
      if (!(answer instanceof Promise) || catchUp === undefined) return answer;
      return answer.then(async (response) => {
        if (input.exchange.forwardedTo !== undefined && response.ok) await catchUp();
        return response;
      });
    };
  }

  /** Answers a request. Errors become problem details. */
  fetch(exchange: Exchange): Response | Promise<Response> {
    const { request } = exchange;
    if (request.method === "HEAD") return this.#head(exchange);
    return this.#app.fetch(request, exchange);
  }

  /** Answers like GET, with the length of the body but without the body itself (RFC 9110 §9.3.2). */
  async #head(exchange: Exchange): Promise<Response> {
    const { request } = exchange;
    const response = await this.#app.fetch(new Request(request.url, { headers: request.headers }), exchange);
    const head = new Response(null, response);
    if (exchange.streams) {
      await response.body?.cancel();
      return head;
    }
    const { byteLength } = await response.arrayBuffer();
    head.headers.set("content-length", String(byteLength));
    return head;
  }

  /** All operations that were added, described for the OpenAPI document. */
  described(): RouteConfig[] {
    return this.#descriptions.map((describe) => describe());
  }
}
