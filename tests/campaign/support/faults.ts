// SPDX-License-Identifier: GPL-2.0-or-later
import { partition } from "../../../scripts/lab/faults/packets.ts";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { ageRecords } from "../../lab/support/age_records.ts";
import { LabCluster } from "../../lab/support/lab_cluster.ts";
import type { LabDaemonOptions } from "../../lab/support/lab_daemon.ts";
import type { TestLab } from "../../lab/support/test_lab.ts";
import type { CheckedHost } from "./checker.ts";
import type { Ledger } from "./ledger.ts";

export const FAULTS = ["kill", "halt", "freeze", "partition", "power", "unmount"] as const;
export type Fault = (typeof FAULTS)[number];

/** The fault points at which a daemon halts, to be killed there. */
const POINTS = [
  ...["journal.written", "journal.renamed", "journal.written:2", "journal.renamed:2", "journal.removed"],
  ...["disks.written", "disks.linked", "disks.decided", "disks.replaced", "vms.linked", "vms.decided"],
  ...["storage.reserved", "storage.created", "storage.linked", "storage.committed"],
  ...["registry.written", "registry.renamed", "registry.linked", "registry.removed"],
  ...["create.prepared", "create.taken", "create.defined", "create.registered", "create.committed"],
  ...["update.prepared", "update.taken", "update.defined", "update.registered", "update.committed"],
  ...["update.kept", "update.deleted", "delete.committed", "delete.undefined", "delete.unregistered"],
  ...["delete.kept", "delete.deleted", "trash.recorded", "trash.renamed", "trash.moved", "trash.claimed"],
  ...["trash.linked", "trash.emptied", "migrate.recorded", "migrate.begun", "migrate.ended"],
  ...["migrate.handed", "migrate.settled"],
];
/** The time limit for a host to come back. */
const READY_MS = 90_000;

/** A second mount point on each host, from which the shared storage can be mounted at /vms again. */
const ELSEWHERE = "/mnt/storage";

/** The hosts of a campaign. Causes faults on them, and repairs them. */
export class Hosts implements AsyncDisposable {
  readonly #logs = new Map<number, string>();
  /** Hosts whose daemon is down on purpose. */
  readonly #down = new Set<number>();

  private constructor(
    readonly cluster: LabCluster,
    readonly ledger: Ledger,
    readonly optionsOf: (n: number) => LabDaemonOptions,
  ) {
    this.checked = cluster.numbers.map((n) => ({
      host: cluster.host(n),
      api: { fetch: async (path, options) => await cluster.daemon(n).fetch(path, options) },
      said: () => this.said(n),
    }));
  }

  /** @param earlier the executable of an earlier version, for the last host */
  static async start(
    lab: TestLab,
    ledger: Ledger,
    options: LabDaemonOptions,
    earlier?: string,
  ): Promise<Hosts> {
    for (const host of lab.lab.hosts) await prepareStorage(host);
    await using starting = new AsyncDisposableStack();
    const cluster = starting.use(await LabCluster.start(lab, options));
    const last = lab.lab.hosts.length;
    const optionsOf = (n: number) =>
      earlier === undefined || n !== last ? options : { ...options, executable: earlier };
    if (earlier !== undefined) {
      await cluster.startDaemon(last, optionsOf(last));
      await cluster.complete();
    }
    starting.move();
    return new Hosts(cluster, ledger, optionsOf);
  }

  get numbers(): readonly number[] {
    return this.cluster.numbers;
  }

  /** The hosts as the checker needs them. */
  readonly checked: readonly CheckedHost[];

