// SPDX-License-Identifier: GPL-2.0-or-later
import { factsAfter, hasGuest, sourceFacts } from "../../model/source_state.ts";
import type { Remote, Replication } from "../../schema/objects.ts";
import type { StateReport } from "../../schema/protocol.ts";
import type { Site } from "../common/site.ts";
import type { Twins } from "../common/twins.ts";

/** Records what remotes report of their VMs. */
export class SourceStates {
  readonly #site: Site;
  readonly #twins: Twins;
  /** A few seconds old. They spare the storage the reports that only repeat a state. */
  #records: ReadonlyMap<string, Replication> = new Map();

  constructor(site: Site, twins: Twins) {
    this.#site = site;
    this.#twins = twins;
  }

  follow(records: readonly Replication[]): void {
    this.#records = new Map(records.map((record) => [record.vm, record]));
  }

  /** @returns the VMs that have a guest in both clusters */
  async take(remote: Remote, reports: readonly StateReport[]): Promise<readonly string[]> {
    const { replications, inventory } = this.#site;
    const twins: string[] = [];
    for (const report of reports) {
      const { vm, generation, state, isRepeated } = report;
      const isNews = (record: Replication | undefined): record is Replication =>
        record?.remote === remote.id && record.role === "replica" && record.generation === generation &&
        sourceFacts(record)?.state !== state;
      if (!isRepeated || isNews(this.#records.get(vm))) {
        await replications.change(
          vm,
          (now) => isNews(now) ? { ...now, source: factsAfter(now, state) } : now,
        );
      }
      // During a switchover, gossip may not have told this host yet that the guest has stopped.
      const isTwin = report.hasGuest && hasGuest(inventory.vm(vm)?.runstate) &&
        (await replications.of(vm))?.role !== "yielded";
      this.#twins.report(vm, remote.name, isTwin);
      if (isTwin) twins.push(vm);
    }
    return twins;
  }
}
