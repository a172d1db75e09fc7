// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { KeyedMutex } from "../../std/mutex.ts";
import { reportWait } from "../../std/notices.ts";
import type { Connection } from "../bindings/connection.ts";
import { Connections } from "./connections.ts";
import { type Domain, recentDomain, withDomain } from "../bindings/domain.ts";
import type { CallKind, DomainCalls } from "./domain_calls.ts";
import { RETRY_AFTER_S } from "../bindings/error.ts";
import { Budget, Lane, type TaskOptions } from "./lane.ts";
import type { Link } from "./link.ts";
import { printsUnderJob, printUnlessOccupied } from "./printing.ts";
import { standsStill } from "./standstill.ts";
import { isPrivateTestHost, pidFile } from "./uri.ts";

/**
 * How many calls of each kind can run at a time, and how many can be open if libvirt does not answer some of
 * them. In the worst case, all of them take 30 of Deno's 32 blocking threads, including those of the event
 * loop, the link and the consoles. A domain can block at most one look and one change.
 */
const LANES = {
  /** Calls about the host or all domains. */
  queries: { size: 3 },
  /** Calls on one domain that do not need its QEMU. */
  looks: { size: 2, most: 4 },
  samples: { size: 2 },
  changes: { size: 6, most: 14, tasks: "VM changes" },
  starts: { size: 4, most: 8, tasks: "VM starts" },
  /** They last long, so they leave a place for changes, and for the calls that control migrations. */
  migrations: { size: 4, spare: 1, tasks: "migrations or memory copies" },
  /**
   * A guest can keep these four waiting. Queries never take the places of tasks such as a freeze, and agents
   * that were slow last time never take those of the others.
   */
  agents: { size: 4, spare: 3, tasks: "guest agent calls" },
  agentQueries: { size: 3, spare: 7, tasks: "guest agent calls" },
  slowAgentQueries: { size: 1, spare: 7, tasks: "guest agent calls" },
  /** Repeated calls, such as those that wait for a slow freeze. No other guest's thaw waits for them. */
  agentPolls: { size: 3, spare: 5, tasks: "guest agent calls" },
  powerOff: { size: 3, tasks: "forced stops" },
} as const;
type LaneName = keyof typeof LANES;

/** The lane of a call on one domain, by what it waits for. */
const LANE_OF = { look: "looks", job: "changes", start: "starts", end: "powerOff" } as const;

/**
 * The limit for changes, starts, migrations and calls to other hosts' libvirts together. Each may occupy a
 * thread permanently. All except those to other hosts also occupy a worker of libvirtd, which has only 20 for
 * all its clients.
 */
const BUDGET = 14;
/**
 * The last places of the budget are not for guests whose QEMU stands still (see {@link standsStill}). So the
 * other guests can be changed, however many stand still.
 *
 * This does not cover a QEMU that hangs in another way. Only an unanswered call can show that, and this call
 * keeps its place until the guest continues or is killed. If such calls, or those to other hosts, take the
 * last places as well, no domain can be changed.
 */
const LAST_PLACES = 2;
/**
 * libvirt kills a QEMU that ignores SIGTERM after 10 s. If the end must be graceful, it gives up after 25 s
 * instead. Other calls may delay both.
 */
const POWER_OFF_TIMEOUT_MS = 60_000;
/** After this share of `patienceMs`, another call may run beside one that has not returned. */
const SLOW_SHARE = 1 / 5;

/** Options of a {@link Scheduler}. */
export interface SchedulerOptions {
  readonly uri: string;
  readonly link: Link;
  /** The open calls on domains. They decide whether another one may begin. */
  readonly calls: DomainCalls;
  /** The name of a domain for people. */
  readonly nameOf: (uuid: string) => string;
  /** After this time, an unanswered call counts as stuck. */
  readonly patienceMs: number;
  /** How long calls may take, including their wait for a turn. */
  readonly timeoutsMs: {
    readonly query: number;
    /** A change of one domain. */
    readonly change: number;
    /** The start of a domain, or a new definition. */
    readonly operation: number;
  };
}

