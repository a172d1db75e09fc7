// SPDX-License-Identifier: GPL-2.0-or-later
import type { AccessControl } from "../../access/access_control.ts";
import type { Inventory, VmEntry } from "../../cluster/inventory/inventory.ts";
import { BACKUP_ROUTE, type BatchRoute, RESUMABLE_ROUTES, STOP_ROUTE } from "../../model/batch.ts";
import { inStartOrder, type StartRule, startRuleOf } from "../../model/definition/start_order.ts";
import { VirtxError } from "../../model/error.ts";
import { unknownOperation } from "../../model/error_texts.ts";
import { messageAt, msg, safe } from "../../model/message.ts";
import type { Clock } from "../../std/clock.ts";
import { delay } from "../../std/delay.ts";
import { Job } from "../../std/regularly.ts";
import type { OperationControl } from "../../vm/operations/operation_handle.ts";
import { predictEffects, reportEffects } from "../../vm/operations/effect_reports.ts";
import type { Operations, OperationTargets } from "../../vm/operations/operations.ts";
import type { Connection } from "../pipeline/exchange.ts";
import { TeamView } from "../privacy/team_view.ts";
import type { Batch, BatchItem, BatchMode, BatchResult, BatchStatus } from "../schema/batches.ts";
import { toOperationJson } from "../schema/operation_json.ts";
import { BatchRun } from "./batch_run.ts";
import { type BatchPlan, Ledger, type LedgerEntry } from "./ledger.ts";
import { currentPrincipal, lostAccess, type Requester, requesterOf, withoutLogin } from "./requester.ts";
import { BatchRequests, type SendRequest } from "./requests.ts";
import { ACCEPT_LOSSES, WAIT_IF_BUSY } from "../../http/headers.ts";
import { currentRequester } from "../../vm/queue/requester.ts";

type SenderOptions = Pick<Connection, "expectsRefusals">;

/** After a longer outage, nobody expects a batch to continue. */
const RESUME_MS = 300_000;
const HEARTBEAT_MS = 30_000;
/** How long a resumed batch waits for this host to know the cluster, and to be known as back. */
const READY_MS = 60_000;
const READY_LOOK_MS = 200;
/** How many ended batches keep their ledger. Older ones have only the result of their operation. */
const ENDED_MAX = 32;

export interface BatchesOptions {
  readonly operations: Operations;
  readonly inventory: Inventory;
  readonly access: Pick<AccessControl, "tokens" | "currentUser" | "refresh"> | undefined;
  /** The whole pipeline, so that each request is authorized, limited, audited and forwarded as usual. */
  readonly send: (request: Request, connection: Connection) => Response | Promise<Response>;
  readonly isReady: () => boolean;
  /** Aborts when virtxd begins to stop. */
  readonly stopping: AbortSignal;
  readonly clock: Clock;
}

/** Finds the start rules of what is no VM of this cluster yet. */
export type RuleSource = (
  requests: Pick<BatchRequests, "read">,
) => Promise<(item: BatchItem) => StartRule | undefined>;

interface OpenBatch {
  readonly run: BatchRun;
  readonly ledger: Ledger;
}

/** The batches that this host runs. */
export class Batches {
  readonly ruleSources = new Map<BatchRoute, RuleSource>();
  readonly #o: BatchesOptions;
  readonly #known = new Map<string, OpenBatch>();
  readonly #ended: string[] = [];

  constructor(options: BatchesOptions) {
    this.#o = options;
  }

