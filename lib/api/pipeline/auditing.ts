// SPDX-License-Identifier: GPL-2.0-or-later
import { BATCH_ITEM } from "../../http/preferences.ts";
import type { AuditEvent, AuditTrail } from "../../access/audit_trail.ts";
import { auditedObject } from "../../access/audit_values.ts";
import { withoutUrlSecrets } from "../../model/secret_values.ts";
import type { Health } from "../../diagnostics/health.ts";
import type { Logger } from "../../diagnostics/log.ts";
import type { Metrics } from "../../diagnostics/metrics.ts";
import { HEADERS } from "../../http/headers.ts";
import { errorMessage, VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { nameOf } from "../../model/access/principal.ts";
import { inBackground } from "../../std/background.ts";
import { RateLimit } from "../../std/rate_limit.ts";
import { settlesWithin } from "../../std/timeout.ts";
import type { TrackedOperation } from "../../vm/operations/operation_record.ts";
import type { Operations } from "../../vm/operations/operations.ts";
import { type AuditDetails, type AuditedRequest, requestDetails, withEdit } from "./audit_details.ts";
import { type Exchange, hostHeader } from "./exchange.ts";
import { purposeOf, UUID_IN_PATH } from "./purpose.ts";

/** How long a change waits for a slow disk. */
const WRITE_MS = 5_000;
/**
 * More requests that were refused than this in a minute are only counted. Otherwise anybody could fill the
 * trail, whose oldest entries then go.
 */
const REFUSED_PER_MINUTE = 20;
/** How long an entry shows that a user is at an address. After that, a mere read has an entry as well. */
const VISIT_MS = 3_600_000;
/** How many users at their addresses are remembered. */
const VISITS_MAX = 10_000;
/** Statuses of requests that were refused because of who sent them. */
const REFUSED: ReadonlySet<number> = new Set([401, 403]);

export interface AuditingOptions {
  readonly trail: AuditTrail;
  /** Whether a change that cannot be recorded is refused. */
  readonly required: boolean;
  readonly operations: Operations;
  readonly health: Health;
  readonly metrics: Metrics;
  readonly log: Logger;
  /** What a UUID stands for now. */
  readonly identify?: (uuid: string) => Pick<AuditDetails, "name" | "vm"> | undefined;
  /** The definition of a VM of this host, without waiting. */
  readonly definitionOf?: (vm: string) => unknown;
}

/**
 * Writes the audit trail: who wants to change something, how that ended, and who was refused. Each change has
 * one entry before it is carried out, and one when it is answered. A change that continues after its answer
 * has another one at its end. Reads have none, except for the first one of a token from an address in
 * an hour, so that the use of a stolen token can be seen. Operations without a request, such as a failover,
 * have an entry at their end.
 */
export class Auditing implements Disposable {
  readonly #o: AuditingOptions;
  readonly #strangers = new Refusals("without valid credentials");
  readonly #others = new Refusals("that were refused");
  readonly #visits = new Visits();
  /** Changes that are not answered yet, with what was known before they were carried out. */
  readonly #begun = new Map<Exchange, AuditDetails>();
  /** The entries of operations that continue after their answer, by the ids of these. */
  readonly #continuing = new Map<string, { readonly event: AuditEvent; readonly exchange: Exchange }>();
  readonly #watch: Disposable;
  #unwritten = 0;

  constructor(options: AuditingOptions) {
    this.#o = options;
    options.metrics.total(
      "virtxd_audit_write_failures_total",
      "Entries of the audit log that could not be written, or not in time",
      () => this.#unwritten,
    );
    this.#watch = options.operations.watch((operation) => this.#operationChanged(operation));
  }

  [Symbol.dispose](): void {
    this.#watch[Symbol.dispose]();
  }

  /**
   * Call this before a change is carried out. Somebody without credentials can only join as an invited host:
   * then the invitation has the entry before.
   * @throws VirtxError audit_unavailable if the entry cannot be written, and that is required
   */
  async begin(exchange: Exchange, request?: AuditedRequest): Promise<void> {
    if (exchange.principal === undefined) return;
    const details = {
      ...request && requestDetails(exchange.operation, request),
      ...this.#identify(exchange),
    };
    this.#begun.set(exchange, details);
    // If the host dies during a deletion, this entry is all that is left of the VM.
    const doomed = exchange.operation === "VmDelete" && details.vm && this.#o.definitionOf?.(details.vm);
    const failure = await this.#write({ ...eventOf(exchange), ...details, before: auditedObject(doomed) });
    if (failure === undefined || !this.#o.required) return;
    throw new VirtxError("audit_unavailable", msg`Cannot ${purposeOf(exchange)}: ${failure}`);
  }

  /** Has a dry run recorded when it is answered. Those of admins may try passwords of fence devices. */
  beginDryRun(exchange: Exchange): void {
    this.#begun.set(exchange, this.#identify(exchange));
  }

  /** Call this when a request is answered. */
  end(exchange: Exchange, status: number): void {
    if (exchange.readsOnly && exchange.connection.expectsRefusals) return;
    const isFirst = this.#visits.isFirst(exchange);
    const details = this.#begun.get(exchange);
    const wasBegun = this.#begun.delete(exchange);
    const isDryRun = exchange.readsOnly && wasBegun;
    const isPermittedRead = exchange.readsOnly && !isDryRun && !REFUSED.has(status);
    if (isPermittedRead && !isFirst) return;
    const wasCarriedOut = wasBegun || status < 400;
    const refusals = exchange.principal === undefined ? this.#strangers : this.#others;
    if (!wasCarriedOut && !isFirst && refusals.isTooMany()) return;
    const event = { ...eventOf(exchange), ...details ?? this.#identify(exchange), ...exchange.subject };
    const notes = [
      isPermittedRead && "the first request with this token from there in an hour",
      isDryRun && "a dry run",
      exchange.note,
      exchange.failure?.message,
      exchange.forwardedTo && `forwarded to ${exchange.forwardedTo}`,
      this.#strangers.takeUntold(),
      this.#others.takeUntold(),
    ].filter(Boolean);
    const { tracked, forwardedTo } = exchange;
    const operation = tracked === undefined || forwardedTo !== undefined
      ? undefined
      : this.#o.operations.get(tracked);
    const answered = { ...event, status, note: withoutUrlSecrets(notes.join("; ")) || undefined };
    if (operation === undefined || operation.state !== "running" && status !== 202) {
      const entry = withEdit(answered, exchange, status < 400 && !isDryRun);
      const isItem = exchange.request.headers.get("prefer")?.includes(BATCH_ITEM);
      const note = entry.note ?? (isItem && operation?.state === "completed" ? operation.state : undefined);
      return inBackground(this.#write({ ...entry, note, warning: operation?.warning }));
    }
    inBackground(this.#write(answered));
    // A request that repeats an Idempotency-Key does not see the edits of the first one.
    if (!this.#continuing.has(operation.id)) this.#continuing.set(operation.id, { event, exchange });
    this.#operationChanged(operation);
  }

  #identify({ request }: Exchange): AuditDetails {
    const uuid = uuidIn(request);
    return uuid && this.#o.identify?.(uuid) || {};
  }

  #operationChanged(operation: TrackedOperation): void {
    const { id, state, error, warning } = operation;
    if (state === "running") return;
    const continued = this.#continuing.get(id);
    this.#continuing.delete(id);
    const event = continued
      ? withEdit(continued.event, continued.exchange, state === "completed")
      : this.#unrequested(operation);
    const note = error === undefined ? state : `${state}: ${withoutUrlSecrets(error.message)}`;
    if (event) inBackground(this.#write({ ...event, note, warning }));
  }

  /** The entry of an operation that no answer will record. Routine runs of jobs would crowd out the rest. */
  #unrequested({ id, op, action, vm, vmname, by, state }: TrackedOperation): AuditEvent | undefined {
    const isRoutine = by === "schedule" && state === "completed";
    if (isRoutine || this.#begun.keys().some(({ tracked }) => tracked === id)) return undefined;
    const named = vmname !== undefined && { vm, name: vmname };
    return { request: "", who: by, operation: op, action, target: vm, tracked: id, ...named };
  }

  /** Returns why the entry is not on stable storage, or undefined if it is. */
  async #write(event: AuditEvent): Promise<string | undefined> {
    const { trail, required, health, log } = this.#o;
    const cause = "audit trail";
    let reason = `the disk has not stored an entry of the audit log for ${WRITE_MS / 1_000} s`;
    const writing = trail.append({ ...event, warning: event.warning && withoutUrlSecrets(event.warning) });
    try {
      if (await settlesWithin(WRITE_MS, writing)) {
        await writing;
        health.clear(cause);
        return undefined;
      }
    } catch (error) {
      reason = errorMessage(error);
    }
    this.#unwritten++;
    if (health.report(cause, { code: "audit_log_failing", reason, blocking: required })) {
      log.error("cannot write the audit log", { reason });
    }
    return reason;
  }
}

/** Counts refused requests. Only some of them get entries, so that they cannot fill the disk. */
class Refusals {
  readonly #which: string;
  readonly #limit = new RateLimit(REFUSED_PER_MINUTE, 60_000);
  #untold = 0;

  constructor(which: string) {
    this.#which = which;
  }

  /** Counts one more. Returns whether it is to have no entry. */
  isTooMany(): boolean {
    const isTooMany = this.#limit.exceeded();
    if (isTooMany) this.#untold++;
    return isTooMany;
  }

  /** What the next entry has to say of those without one. */
  takeUntold(): string | undefined {
    const untold = this.#untold;
    this.#untold = 0;
    return untold === 0 ? undefined : `${untold} more requests ${this.#which} have no entry`;
  }
}

/** The users who have sent a token lately, and their addresses. */
class Visits {
  /** When an entry has last told of a user at an address, the earliest first. */
  readonly #told = new Map<string, number>();

  /**
   * Whether the last entry about this user at this address is older than {@link VISIT_MS}, or there is none.
   * Then the caller writes one.
   */
  isFirst({ principal, connection }: Exchange): boolean {
    // Other hosts record whose requests they forward, and the unix socket has no tokens.
    if (principal === undefined || connection.principal !== undefined) return false;
    const visit = `${nameOf(principal)} ${connection.client()}`;
    const now = performance.now();
    if (now - (this.#told.get(visit) ?? -Infinity) < VISIT_MS) return false;
    this.#told.delete(visit); // it becomes the latest
    this.#told.set(visit, now);
    const [earliest] = this.#told.keys();
    if (this.#told.size > VISITS_MAX && earliest !== undefined) this.#told.delete(earliest);
    return true;
  }
}

function eventOf(exchange: Exchange): AuditEvent {
  const { id, principal, connection, operation, request, tracked, target: named } = exchange;
  const isForwarded = principal?.kind !== "host" && hostHeader(exchange, HEADERS.loop) !== null;
  const target = named ?? uuidIn(request);
  const from = connection.client();
  return {
    request: id,
    ...(principal && { who: nameOf(principal) }),
    ...(from !== undefined && { from }),
    ...(isForwarded && { origin: hostHeader(exchange, HEADERS.forwardedFor) ?? "" }),
    ...(operation !== undefined && { operation }),
    ...(target !== undefined && { target: withoutUrlSecrets(target) }),
    ...(tracked !== undefined && { tracked }),
  };
}

function uuidIn({ url }: Request): string | undefined {
  return UUID_IN_PATH.exec(new URL(url).pathname)?.[0].toLowerCase();
}
