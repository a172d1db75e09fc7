// SPDX-License-Identifier: GPL-2.0-or-later
import type { MigrationVerdict } from "../../lib/model/vm.ts";
import { VirtxError } from "../../lib/model/error.ts";
import type { DomainStatus, TargetCheck } from "../../lib/wire/migrations.ts";
import type { MigrationPeers } from "../../lib/vm/interfaces/migration_peers.ts";

/** Other hosts during a migration. The test determines their answers, and the requests are recorded. */
export class ScriptedPeers implements MigrationPeers {
  areKnown = true;
  /** The addresses of the hosts that are alive. */
  readonly addresses = new Map<string, string>();
  readonly prototypes = new Set<string>();
  /** The answer of each host to whether it can take a VM. A host without one cannot be reached. */
  readonly verdicts = new Map<
    string,
    Pick<MigrationVerdict, "obstacles" | "load"> & Partial<MigrationVerdict>
  >();
  /** The VM's presence on the target. Undefined if the target does not answer. */
  there: DomainStatus["presence"] | undefined = "absent";
  /** The VM's presence on hosts that are not alive according to Serf. Undefined if they do not answer. */
  beyondSerf: DomainStatus["presence"] | undefined;
  readonly asked: TargetCheck[] = [];
  /** How often hosts were asked for the VM's presence. */
  looks = 0;
  /** The actions that hosts were asked for. */
  readonly done: string[] = [];

  address(host: string): string | undefined {
    return this.addresses.get(host);
  }

  isPrototype(host: string): boolean {
    return this.prototypes.has(host);
  }

  check(host: string, request: TargetCheck): Promise<MigrationVerdict> {
    this.asked.push(request);
    const verdict = this.verdicts.get(host);
    if (verdict === undefined) return Promise.reject(silence(host));
    return Promise.resolve({
      host,
      name: `name of ${host}`,
      fits: verdict.obstacles.length === 0,
      ...verdict,
    });
  }

  look(host: string): Promise<DomainStatus> {
    this.looks++;
    if (this.there === undefined) return Promise.reject(silence(host));
    return Promise.resolve({ presence: this.there, persistent: true, migrating: false });
  }

  lookBeyondSerf(host: string): Promise<DomainStatus> {
    if (this.beyondSerf === undefined) return Promise.reject(silence(host));
    return Promise.resolve({ presence: this.beyondSerf, persistent: true, migrating: false });
  }

  async seeArrival(host: string): Promise<void> {
    await this.look(host);
  }

  resume(): Promise<void> {
    this.done.push("resume");
    this.there = "running";
    return Promise.resolve();
  }

  copies(_host: string, _vm: string, step: string): Promise<void> {
    this.done.push(step);
    return Promise.resolve();
  }

  sendChunk(): Promise<void> {
    this.done.push("chunk");
    return Promise.resolve();
  }

  discard(): Promise<void> {
    this.done.push("discard");
    this.there = "absent";
    return Promise.resolve();
  }
}

function silence(host: string): VirtxError {
  return new VirtxError("unreachable", `host ${host} does not answer`);
}
