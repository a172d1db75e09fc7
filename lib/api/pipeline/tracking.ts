// SPDX-License-Identifier: GPL-2.0-or-later
import { withRightCheck } from "../../access/waiting_change.ts";
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { VirtxError } from "../../model/error.ts";
import { awaitedLater } from "../../std/background.ts";
import { settlesWithin } from "../../std/timeout.ts";
import { ALWAYS_RESPONSIVE, type Responsive } from "../../posix/files.ts";
import { hostOfId, newIdOfHost } from "../../model/cluster/host_id.ts";
import { nameOf, type Principal } from "../../model/access/principal.ts";
import { messageAt, msg, safe } from "../../model/message.ts";
import type { WorkflowControl } from "../../vm/operations/operation_handle.ts";
import type { OperationRun, Operations, OperationTargets } from "../../vm/operations/operations.ts";
import { purposeOf } from "./purpose.ts";
import type { Ticket } from "./tracked_input.ts";
import { setEffects } from "../../http/effects.ts";
import { respondJson } from "../../http/respond.ts";
import { addWarning } from "../../http/warning.ts";
import { toOperationJson } from "../schema/operation_json.ts";
import { onBehalfOf } from "../../vm/queue/requester.ts";
import { retryWhenFree } from "../../vm/queue/waiting.ts";

/** The part of a TrackedInput that Tracking needs. */
export interface TrackedRequest {
  /** The UUID in the path, or empty to create a VM. */
  readonly uuid: string;
  readonly principal: Principal | undefined;
  readonly ticket: Ticket;
}

/** A change and its answers. */
export interface Change<Result> {
  /** Carries out the change. Resolves with plain JSON data. */
  run(vm: string, control: WorkflowControl, operation: string): Promise<Result>;
  answer(result: Result): Response;
  readonly targets?: OperationTargets;
  /**
   * Whether it needs the shared storage. While the storage hangs, the change is not begun. If one has begun,
   * its client is told that it continues.
   */
  readonly needsStorage?: boolean;
  /** The answer for a change that continues in the background. */
  answerBegun?(): Response;
}

/**
 * Carries out each change as an operation that can be looked up by its id. A repeated request with the same
 * Idempotency-Key is not carried out again. Clients can ask for an answer before the change is done.
 */
export class Tracking {
  readonly #operations: Operations;
  readonly #hostUuid: string;
  readonly #inventory: Pick<Inventory, "vm">;
  readonly #storage: Responsive;

  constructor(
    o: {
      readonly operations: Operations;
      readonly inventory: Pick<Inventory, "vm">;
      readonly hostUuid: string;
      readonly storage?: Responsive | undefined;
    },
  ) {
    this.#storage = o.storage ?? ALWAYS_RESPONSIVE;
    this.#operations = o.operations;
    this.#inventory = o.inventory;
    this.#hostUuid = o.hostUuid;
  }

  /** @throws the error of the change, also if an earlier request with the same key failed */
  async answer<Result>(request: TrackedRequest, change: Change<Result>): Promise<Response> {
    const { principal, ticket } = request;
    const purpose = purposeOf(ticket, this.#inventory);
    const refusal = change.needsStorage ? this.#storage.refusal() : undefined;
    if (refusal) throw VirtxError.wrap(refusal, msg`Cannot ${purpose}`);
    const { respondAsync, waitMs } = ticket.preference;
    const vm = request.uuid === "" ? this.#newVmFor(ticket) : request.uuid;
    const id = this.#idFor(ticket);
    const work = (control: WorkflowControl): Promise<Result> =>
      onBehalfOf(ticket.preference, () => retryWhenFree(() => change.run(vm, control, id)));
    const run = this.#operations.run({
      id,
      op: ticket.op,
      action: ticket.action,
      vm,
      ...change.targets,
      ...(principal && { by: nameOf(principal) }),
      ...ticket.idempotency,
    }, (control) => withRightCheck(ticket.checkRight, () => work(control)));
    ticket.begun(run.operation.id);
    // A client that does not wait can look up the outcome.
    const answer = awaitedLater(this.#answerOf(run, change));
    if (respondAsync && !(waitMs > 0 && await settlesWithin(waitMs, answer))) return this.#accepted(run);
    if (!change.needsStorage) return await answer;
    return await this.#storage.whileAnswering(
      answer,
      (reason) =>
        msg`Cannot ${purpose} yet: ${safe(reason)}; operation ${run.operation.id} goes on when it does`,
    );
  }

  #newVmFor({ newVm }: Ticket): string {
    return newVm !== undefined && this.#inventory.vm(newVm) === undefined ? newVm : crypto.randomUUID();
  }

  /**
   * The id for the operation. A forwarding host chooses it, so that it knows the id even if it gets no
   * answer.
   */
  #idFor({ wantedId: given }: Ticket): string {
    const isOurs = given !== undefined && hostOfId(given, [this.#hostUuid]) !== undefined;
    return isOurs && this.#operations.get(given) === undefined ? given : newIdOfHost(this.#hostUuid);
  }

  /** The answer when the change is done, with the warnings of its operation. */
  async #answerOf<Result>(
    { operation, done, goesOn }: OperationRun<Result>,
    change: Change<Result>,
  ): Promise<Response> {
    if (change.answerBegun && goesOn) {
      const isBegun = await Promise.race([done.then(() => false), goesOn.then(() => true)]);
      if (isBegun) return change.answerBegun();
    }
    const response = change.answer(await done);
    setEffects(response, this.#operations.get(operation.id)?.effects ?? []);
    const ended = this.#operations.get(operation.id);
    return addWarning(response, ended?.warning ? messageAt(ended, "warning") : undefined);
  }

  #accepted({ operation }: OperationRun<unknown>): Response {
    const now = this.#operations.get(operation.id) ?? operation;
    const response = respondJson(202, toOperationJson(now));
    response.headers.set("location", `/operations/${operation.id}`);
    response.headers.set("preference-applied", "respond-async");
    return response;
  }
}