  /** Fixes the order, which later changes of the VMs then leave alone. */
  async plan(
    batch: Batch,
    sender: Pick<Requester, "principal" | "client" | "acceptsLosses">,
  ): Promise<BatchPlan> {
    const { waitsIfBusy } = currentRequester();
    const requester = { ...requesterOf(sender), waitsIfBusy, acceptsLosses: sender.acceptsLosses };
    const source = batch.ordered ? this.ruleSources.get(batch.route) : undefined;
    const knownRule = await source?.(this.#requests(requester, this.#o.stopping));
    const turns = batch.items.map((item, index) => {
      const custom = batch.ordered ? this.#vm(requester, item.uuid)?.custom : undefined;
      return { index, stage: item.stage ?? 0, rule: knownRule?.(item) ?? startRuleOf(custom ?? []) };
    });
    const isStop = batch.route === STOP_ROUTE;
    const stages = Map.groupBy(turns.toSorted((a, b) => a.stage - b.stage), ({ stage }) => stage);
    const groups = [...stages.values()].flatMap((stage) => {
      const rising = inStartOrder(stage, ({ rule }) => rule);
      return isStop ? rising.toReversed() : rising;
    }).map((group) => group.map(({ index, rule }) => ({ index, delayMs: isStop ? 0 : rule.delayMs })));
    // A disk quota allows one backup at a time, see ExclusiveClaim.
    const hasDiskQuota = sender.principal?.kind === "user" &&
      sender.principal.scope?.limits?.disk !== undefined;
    const isSerial = hasDiskQuota && batch.items.some(({ route = batch.route }) => route === BACKUP_ROUTE);
    return { format: "batch 1", batch: isSerial ? { ...batch, parallel: 1 } : batch, requester, groups };
  }

  /** The VMs of a batch for its operation. Those that the requester cannot see are only counted. */
  targetsOf({ batch: { items, route: shared }, requester }: BatchPlan): OperationTargets {
    const uuids = new Set(items.map(({ uuid }) => uuid));
    const objects = [...uuids].flatMap((uuid) => {
      const name = this.#vm(requester, uuid)?.name;
      return name === undefined ? [] : [{ kind: "vm", name, uuid }];
    });
    const routes = new Set(items.map(({ route = shared }) => route));
    return { objects, objectcount: uuids.size, route: routes.size === 1 ? [...routes][0] : undefined };
  }

  async dryRun(plan: BatchPlan): Promise<BatchResult> {
    const batch = { ...plan.batch, paused: false, retries: 0 };
    const { run } = this.#open(undefined, { ...plan, batch }, this.#o.stopping);
    await run.run();
    predictEffects(run.outcomes.flatMap(({ effects = [] }) => effects));
    return { items: run.outcomes };
  }

  /** The work of a batch's operation. @throws VirtxError cancelled, interrupted */
  async run(id: string, plan: BatchPlan, control: OperationControl): Promise<BatchResult> {
    const open = this.#open(id, plan, control.signal);
    if (plan.batch.resume) await this.#o.operations.appendCheckpoint(id, plan);
    return await this.#finish(id, plan, open, control);
  }

  /** Continues the batches of the previous virtxd. */
  async resumeAll(): Promise<void> {
    const { access, clock, isReady, operations, stopping } = this.#o;
    await operations.settle(async ({ id }, control, checkpoint) => {
      const [plan, ...entries] = (Array.isArray(checkpoint) ? checkpoint : []) as [
        BatchPlan?,
        ...LedgerEntry[],
      ];
      if (plan?.format !== "batch 1") {
        throw new VirtxError("interrupted", msg`virtxd ended during the batch: check which VMs were changed`);
      }
      control.begun();
      let obstacle: string | undefined;
      const open = this.#open(id, plan, control.signal, { entries, obstacle: () => obstacle });
      for (let waitedMs = 0; waitedMs < READY_MS && !stopping.aborted; waitedMs += READY_LOOK_MS) {
        await delay(READY_LOOK_MS);
        if (isReady()) break;
      }
      await access?.refresh().catch(() => obstacle = "virtxd restarted, and cannot read the tokens");
      if (Math.abs(clock() - (entries.at(-1)?.at ?? 0)) > RESUME_MS) {
        obstacle = "virtxd was down for too long";
      }
      // Recorded, or a second restart would find fresh entries and continue.
      if (obstacle) await open.ledger.record({ mode: "stop" });
      return await this.#finish(id, plan, open, control);
    }, ({ op }) => op === "VmBatch");
  }

  /** @throws VirtxError no_such_operation */
  status(id: string, since?: string): BatchStatus {
    const operation = this.#o.operations.get(id);
    if (operation?.op !== "VmBatch") throw unknownOperation(id);
    const { by, state, error, result } = toOperationJson(operation);
    const open = this.#known.get(id);
    if (open === undefined) return { id, by, state, error, cursor: "", items: Object(result).items ?? [] };
    open.run.watchedAt = this.#o.clock();
    const waitsfor = state === "running" ? open.run.waitsFor : undefined;
    return { id, by, state, error, waitsfor, ...open.ledger.changesSince(since) };
  }

  /** Does nothing if the batch has ended. */
  async setMode(id: string, mode: BatchMode): Promise<void> {
    // An operation is answered before its work begins.
    while (this.status(id).state === "running" && !this.#known.has(id)) await delay(10, this.#o.stopping);
    await this.#known.get(id)?.ledger.record({ mode });
  }

  /** Sends requests as a batch does, for as long as the sender's token is valid. */
  inNameOf(sender: Pick<Requester, "principal" | "client">, options?: SenderOptions): SendRequest {
    const requester = requesterOf(sender);
    const send = this.#sender(requester, options);
    return (request) => {
      const objection = lostAccess(requester, this.#o.access, false);
      if (objection) throw new VirtxError("denied", msg`Cannot continue: ${safe(objection)}`);
      return send(request);
    };
  }

  #open(
    id: string | undefined,
    plan: BatchPlan,
    cancelled: AbortSignal,
    resumed?: { readonly entries: readonly LedgerEntry[]; readonly obstacle: () => string | undefined },
  ): OpenBatch {
    const { access, clock, operations, stopping } = this.#o;
    const { batch, requester } = plan;
    const signal = AbortSignal.any([cancelled, stopping]);
    const ledger = new Ledger(batch, resumed?.entries ?? [], clock, async (entry) => {
      if (id !== undefined && batch.resume) await operations.appendCheckpoint(id, entry);
    });
    const run = new BatchRun({
      id,
      plan,
      ledger,
      signal,
      clock,
      requests: this.#requests(requester, signal),
      vmOf: (uuid) => this.#vm(requester, uuid),
      objection: (route) =>
        resumed && !RESUMABLE_ROUTES.some((resumable) => resumable === route)
          ? "virtxd restarted; request it again"
          : resumed?.obstacle() ?? lostAccess(requester, access, resumed !== undefined),
    });
    if (id !== undefined) this.#known.set(id, { run, ledger });
    return { run, ledger };
  }

  async #finish(
    id: string,
    { batch }: BatchPlan,
    { run, ledger }: OpenBatch,
    control: OperationControl,
  ): Promise<BatchResult> {
    const { stopping } = this.#o;
    const begun = (): string =>
      `${run.outcomes.filter(({ state }) => state !== "waiting").length} of ${batch.items.length}`;
    control.follow(() => ({
      total: 0,
      done: 0,
      rate: 0,
      timeleft: 0,
      waitsfor: run.waitsFor ?? `VM ${begun()}`,
    }));
    try {
      using _heartbeat = new Job(() => ledger.record({}), { pauseMs: () => HEARTBEAT_MS }).runIn(
        HEARTBEAT_MS,
      );
      await run.run();
      reportEffects(run.outcomes.flatMap(({ effects = [] }) => effects));
    } catch (error) {
      const rest = msg`${safe(begun())} VMs were processed, and the others are unchanged`;
      if (control.signal.aborted) throw new VirtxError("cancelled", msg`The batch was cancelled: ${rest}`);
      if (!stopping.aborted) throw error;
      // The operation has to stay open for the next virtxd.
      if (batch.resume) await new Promise(() => {});
      throw new VirtxError("interrupted", msg`virtxd stopped during the batch: ${rest}`);
    } finally {
      ledger.mode = "stop";
      if (this.#ended.push(id) > ENDED_MAX) this.#known.delete(this.#ended.shift() ?? "");
    }
    // Every client gets the result of an operation, and each backup has the whole definition of its VM.
    const items = run.outcomes.map((outcome, index) =>
      (batch.items[index]?.route ?? batch.route) === BACKUP_ROUTE
        ? { ...outcome, result: undefined }
        : outcome
    );
    const failed = items.filter(({ error }) => error !== undefined);
    const first = failed.find(({ state }) => state !== "skipped") ?? failed[0];
    if (first) {
      control.warn(
        msg`${failed.length} of ${items.length} failed: ${messageAt(first.error ?? {}, "detail")}`,
      );
    }
    return { items };
  }

  #requests(requester: Requester, signal: AbortSignal): BatchRequests {
    return new BatchRequests(this.#sender(requester), signal);
  }

  #sender(requester: Requester, options?: SenderOptions): SendRequest {
    const { access, send } = this.#o;
    return (request) => {
      // What has begun is followed to its end, even if its user's login has ended since.
      const principal = currentPrincipal(requester, access) ??
        (request.method === "GET" ? withoutLogin(requester) : undefined);
      if (requester.waitsIfBusy) request.headers.append("prefer", WAIT_IF_BUSY);
      if (requester.acceptsLosses) request.headers.append("prefer", ACCEPT_LOSSES);
      return send(request, { ...options, loopback: false, principal, client: () => requester.client });
    };
  }

  #vm(requester: Requester, uuid: string): VmEntry | undefined {
    const { inventory, access } = this.#o;
    const principal = currentPrincipal(requester, access) ?? requester.principal;
    return TeamView.of(principal, inventory)?.hasVm(uuid) === false ? undefined : inventory.vm(uuid);
  }
}
