// SPDX-License-Identifier: GPL-2.0-or-later
import type { LabHost } from "../../../scripts/lab/host.ts";
import { until } from "../../../scripts/lab/until.ts";
import { settled } from "./invariants.ts";
import { LabDaemon, type LabDaemonOptions } from "./lab_daemon.ts";
import type { TestLab } from "./test_lab.ts";

/** HostState "active" of protocol.md §1. */
const ACTIVE = 1;
/** The time limit for all hosts to agree, even on a busy machine. */
const SETTLE_MS = 60_000;

/** An item of GET /hosts or GET /vms, with the fields that tests use. */
export interface Listed {
  readonly uuid: string;
  readonly fields: {
    readonly name: string;
    readonly cstate?: number;
    readonly host?: string;
    readonly runstate?: number;
    readonly memory?: number;
    readonly version?: string;
    readonly conditions?: readonly { readonly part: string }[];
  };
}

/** A daemon on every host of a lab, which together are a cluster. Hosts are counted from 1. */
export class LabCluster implements AsyncDisposable {
  readonly #daemons = new Map<number, LabDaemon>();
  readonly #frozen = new Set<LabDaemon>();

  private constructor(readonly lab: TestLab) {}

  /** For a secure lab, whose hosts have started their daemons themselves. */
  static running(lab: TestLab): LabCluster {
    return new LabCluster(lab);
  }

  /**
   * Starts the daemons of all hosts, or of those only; returns once each of them lists all hosts as active.
   */
  static async start(
    lab: TestLab,
    { on, ...options }: LabDaemonOptions & { readonly on?: readonly number[] } = {},
  ): Promise<LabCluster> {
    await using starting = new AsyncDisposableStack();
    const cluster = starting.use(new LabCluster(lab));
    await Promise.all((on ?? cluster.numbers).map((n) => cluster.startDaemon(n, options)));
    await cluster.complete();
    starting.move();
    return cluster;
  }

  get numbers(): readonly number[] {
    return this.lab.lab.hosts.map((_, at) => at + 1);
  }