  /** The logs of all daemons of a host. */
  said(n: number): string {
    const daemon = this.#down.has(n) ? undefined : this.cluster.daemon(n);
    return (this.#logs.get(n) ?? "") + (daemon?.process.output ?? "");
  }

  /** Daemons that have ended although nobody killed or stopped them. */
  deserters(): string[] {
    return this.numbers.filter((n) => !this.#down.has(n) && this.cluster.daemon(n).process.pid === undefined)
      .map((n) => `virtxd on ${this.cluster.host(n).name} has ended by itself`);
  }

  /** Causes a fault on a host, waits, and repairs the host. */
  async make(fault: Fault, n: number, random: () => number): Promise<void> {
    const ms = 1_000 + random() * 6_000;
    switch (fault) {
      case "kill":
        return await this.#logged(fault, n, () => this.outage(n, () => pause(ms / 2)));
      case "halt": {
        const point = POINTS[Math.floor(random() * POINTS.length)] ?? "";
        return await this.#logged(`halt at ${point}`, n, async () => {
          await this.restart(n, { env: { VIRTX_TEST_STOP_AT: point } });
          await this.halted(n, 8_000 + ms);
          await this.outage(n, () => pause(ms / 2));
        });
      }
      case "freeze":
        return await this.#logged(fault, n, async () => {
          using _frozen = this.cluster.freezeDaemon(n);
          await pause(ms * 2);
        });
      case "partition":
        return await this.#logged(fault, n, async () => {
          const others = this.numbers.filter((other) => other !== n).map((other) => this.cluster.host(other));
          await using _cut = await partition([this.cluster.host(n)], others);
          await pause(ms * 2);
        });
      case "power":
        return await this.#logged("power cut", n, async () => {
          this.#keepLog(n);
          await this.cluster.host(n).crash();
          await pause(ms);
          await this.cluster.lab.lab.boot(this.cluster.host(n));
          await prepareStorage(this.cluster.host(n));
          await this.restart(n);
        });
      case "unmount":
        return await this.#logged(fault, n, () => this.unmounted(n, () => pause(ms)));
    }
  }

  /** Kills a daemon, and starts it again after the task. */
  async outage(n: number, task: () => Promise<void>): Promise<void> {
    this.#keepLog(n);
    await this.cluster.killDaemon(n);
    try {
      await task();
    } finally {
      await this.restart(n);
    }
  }

  /** Runs a task while a host's storage is not mounted. */
  async unmounted(n: number, task: () => Promise<void>): Promise<void> {
    const host = this.cluster.host(n);
    await host.exec(["umount", "--lazy", "/vms"]);
    try {
      await task();
    } finally {
      await host.exec(["mount", "--bind", ELSEWHERE, "/vms"]);
    }
  }

  /** Starts a daemon again, which is killed if it runs. */
  async restart(n: number, options: LabDaemonOptions = {}): Promise<void> {
    if (!this.#down.has(n)) this.#keepLog(n);
    await this.cluster.startDaemon(n, { ...this.optionsOf(n), ...options });
    this.#down.delete(n);
  }

  /** Waits until a daemon has halted at its fault point. Returns whether it did. */
  async halted(n: number, ms: number): Promise<boolean> {
    const end = Date.now() + ms;
    const { process } = this.cluster.daemon(n);
    while (Date.now() < end) {
      if (process.output.includes("halted at a fault point")) return true;
      await pause(50);
    }
    return false;
  }

  /** Starts the services on a host that have died, except virtxd, as systemd would. */
  async reviveServices(): Promise<void> {
    for (const host of this.checked.map(({ host }) => host)) {
      const { libvirtd, serf } = await host.status();
      if (libvirtd && serf) continue;
      await this.#logged(
        `${libvirtd ? "Serf" : "libvirtd"} has died`,
        host,
        () => this.cluster.lab.lab.boot(host),
      );
    }
  }

  /** Lets a halted daemon continue. */
  goOn(n: number): void {
    this.cluster.daemon(n).process.kill("SIGCONT");
  }

  /** Waits until all hosts know each other. */
  async complete(): Promise<void> {
    await this.cluster.complete(READY_MS);
  }

  /**
   * Makes the records of owners so old that they need to be confirmed. Only allowed while nothing else is
   * done.
   */
  async age(): Promise<void> {
    await ageRecords(this.cluster.host(1), ELSEWHERE);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.cluster[Symbol.asyncDispose]();
  }

  async #logged(what: string, at: number | LabHost, task: () => Promise<void>): Promise<void> {
    const { name } = typeof at === "number" ? this.cluster.host(at) : at;
    const act = this.ledger.begin(`${name}: ${what}`, undefined);
    await task();
    this.ledger.end(act, "accepted", "healed");
  }

  #keepLog(n: number): void {
    this.#logs.set(n, this.said(n));
    this.#down.add(n);
  }
}

/**
 * Mounts the storage at a second place as well, and creates an empty storage directory below its mount point.
 */
async function prepareStorage(host: LabHost): Promise<void> {
  await Deno.mkdir(`${host.disk}/vms/ds`, { recursive: true });
  await host.exec(["mkdir", "-p", ELSEWHERE]);
  await host.exec(["mount", "--bind", "/vms", ELSEWHERE]);
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
