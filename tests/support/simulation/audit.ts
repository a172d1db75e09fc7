// SPDX-License-Identifier: GPL-2.0-or-later
/** Judges the schedulers by what the engines were asked to do, and by the problems that hosts report. */
import type { VirtualTime } from "../virtual_time.ts";
import { type Host, INJECTED } from "./host.ts";
import { DAY, type Duty, type DutyKind, HOUR, jobNameOf, MINUTE, type Vm } from "./site.ts";

/** A host's schedulers. */
export interface Schedulers {
  /** Runs the periodic job that looks after this kind of work. */
  pass(kind: DutyKind): void;
  /** Brings its problems up to date. */
  report(): void;
  rebalance(vm: Vm, migrate: (vm: Vm) => Promise<void>): Promise<void>;
}

export interface Daemon {
  readonly host: Host;
  readonly schedulers: Schedulers;
  /** Has a pass run at the next multiple of `beatMs`. */
  wake(kind: DutyKind, beatMs?: number): void;
}

export type Violation =
  | "a collision counts as a failure"
  | "work starves"
  | "a busy VM holds up its job"
  | "work is late without a problem"
  | "a full pool stays full"
  | "a rebalancing interrupts a backup";

/** How often work that is due is checked, and its scheduler run. */
const WATCH_MS = 20 * MINUTE;
/** Work must be done by then, unless a fault hits it. The slowest backup of the site takes 15 hours. */
const STARVED_MS = 3 * DAY;

const PROBLEMS: Readonly<Record<DutyKind, readonly string[]>> = {
  backup: ["backup_late", "backup_failed"],
  upload: ["backup_late", "backup_upload_failed"],
  fold: ["backup_late", "backup_failed"],
  verification: ["backup_late", "backup_failed"],
  drill: ["backup_late", "backup_failed"],
  snapshot: ["snapshot_late", "snapshot_failed"],
  cycle: ["replica_late"],
};

/** When the manual says that work is a problem at the latest. */
function lateAfterMs({ kind, next }: Duty): number {
  return kind === "backup" || kind === "snapshot" ? 6 * HOUR : kind === "cycle" ? 3 * next(0) : DAY;
}

export class Audit {
  /** The first example of each. */
  readonly violations = new Map<Violation, string>();
  readonly counts: Record<string, number> = {};
  /** When a duty's job was last found idle, and when a host's problems were last brought up to date. */
  readonly #idleAt = new Map<Duty, number>();
  readonly #reportedAt = new WeakMap<Host, number>();

  /** @param daemonOf undefined while the VM's host is down */
  constructor(
    private readonly time: VirtualTime,
    private readonly clock: () => number,
    private readonly daemonOf: (vm: Vm) => Daemon | undefined,
  ) {}

  count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }

  violate(violation: Violation, example: string): void {
    if (this.violations.has(violation)) return;
    this.violations.set(violation, `${new Date(this.clock()).toISOString()}: ${example}`);
  }

  /** For each warning in a log, and each problem that says that something has failed. */
  failure(text: string): void {
    if (text.includes(INJECTED)) this.count("reported failure");
    else this.violate("a collision counts as a failure", text);
  }

  /** Makes work due that follows other work. */
  owe(duty: Duty | undefined): void {
    if (duty && duty.due === undefined) this.expect(duty, this.clock());
  }

  /** @param began the time from which its next run counts */
  done(duty: Duty | undefined, began: number = this.clock()): void {
    if (duty === undefined) return;
    if ((duty.due ?? Infinity) <= this.clock()) this.count(duty.kind);
    duty.overtaken = 0;
    duty.isExcused = false;
    this.expect(duty, duty.next(began));
  }

  expect(duty: Duty, due: number): void {
    duty.watch?.[Symbol.dispose]();
    duty.due = due < Infinity ? due : undefined;
    if (duty.due !== undefined) this.#watchIn(due - this.clock(), duty);
  }

  /** Each of a VM's backups may have waited for longer than a cycle or a snapshot, but only once. */
  backupBegins(vm: Vm): void {
    const overtakenMax = vm.duties.filter(({ kind }) => kind === "backup").length;
    for (const duty of vm.duties) {
      this.#idleAt.delete(duty);
      const isShort = duty.kind === "cycle" || duty.kind === "snapshot";
      if (!isShort || duty.isExcused || Math.max(duty.due ?? Infinity, vm.arrived) + MINUTE > this.clock()) {
        continue;
      }
      if (++duty.overtaken > overtakenMax) {
        this.violate("work starves", `${nameOf(duty)} is overtaken again`);
      }
    }
  }

  #watchIn(ms: number, duty: Duty): void {
    duty.watch = this.time.after(ms, () => {
      this.#watchIn(WATCH_MS, duty);
      const daemon = this.daemonOf(duty.vm);
      if (daemon === undefined) return;
      // What follows other work is in no hurry, and most passes would be for it otherwise.
      daemon.wake(duty.kind, duty.kind === "upload" || duty.kind === "fold" ? WATCH_MS : undefined);
      this.#judge(duty, daemon);
    }, "quiet");
  }

  #judge(duty: Duty, { host, schedulers }: Daemon): void {
    const { vm, kind, due = Infinity, rule } = duty;
    const overdueMs = this.clock() - Math.max(due, vm.arrived);
    if (overdueMs < 2 * WATCH_MS) return;
    if (Math.min(overdueMs, this.clock() - (duty.interrupted ?? 0)) > STARVED_MS && !duty.isExcused) {
      this.violate("work starves", `${nameOf(duty)} is not done`);
    }
    if (kind === "backup" && rule && "keep" in rule && typeof rule.keep === "number") {
      if (overdueMs > DAY && rule.keep < vm.capacity && vm.backups.length >= vm.capacity) {
        this.violate("a full pool stays full", nameOf(duty));
      }
    }
    if (kind === "backup" && !duty.isExcused && jobNameOf(duty) !== "weekly") this.#judgeIdleness(duty, host);
    if (overdueMs < lateAfterMs(duty) + 3 * WATCH_MS) return;
    this.count("late");
    // A host that has too many problems of a code names some VMs, and then says that there are more.
    const isReported = (): boolean =>
      host.health.conditions.some(({ code, subject = `vm:${vm.uuid}` }) =>
        PROBLEMS[kind].includes(code) && subject === `vm:${vm.uuid}`
      );
    if (this.#reportedAt.get(host) !== this.clock()) schedulers.report();
    this.#reportedAt.set(host, this.clock());
    if (!isReported()) this.violate("work is late without a problem", nameOf(duty));
  }

  /** A backup is held up if its job makes none on this host, at two checks in a row, and its VM is free. */
  #judgeIdleness(duty: Duty, host: Host): void {
    const { running, waiting } = host.queue.list(duty.vm.uuid);
    const isFolding = duty.vm.duties.some(({ kind, due }) => kind === "fold" && due !== undefined);
    const isIdle = !host.running.get(jobNameOf(duty)) && running.length + waiting.length === 0 && !isFolding;
    if (isIdle && this.#idleAt.get(duty) === this.clock() - WATCH_MS) {
      this.violate("a busy VM holds up its job", nameOf(duty));
    }
    if (isIdle) this.#idleAt.set(duty, this.clock());
  }
}

function nameOf(duty: Duty): string {
  const due = new Date(duty.due ?? 0).toISOString();
  return `the ${duty.kind} ${jobNameOf(duty) ?? ""} of VM ${Number(duty.vm.uuid.slice(-12))}, due ${due},`;
}