  /** The hosts whose daemons were started. */
  get served(): readonly number[] {
    return [...this.#daemons.keys()].sort();
  }

  host(n: number): LabHost {
    return this.lab.host(n);
  }

  /** The UUID of a host. */
  uuid(n: number): string {
    return this.host(n).record.uuid;
  }

  daemon(n: number): LabDaemon {
    const daemon = this.#daemons.get(n);
    if (!daemon) throw new Error(`virtxd was not started on host ${n}`);
    return daemon;
  }

  /**
   * Starts the daemon of a host, instead of one that runs. Waits until it is ready. After a restart it also
   * waits until the other daemons have noticed that: before, they may refuse to forward requests to it.
   */
  async startDaemon(n: number, options: LabDaemonOptions = {}): Promise<LabDaemon> {
    const old = this.#daemons.get(n);
    this.#daemons.delete(n);
    await old?.[Symbol.asyncDispose]();
    const daemon = await LabDaemon.start(this.host(n), options);
    this.#daemons.set(n, daemon);
    if (old && !daemon.process.output.includes("halted at a fault point")) await this.#reliedOn(n, SETTLE_MS);
    return daemon;
  }

  /** Kills the daemon of a host (SIGKILL). */
  async killDaemon(n: number): Promise<void> {
    const { process } = this.daemon(n);
    process.kill("SIGKILL");
    await process.status;
  }

  /** Stops the daemon of a host (SIGSTOP) until disposed. */
  freezeDaemon(n: number): Disposable {
    const daemon = this.daemon(n);
    daemon.process.kill("SIGSTOP");
    this.#frozen.add(daemon);
    return {
      [Symbol.dispose]: () => {
        daemon.process.kill("SIGCONT");
        this.#frozen.delete(daemon);
      },
    };
  }

  /** Boots a host that is down, or what is missing on it, with its daemon. */
  async boot(n: number, options: LabDaemonOptions = {}): Promise<void> {
    await this.lab.lab.boot(this.host(n));
    await this.startDaemon(n, options);
  }

  async hosts(n: number): Promise<readonly Listed[]> {
    return (await this.daemon(n).json<{ items: Listed[] }>("GET", "/hosts")).items;
  }

  async vms(n: number): Promise<readonly Listed[]> {
    return (await this.daemon(n).json<{ items: Listed[] }>("GET", "/vms")).items;
  }

  /** A VM in the list of a host. Undefined if it is not there. */
  async vm(n: number, uuid: string): Promise<Listed["fields"] | undefined> {
    return (await this.vms(n)).find((vm) => vm.uuid === uuid)?.fields;
  }

  /** The state in which a host lists another one. */
  async cstate(n: number, other: number): Promise<number | undefined> {
    return (await this.hosts(n)).find(({ uuid }) => uuid === this.uuid(other))?.fields.cstate;
  }

  /**
   * Waits until every daemon lists all hosts as active, and knows that the other daemons answer. Returns how
   * long that took, in milliseconds.
   */
  async complete(timeoutMs = 60_000): Promise<number> {
    const began = performance.now();
    for (const n of this.served) {
      await until(
        `host ${n} to list all hosts as active`,
        async () => {
          const listed = await this.hosts(n);
          const active = listed.filter(({ fields }) => fields.cstate === ACTIVE).map(({ uuid }) => uuid);
          return this.numbers.every((other) => active.includes(this.uuid(other))) || undefined;
        },
        timeoutMs,
        100,
      );
    }
    for (const n of this.served) await this.#reliedOn(n, timeoutMs);
    await this.#versionsAgreed(timeoutMs);
    return performance.now() - began;
  }

  /**
   * Waits until all daemons that run list the same VMs, with the same names, hosts and states. A host shows
   * at once what it has answered, but the others hear of it later. So a test calls this before it asks
   * another host about a change, or expects a VM's name in its messages. It costs less than {@link settled}.
   */
  async agreed(): Promise<void> {
    await until("all hosts to list the same VMs", async () => {
      const lists = await Promise.all(this.served.filter((n) => this.#runs(n)).map((n) => this.vms(n)));
      const texts = lists.map((vms) =>
        vms.map(({ uuid, fields }) => [uuid, fields.name, fields.host, fields.runstate].join()).sort().join()
      );
      return new Set(texts).size <= 1 || undefined;
    }, SETTLE_MS);
  }

  /** Waits until all invariants hold, see {@link settled}. Returns how long that took, in milliseconds. */
  async settled(settleMs = SETTLE_MS): Promise<number> {
    const observed = this.numbers.map((n) => {
      const daemon = this.#daemons.get(n);
      return { host: this.host(n), api: daemon?.process.pid === undefined ? undefined : daemon };
    });
    return await settled(observed, settleMs);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#daemons.values()].map((daemon) => daemon[Symbol.asyncDispose]()));
  }

  /** Whether the daemon of a host is neither killed nor frozen. */
  #runs(n: number): boolean {
    const daemon = this.#daemons.get(n);
    return daemon?.process.pid !== undefined && !this.#frozen.has(daemon);
  }

  /** A daemon that restarts quickly stays active for the others, who hear of its new version by gossip. */
  async #versionsAgreed(timeoutMs: number): Promise<void> {
    await until("all hosts to know each other's versions", async () => {
      const views = await Promise.all(this.served.map(async (n) => {
        const versions = new Map((await this.hosts(n)).map(({ uuid, fields }) => [uuid, fields.version]));
        return { uuid: this.uuid(n), own: versions.get(this.uuid(n)), versions };
      }));
      const isAgreed = views.every(({ versions }) =>
        views.every(({ uuid, own }) => versions.get(uuid) === own)
      );
      return isAgreed || undefined;
    }, timeoutMs);
  }

  /** Waits until no other daemon says that the one of host n does not answer, or that its VMs are unknown. */
  async #reliedOn(n: number, timeoutMs: number): Promise<void> {
    for (const by of this.served.filter((by) => by !== n)) {
      await until(`host ${by} to rely on virtxd of host ${n}`, async () => {
        if (!this.#runs(by) || !this.#runs(n)) return true;
        const answer = await this.daemon(by).api.request("GET", "/hosts").catch(() => undefined);
        if (answer === undefined) return undefined; // the test may just be killing it
        const listed = (answer.body as { items: Listed[] }).items.find(({ uuid }) => uuid === this.uuid(n));
        const isAway = listed?.fields.conditions?.some(({ part }) => part === "virtxd");
        const isUntold = answer.headers.get("x-virtx-incomplete")?.includes(`"${this.host(n).name}"`);
        return (!isAway && !isUntold) || undefined;
      }, timeoutMs);
    }
  }
}
