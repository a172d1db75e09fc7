// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * One rule for all that happens after a request was admitted, or on another host: whoever acts checks the
 * user against its own current access list, and against the VM's current owner. That holds
 *
 * - when a forwarded request arrives, since the forwarding host may have an older list or inventory;
 * - every second for an open stream, at both of its hosts;
 * - when a change has waited, and is about to act (access/waiting_change.ts).
 */
import type * as z from "zod";
import { withRightCheck } from "../../access/waiting_change.ts";
import { type User, withoutSession } from "../../model/access/principal.ts";
import { isInScope } from "../../model/access/vm_scope.ts";
import { VirtxError } from "../../model/error.ts";
import { unknownVm } from "../../model/error_texts.ts";
import { msg } from "../../model/message.ts";
import { inBackground } from "../../std/background.ts";
import type { Authentication } from "./authentication.ts";
import { authorize } from "./authorization.ts";
import type { Exchange } from "./exchange.ts";
import type { Operation, OperationHandler } from "./operation.ts";
import type { Reauthentication } from "./reauthentication.ts";
import { type KnownObjects, outOfScope } from "./token_scope.ts";
import { requireAllowedToVisitors } from "./visitor_limits.ts";

type Route = Pick<Operation<z.ZodObject, z.ZodType>, "id" | "access" | "forTeams" | "path">;

export class Rights {
  readonly #authentication: Pick<Authentication, "current" | "follow">;
  readonly #known: KnownObjects;
  readonly #reauthentication: Reauthentication | undefined;

  constructor(
    authentication: Pick<Authentication, "current" | "follow">,
    known: KnownObjects,
    reauthentication?: Reauthentication,
  ) {
    this.#authentication = authentication;
    this.#known = known;
    this.#reauthentication = reauthentication;
  }

  /** Wraps a handler so that it acts only while its user has the right to that. */
  guarded<Query extends z.ZodObject, Body extends z.ZodType>(
    operation: Operation<Query, Body>,
    handler: OperationHandler<Query, Body>,
  ): OperationHandler<Query, Body> {
    if (operation.access === "public") return handler;
    return (input) => {
      const { exchange, uuid } = input;
      const { principal, forwarded } = exchange;
      if (principal?.kind !== "user" || principal.login === undefined) return handler(input);
      if (principal.isVisitor) requireAllowedToVisitors(operation, input.body);
      this.#reauthentication?.require(operation, input, principal.login);
      // Only a VM's own host is sure to know its owner better than the forwarding one.
      if (forwarded && this.#known.inventory.vm(uuid)?.host === this.#known.hostUuid) {
        this.#require(operation, uuid, this.#authentication.current(principal, forwarded.list), exchange);
      }
      if (operation.streams) return this.#stream(operation, uuid, principal, exchange, () => handler(input));
      if (exchange.readsOnly) return handler(input);
      exchange.checkRight = () => {
        const user = this.#authentication.current(withoutSession(principal), forwarded?.list);
        this.#require(operation, uuid, user, exchange);
      };
      return withRightCheck(exchange.checkRight, () => handler(input));
    };
  }

  async #stream(
    route: Route,
    uuid: string,
    opener: User,
    exchange: Exchange,
    open: () => Response | Promise<Response>,
  ): Promise<Response> {
    const currentUser = this.#authentication.follow(opener, exchange);
    const response = await open();
    if (response.status >= 300) return response;
    const { connection: { held }, stream } = exchange;
    const watch = held?.hangUpUnless(() => {
      const user = currentUser();
      try {
        this.#require(route, uuid, user, exchange);
      } catch (error) {
        if (error instanceof VirtxError) return false;
        throw error;
      }
      return stream?.follow(user) ?? true;
    });
    if (stream) inBackground(stream.ended.then(() => watch?.[Symbol.dispose]()));
    return response;
  }

  /** The checks of a route that time can overturn. @throws VirtxError denied, role_required, no_such_vm */
  #require(
    route: Route,
    uuid: string,
    user: User | undefined,
    { fromHost, connection }: Exchange,
  ): asserts user is User {
    if (user === undefined) throw new VirtxError("denied", msg`This is not allowed: your login has ended`);
    authorize(route, { principal: user, fromHost, connection });
    const { scope } = user;
    const vm = route.path.startsWith("/vms/{uuid}") ? this.#known.inventory.vm(uuid) : undefined;
    if (scope === undefined || vm === undefined || isInScope(vm, scope)) return;
    if (scope.private) throw unknownVm(uuid, "find");
    const isVisible = scope.hosts?.includes(vm.host) ?? true;
    if (route.access !== "viewer" || !isVisible) throw outOfScope(scope, this.#known);
  }
}