/**
 * Gives each call to this host's libvirt a connection, its turn and a deadline. libvirt does not answer calls
 * on a guest whose QEMU hangs, and calls cannot be cancelled. So each kind of call has places of its own, and
 * calls on one domain wait for each other here instead of in libvirtd.
 *
 * Errors begin with the failed action: "Cannot start VM …".
 */
export class Scheduler implements AsyncDisposable {
  readonly #o: SchedulerOptions;
  readonly #connections: Connections;
  readonly #lanes: Readonly<Record<LaneName, Lane>>;
  readonly #budget = new Budget(BUDGET);
  readonly #looking = new KeyedMutex();
  /**
   * Calls that need libvirt's job on a domain wait here for each other. So they occupy neither a thread nor a
   * worker of libvirtd.
   */
  readonly #jobs = new KeyedMutex();
  readonly #relabelling = new KeyedMutex();

  constructor(options: SchedulerOptions) {
    const { uri, link } = options;
    this.#o = options;
    const isPrivate = isPrivateTestHost(uri);
    this.#connections = new Connections(
      isPrivate ? () => Promise.resolve(link.share()) : () => link.open(),
    );
    this.#lanes = isPrivate ? this.#singleLane() : this.#separateLanes();
  }

  /** How many calls about the host or all domains run at a time. */
  get queries(): number {
    return this.#lanes.queries.size;
  }

  /** How many requests for the figures of all domains run at a time. */
  get samples(): number {
    return LANES.samples.size;
  }

  /** Whether no domain can be changed because libvirt does not answer calls on too many others. */
  get stuck(): boolean {
    return this.#lanes.changes.stuck;
  }

  /**
   * Runs a task that does not need the QEMU of any domain. It is repeated on a new connection if the first
   * turns out to be stale, whatever the task has made of the error.
   */
  async ask<T>(what: string, task: (connection: Connection) => Promise<T>): Promise<T> {
    let used: Connection | undefined;
    try {
      const result = await this.use("queries", what, (connection) => task(used = connection));
      if (!used?.isStale) return result;
    } catch (error) {
      if (!used?.isStale) throw error;
    }
    return await this.use("queries", what, task);
  }

  /** Runs a task in the lane of this name. */
  async use<T>(
    lane: LaneName,
    what: string,
    task: (connection: Connection) => Promise<T>,
    options?: TaskOptions,
  ): Promise<T> {
    try {
      this.#o.link.require();
      return await this.#lanes[lane].use(task, options);
    } catch (error) {
      throw VirtxError.wrap(error, `Cannot ${what}`);
    }
  }

  /**
   * Runs a task that needs no job on the domain. Only one runs at a time for each domain, because libvirt
   * would let the others wait for its lock on the domain.
   */
  look<T>(what: string, uuid: string, task: (domain: Domain) => Promise<T>): Promise<T> {
    return this.#inTurn(
      this.#looking,
      { what, uuid, timeoutMs: this.#o.timeoutsMs.query },
      () => this.#withDomain("look", what, uuid, task),
    );
  }

  /** Prints a domain. Newer versions of libvirt need a job on the domain for that. */
  async print(what: string, uuid: string, print: (domain: Domain) => Promise<string>): Promise<string> {
    if (!this.printsUnderJob) return await this.look(what, uuid, print);
    const printed = await this.#inTurn(
      this.#jobs,
      { what, uuid, timeoutMs: this.#o.timeoutsMs.query },
      // One slow answer of QEMU must not fail an operation, such as a disk move that has run for hours.
      () => this.look(what, uuid, (domain) => printUnlessOccupied(domain, print, this.#o.patienceMs / 2)),
    );
    if (typeof printed === "string") return printed;
    throw new VirtxError("unavailable", `Cannot ${what} ${this.#o.nameOf(uuid)}: ${printed.reason}`, {
      retryAfterS: RETRY_AFTER_S,
    });
  }

  get printsUnderJob(): boolean {
    return printsUnderJob(this.#o.link.peer);
  }

  /** Runs a task that needs libvirt's job on the domain, and ends soon if its QEMU responds. */
  change<T>(what: string, uuid: string, task: (domain: Domain) => Promise<T>): Promise<T> {
    return this.#withDomain("job", what, uuid, task, { timeoutMs: this.#o.timeoutsMs.change });
  }

  /**
   * Like {@link change}, for a task in which libvirt changes which files the guest may open. Such tasks would
   * undo each other's AppArmor rules, so they take turns. They get more time, because libvirt recompiles the
   * profile for each file of a backing chain.
   */
  relabel<T>(
    what: string,
    uuid: string,
    task: (domain: Domain) => Promise<T>,
    limit: "change" | "operation" = "operation",
  ): Promise<T> {
    const inTurn = (domain: Domain): Promise<T> => this.#relabelling.run(uuid, () => task(domain));
    return this.#withDomain("job", what, uuid, inTurn, { timeoutMs: this.#o.timeoutsMs[limit] });
  }

  /**
   * Starts a domain. Once libvirt has the request, there is no deadline: allocating or restoring a large
   * memory takes minutes, and the guest would run after its start had "failed".
   * @param xmlOf returns the XML for this run, or undefined for the definition
   */
  start(uuid: string, xmlOf: (domain: Domain) => Promise<string | undefined>): Promise<void> {
    let isRequested = false;
    return this.#withDomain("start", "start", uuid, async (domain) => {
      const xml = await xmlOf(domain);
      isRequested = true;
      await (xml === undefined ? domain.start() : domain.startWith(xml));
    }, { isCommitted: () => isRequested });
  }

  /** Runs the task that ends a domain. It waits for no other call on it. */
  destroy(uuid: string, task: (domain: Domain) => Promise<void>, signal?: AbortSignal): Promise<void> {
    return this.#withDomain("end", "destroy", uuid, task, { signal });
  }

  /**
   * Must be called before a libvirt call that may wait for QEMU, once that has its place in the budget.
   * @throws VirtxError `unavailable` if it is one of the {@link LAST_PLACES}, and the domain's QEMU stands
   * still
   */
  async keepLastPlaces(domain: Domain): Promise<void> {
    if (this.#budget.free >= LAST_PLACES) return;
    if (!await standsStill(pidFile(this.#o.uri, domain.name))) return;
    throw this.#occupied("its QEMU is unresponsive, and libvirt cannot wait for another one");
  }

  /**
   * Takes a place of the budget for calls to the libvirt of another host, until {@link givePlace}.
   * @throws VirtxError `unavailable` if none is free
   */
  takePlace(): void {
    if (this.#budget.free === 0) throw this.#occupied("libvirt could not be asked");
    this.#budget.take();
  }

  givePlace(): void {
    this.#budget.give();
  }

  /** Gives up all calls because libvirt is away. Their callers get this error at once. */
  reset(away: VirtxError): void {
    for (const lane of this.#all) lane.reset(away);
    this.#connections.reset();
  }

  /** Resolves when all calls have returned. */
  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#all, this.#connections].map((each) => each[Symbol.asyncDispose]()));
  }

  get #all(): ReadonlySet<Lane> {
    return new Set(Object.values(this.#lanes));
  }

  #singleLane(): Record<LaneName, Lane> {
    const only = new Lane({ ...this.#common, size: 1, timeoutMs: this.#o.timeoutsMs.operation });
    return {
      queries: only,
      looks: only,
      samples: only,
      changes: only,
      starts: only,
      migrations: only,
      agents: only,
      agentQueries: only,
      slowAgentQueries: only,
      agentPolls: only,
      powerOff: only,
    };
  }

  #separateLanes(): Record<LaneName, Lane> {
    const { patienceMs, timeoutsMs: { query, operation } } = this.#o;
    const common = this.#common;
    const patient = { ...common, patienceMs: patienceMs * SLOW_SHARE };
    const budget = this.#budget;
    const ofAgents = { connections: this.#connections, budget, timeoutMs: query };
    return {
      queries: new Lane({ ...common, ...LANES.queries, timeoutMs: query }),
      looks: new Lane({ ...patient, ...LANES.looks, timeoutMs: query }),
      samples: new Lane({ ...common, ...LANES.samples, timeoutMs: query }),
      changes: new Lane({ ...patient, ...LANES.changes, budget, timeoutMs: operation }),
      starts: new Lane({ ...patient, ...LANES.starts, budget, timeoutMs: operation }),
      migrations: new Lane({ ...common, ...LANES.migrations, budget }),
      agents: new Lane({ ...ofAgents, ...LANES.agents }),
      agentQueries: new Lane({ ...ofAgents, ...LANES.agentQueries }),
      slowAgentQueries: new Lane({ ...ofAgents, ...LANES.slowAgentQueries }),
      agentPolls: new Lane({ ...ofAgents, ...LANES.agentPolls }),
      powerOff: new Lane({ // no `unanswered`: that would advise to do the same
        connections: this.#connections,
        ...LANES.powerOff,
        timeoutMs: POWER_OFF_TIMEOUT_MS,
      }),
    };
  }

  get #common() {
    return { connections: this.#connections, unanswered: () => this.#o.calls.describe() };
  }

  /**
   * Runs the task when it is its turn. If the wait is too long, it fails like a call that libvirt does not
   * answer.
   */
  async #inTurn<T>(
    turns: KeyedMutex,
    { what, uuid, timeoutMs }: { readonly what: string; readonly uuid: string; readonly timeoutMs: number },
    task: () => Promise<T>,
  ): Promise<T> {
    const expired = new AbortController();
    const timer = setTimeout(() => {
      const why = `libvirt did not answer for ${timeoutMs / 1000} s`;
      expired.abort(new VirtxError("timeout", `Cannot ${what} ${this.#o.nameOf(uuid)}: ${why}`));
    }, timeoutMs);
    const over = reportWait(() => "another libvirt call on the VM");
    try {
      return await turns.run(uuid, () => {
        over();
        return task();
      }, { signal: expired.signal });
    } finally {
      over();
      clearTimeout(timer);
    }
  }

  async #withDomain<T>(
    kind: CallKind,
    what: string,
    uuid: string,
    task: (domain: Domain) => Promise<T>,
    options?: TaskOptions,
  ): Promise<T> {
    const { calls, nameOf, timeoutsMs } = this.#o;
    const whole = `${what} ${nameOf(uuid)}`;
    try {
      calls.require(uuid, kind);
    } catch (error) {
      throw VirtxError.wrap(error, `Cannot ${whole}`);
    }
    const needsJob = kind === "job" || kind === "start";
    const work = async (domain: Domain): Promise<T> => {
      if (needsJob) await this.keepLastPlaces(domain);
      return await task(domain);
    };
    const call = (connection: Connection) =>
      calls.run(
        uuid,
        what,
        kind,
        () =>
          kind === "look" ? recentDomain(connection, uuid).then(work) : withDomain(connection, uuid, work),
      );
    const use = () => this.use(LANE_OF[kind], whole, call, options);
    if (!needsJob || !this.printsUnderJob) return await use();
    const timeoutMs = options?.timeoutMs ?? timeoutsMs.operation;
    return await this.#inTurn(this.#jobs, { what, uuid, timeoutMs }, use);
  }

  /** The error if too many calls are open. */
  #occupied(what: string): VirtxError {
    const why = this.#o.calls.describe() ?? "too many calls are in progress";
    return new VirtxError("unavailable", msg`${what}: ${why}`, { retryAfterS: RETRY_AFTER_S });
  }
}
