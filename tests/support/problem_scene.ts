// SPDX-License-Identifier: GPL-2.0-or-later
/** The problem list and the notifiers of several hosts, on a clock that the test turns. */
import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import { Health } from "../../lib/diagnostics/health.ts";
import { silentLogger as log } from "../../lib/diagnostics/log.ts";
import { withMutes } from "../../lib/features/notifications/model/mutes.ts";
import type { Mute } from "../../lib/features/notifications/schema/mutes.ts";
import type { NotifyTarget } from "../../lib/features/notifications/schema/targets.ts";
import type { Batch } from "../../lib/features/notifications/server/message.ts";
import { Notifier } from "../../lib/features/notifications/server/notifier.ts";
import { VirtxError } from "../../lib/model/error.ts";
import { LocalProblems } from "../../lib/problems/local_problems.ts";
import { ProblemList } from "../../lib/problems/problem_list.ts";

interface Host {
  readonly health: Health;
  readonly own: LocalProblems;
  readonly list: ProblemList;
  readonly notifier: Notifier;
  isDown?: boolean;
  isOld?: boolean;
  isMute?: boolean;
  /** Its notifier skips its steps. */
  isStalled?: boolean;
  isInMaintenance?: boolean;
  /** Set if it is down while its machine runs. */
  daemonDownSince?: number;
}

export class Scene {
  now = 1_000;
  requests = 0;
  readonly hosts: Host[] = [];
  readonly batches: Batch[] = [];
  /** Hosts that cannot reach the receiver. */
  blocked: number[] = [];
  /** What the mail server says of some recipients, although it takes the mail. */
  refusal: string | undefined;
  /** The hosts that have sent a summary or a heartbeat, in order. */
  readonly summaries: number[] = [];
  readonly heartbeats: number[] = [];
  /** Beside the one that the filter describes. */
  otherTargets: Partial<NotifyTarget>[] = [];
  mutes: readonly Mute[] = [];
  readonly files: string[] = [];
  readonly #digests: number[] = [];

  constructor(count: number, readonly filter: Partial<NotifyTarget> = {}) {
    for (let n = 0; n < count; n++) this.start(n);
  }

  at(n: number): Host {
    return this.hosts[n] ?? assert.fail();
  }

  start(n: number): void {
    const clock = () => this.now, health = new Health(clock);
    const common = { self: String(n), clock, timers: { now: clock }, health, log };
    const ask = <T>(uuid: string, read: (host: Host) => T) => {
      const host = this.at(Number(uuid));
      this.requests++;
      if (!host.isOld && !host.isMute) return Promise.resolve(read(host));
      return Promise.reject(new VirtxError(host.isOld ? "not_found" : "timeout", "no answer"));
    };
    const hosts = () =>
      this.hosts.map(({ isDown, isOld, isInMaintenance = false, daemonDownSince }, n) => ({
        uuid: String(n),
        name: `virt${n}`,
        digest: isOld ? undefined : this.#digests[n],
        conditions: [],
        isInMaintenance,
        isMachineUp: daemonDownSince !== undefined,
        down: isDown
          ? { reason: "off", since: daemonDownSince ?? 1, severity: "critical" } as const
          : undefined,
      }));
    const own = new LocalProblems(common);
    const list = new ProblemList({
      ...common,
      hosts,
      local: () => own.read(),
      ask: (uuid) => ask(uuid, ({ own }) => own.read()),
      vmName: String,
      withMutes: (problems) => withMutes(problems, this.mutes, this.now),
    });
    const target = { name: "ops", id: "t", created: 0, url: "https://hook", to: [], only: [], except: [] };
    const notifier = new Notifier({
      ...common,
      targets: () =>
        [this.filter, ...this.otherTargets].map((own) => ({ ...target, severity: "warning", ...own })),
      senders: () => hosts().filter(({ down }) => !down).map(({ uuid }) => uuid).slice(0, 3),
      snapshot: () => list.update(1_000).then(() => list.snapshot()),
      ledgerOf: (uuid, id) => ask(uuid, ({ notifier }) => notifier.ledger(id)),
      send: ({ id }, batch) =>
        this.blocked.includes(n) && id === "t"
          ? Promise.reject(new VirtxError("conflict", "refused"))
          : Promise.resolve(this.batches.push(batch)).then(() => this.refusal),
      sendSummary: () =>
        this.blocked.includes(n)
          ? Promise.reject(new VirtxError("conflict", "refused"))
          : Promise.resolve(this.summaries.push(n)),
      sendHeartbeat: () => Promise.resolve(void this.heartbeats.push(n)),
      stored: this.files[n],
      save: (text) => Promise.resolve(void (this.files[n] = text)),
    });
    this.hosts[n] = { health, own, list, notifier };
  }

  /** Returns the notices that arrive in that time. */
  async pass(seconds: number): Promise<string[]> {
    const before = this.batches.length;
    for (let s = 0; s < seconds; s += 2) {
      this.now += 2_000;
      for (const [n, { own }] of this.hosts.entries()) this.#digests[n] = own.read().digest;
      await Promise.all(
        this.hosts.map(({ isDown, isStalled, notifier }) => isDown || isStalled || notifier.step()),
      );
      await setImmediate();
    }
    return this.batches.slice(before).flatMap(({ notices }) =>
      notices.map(({ type, problem }) => `${type} ${problem.code}`)
    );
  }

  async listed(n: number): Promise<string[]> {
    await this.at(n).list.update(1_000);
    return this.at(n).list.snapshot().problems.map(({ code, hosts }) =>
      `${code} ${hosts.map(({ uuid }) => uuid)}`
    );
  }
}
