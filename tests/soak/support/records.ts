// SPDX-License-Identifier: GPL-2.0-or-later
/** Checks that the sites record and notify no failure, except for what a fault has caused. */
import type { TrackedOperation } from "../../../lib/model/api.gen.ts";
import type { Journal } from "./journal.ts";
import type { Observation } from "./observation.ts";
import type { Scene } from "./scene.ts";

/** The errors of work that has met other work. */
const COLLISIONS: readonly string[] = ["vm_busy", "cancelled"];
/** A notification may follow the end of its problem by this much. */
const DELIVERY_MS = 60_000;
/** The lines of a daemon's log about work that has failed. */
const LOGGED_FAILURE =
  /^\{"time":"(.*?)","level":"(?:warn|error)",(.*(?:has failed|cannot replicate).*)\}$/gm;

export class Records {
  readonly #endedOperations = new Set<string>();
  /** How much of each daemon's output has been read. */
  readonly #logOffsets = new WeakMap<object, number>();
  #noticesRead = 0;
  readonly #began = Date.now();

  constructor(private readonly scene: Scene, private readonly journal: Journal) {}

  check({ operations, replicas, time }: Observation): void {
    for (const operation of operations) this.#checkOperation(operation);
    for (const { name, error } of replicas) {
      if (error === "" || this.journal.hadOutage(time - DELIVERY_MS, time)) continue;
      this.journal.violation(`the replica of ${name} has an error without a fault: ${error}`);
    }
    this.#checkLogs();
    this.checkNotices();
  }

  checkNotices(): void {
    const { journal } = this;
    const notices = this.scene.inbox.notices();
    for (const { channel, site, type, code, text, arrived } of notices.slice(this.#noticesRead)) {
      journal.count(`notification by ${channel}`);
      if (channel === "webhook") journal.note(`site ${site} notifies the ${type} of ${code}: ${text}`);
      const excuses = journal.excusesBetween(arrived - DELIVERY_MS, arrived);
      if (type === "end" || excuses.some(({ codes }) => codes.includes(code))) continue;
      journal.violation(
        `site ${site} has sent ${code} by ${channel} without a fault that explains it: ${text}`,
      );
    }
    this.#noticesRead = notices.length;
  }

  #checkOperation({ id, op, vm, state, started, ended, error }: TrackedOperation): void {
    if (state === "running" || started < this.#began || this.#endedOperations.has(id)) return;
    this.#endedOperations.add(id);
    this.journal.count(state === "completed" ? op : `${op} ${state}`);
    if (state !== "failed") return;
    const what = `${op} of ${this.scene.nameOf(vm)}`;
    if (COLLISIONS.includes(error?.code ?? "")) {
      this.journal.violation(`a collision is recorded as a failure of ${what}: ${error?.detail}`);
    } else if (!this.journal.hadOutage(started, ended)) {
      this.journal.violation(`${what} has failed without a fault: ${error?.detail}`);
    }
  }

  #checkLogs(): void {
    const { hosts } = this.scene.sites;
    for (const n of hosts.served) {
      const { process } = hosts.daemon(n);
      const end = process.output.lastIndexOf("\n") + 1;
      const lines = process.output.slice(this.#logOffsets.get(process) ?? 0, end);
      this.#logOffsets.set(process, end);
      for (const [, stamp = "", message] of lines.matchAll(LOGGED_FAILURE)) {
        const time = Date.parse(stamp);
        if (time < this.#began || this.journal.hadOutage(time)) continue;
        this.journal.violation(`virt${n} has logged a failure without a fault: ${message}`);
      }
    }
  }
}
