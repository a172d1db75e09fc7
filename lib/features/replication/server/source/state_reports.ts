// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../../../../diagnostics/defect.ts";
import { Runstate } from "../../../../model/enums.ts";
import { inBackground } from "../../../../std/background.ts";
import { isSameData } from "../../../../std/json.ts";
import { KeyedMutex } from "../../../../std/mutex.ts";
import { Job } from "../../../../std/regularly.ts";
import { hasGuest, stateToReport } from "../../model/source_state.ts";
import type { Replication } from "../../schema/objects.ts";
import { REPORTS_MAX, type StateReport, StatesAnswer } from "../../schema/protocol.ts";
import type { Site } from "../common/site.ts";
import type { Twins } from "../common/twins.ts";
import { QUESTION_MS, type Remotes } from "../remotes/remotes.ts";

const GATHER_MS = 200;
/** Unchanged states are repeated, since a twin may have appeared, or a replica may have been replaced. */
const REPEAT_MS = 30_000;

/** Tells remotes whether the VMs that this host looks after run, are stopped, or were deleted. */
export class StateReports implements Disposable {
  readonly #site: Site;
  readonly #remotes: Remotes;
  readonly #twins: Twins;
  readonly #held = new DisposableStack();
  /** By remote, so that reports arrive in order. */
  readonly #turns = new KeyedMutex();
  /** When each remote is due for all states, on the monotonic clock. */
  readonly #repeatAt = new Map<string, number>();
  /** By VM, as the next one. */
  readonly #told = new Map<string, StateReport>();
  #sources = new Map<string, Replication>();

  constructor(site: Site, remotes: Remotes, twins: Twins) {
    this.#site = site;
    this.#remotes = remotes;
    this.#twins = twins;
    const job = this.#held.use(new Job(() => this.#sendDue(), {}));
    this.#held.use(site.inventory.watch({ vm: (uuid) => this.#sources.has(uuid) && job.runIn(GATHER_MS) }));
  }

  [Symbol.dispose](): void {
    this.#held.dispose();
  }

  /** Sends what is due for these VMs, and their changes from now on. */
  follow(sources: readonly Replication[]): void {
    this.#sources = new Map(sources.map((record) => [record.vm, record]));
    for (const vm of this.#told.keys()) if (!this.#sources.has(vm)) this.#told.delete(vm);
    this.#sendDue();
  }

  /** Sends the state of one VM now. After a failure, it is sent with the next ones. */
  async tell(record: Replication): Promise<void> {
    this.#sources.set(record.vm, record);
    await this.#inTurn(record.remote, async () => {
      this.#told.delete(record.vm);
      await this.#send(record.remote, [record], false);
    });
  }

  #sendDue(): void {
    for (const [remote, records] of Map.groupBy(this.#sources.values(), ({ remote }) => remote)) {
      const repeats = performance.now() >= (this.#repeatAt.get(remote) ?? 0);
      if (this.#turns.isLocked(remote)) continue;
      if (repeats) this.#repeatAt.set(remote, performance.now() + REPEAT_MS);
      inBackground(this.#inTurn(remote, () => this.#send(remote, records, repeats)));
    }
  }

  async #inTurn(remote: string, task: () => Promise<void>): Promise<void> {
    const { work, log } = this.#site;
    if (work.isClosing) return;
    await this.#turns.run(remote, task)
      .catch((error) => logFailure(log, "debug", "cannot report the states of VMs", error, { remote }));
  }

  async #send(remote: string, records: readonly Replication[], repeats: boolean): Promise<void> {
    const due: StateReport[] = [];
    const isRepeated = (report: StateReport): boolean => isSameData(report, this.#told.get(report.vm));
    for (const record of records) {
      const report = await this.#reportOf(record);
      if (report && (repeats || !isRepeated(report) || this.#twins.isReported(record.vm))) due.push(report);
    }
    if (due.length === 0) return;
    const link = await this.#remotes.link(remote);
    const options = { timeoutMs: QUESTION_MS, signal: this.#site.work.closing };
    while (due.length > 0) {
      const batch = due.splice(0, REPORTS_MAX);
      const items = batch.map((report) => ({ ...report, isRepeated: isRepeated(report) }));
      // If the answer is lost, the remote may have either state.
      for (const { vm } of batch) this.#told.delete(vm);
      const { twins } = await link.call("/states", { items }, StatesAnswer, options);
      for (const report of batch) {
        this.#told.set(report.vm, report);
        this.#twins.report(report.vm, link.target.name, twins.includes(report.vm));
      }
    }
  }

  /** Undefined if this host cannot tell. */
  async #reportOf({ vm, generation }: Replication): Promise<StateReport | undefined> {
    const { inventory, cluster, registry, ends, hostUuid } = this.#site;
    const entry = inventory.vm(vm);
    if (entry === undefined) {
      const isDeleted = this.#told.get(vm)?.state === "deleted" ||
        !cluster.unsure && (await registry.everywhere(vm)).length === 0;
      return isDeleted ? { vm, generation, state: "deleted", hasGuest: false } : undefined;
    }
    const { host, runstate } = entry;
    // A VM that is off migrates, too.
    if (host !== hostUuid || runstate === Runstate.none || runstate === Runstate.migrating) return undefined;
    return { vm, generation, state: stateToReport(runstate, ends.of(vm)), hasGuest: hasGuest(runstate) };
  }
}
