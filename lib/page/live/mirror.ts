// SPDX-License-Identifier: GPL-2.0-or-later
import { inBackground } from "../../std/background.ts";
import { delay } from "../../std/delay.ts";
import { ApiError, ask, request } from "./api.ts";
import type { Changes, HostRow, Link, News, Operation, VmRow } from "./messages.ts";

/** After this silence the host is asked whether it is there. A power cut closes no connection. */
const PROBE_AFTER_MS = 3_000;
/** After this silence the page is no longer live. */
const LOST_AFTER_MS = 8_000;
/** The stream has a heartbeat every 15 s. */
const STREAM_SILENCE_MAX_MS = 35_000;
const RETRY_MS = 1_500;
const OPERATIONS_MAX = 1_000;

/** Entries, and which of them the tabs have not been told of. */
class Table<T> {
  readonly all = new Map<string, T>();
  #changes: Changes<T> = new Map();

  put(id: string, entry: T | undefined): void {
    if (entry === undefined) this.all.delete(id);
    else this.all.set(id, entry);
    this.#changes.set(id, entry);
  }

  takeChanges(): Changes<T> {
    const changes = this.#changes;
    this.#changes = new Map();
    return changes;
  }
}

interface Item {
  readonly uuid: string;
  /** Missing if it was removed. */
  readonly fields?: object;
}

/** A copy of the lists of the cluster, which one stream of events keeps true. */
export class Mirror {
  readonly #vms = new Table<VmRow>();
  readonly #hosts = new Table<HostRow>();
  readonly #operations = new Table<Operation>();
  readonly #changed: () => void;
  #link: Link = { state: "connecting" };
  #isWhole = false;
  #attempt = new AbortController();
  #heard = 0;

  /** @param changed is called when {@link takeNews} has something */
  constructor(changed: () => void) {
    this.#changed = changed;
  }

  /** All that is known. */
  get whole(): News {
    const [vms, hosts, operations] = [this.#vms.all, this.#hosts.all, this.#operations.all];
    return { link: this.#link, isWhole: true, vms, hosts, operations };
  }

  /** What has changed since the last call. */
  takeNews(): News {
    const changes = {
      vms: this.#vms.takeChanges(),
      hosts: this.#hosts.takeChanges(),
      operations: this.#operations.takeChanges(),
    };
    const news = this.#isWhole ? this.whole : { link: this.#link, isWhole: false, ...changes };
    this.#isWhole = false;
    return news;
  }

  /**
   * Gives up the connection, if there is one, and makes a new one.
   * @param since when the host was heard last, if the page still counts as live
   */
  connect(since = Date.now()): void {
    this.#attempt.abort();
    const attempt = this.#attempt = new AbortController();
    const { signal } = attempt;
    const heard = { host: since, stream: Date.now() };
    const began = Date.now();
    const ended = Promise.race([this.#follow(heard, signal), this.#watch(heard, signal)]);
    inBackground(ended.catch(async (error) => {
      if (signal.aborted) return;
      attempt.abort();
      if (error instanceof ApiError && error.status === 401) return this.#signOut();
      // A browser drops its connections whenever the computer's network changes. That is no reason for alarm.
      const hasLasted = this.#link.state === "live" && Date.now() - began > RETRY_MS;
      if (hasLasted && Date.now() - heard.host < LOST_AFTER_MS / 2) return this.connect(heard.host);
      if (this.#link.state !== "lost") this.#tell({ state: "lost", lostAt: this.#heard });
      await delay(RETRY_MS);
      if (this.#attempt === attempt) this.connect();
    }));
  }

  /** Reads the lists, and then applies the events, which have waited meanwhile. It ends only by an error. */
  async #follow(heard: { host: number; stream: number }, signal: AbortSignal): Promise<never> {
    await this.#probe(signal);
    const query = { types: "host,vm,operation,progress", fields: "full" };
    const reader = (await request("GET /events", { query, signal })).body?.pipeThrough(
      new TextDecoderStream(),
    )
      .getReader();
    await this.#readLists(signal);
    for (let rest = "";;) {
      const text = (await reader?.read())?.value;
      if (text === undefined) throw new ApiError("The event stream was closed");
      this.#heard = heard.host = heard.stream = Date.now();
      const blocks = (rest + text).split("\n\n");
      rest = blocks.pop() ?? "";
      for (const block of blocks) {
        const [, type, data = ""] = /^event: (\w+)\ndata: ([^\n]*)/m.exec(block) ?? [];
        if (type === "resync") await this.#readLists(signal);
        else if (type !== undefined) this.#apply(type, JSON.parse(data));
      }
    }
  }

  /** Fails when the host has been silent for too long, as it also has after the computer has slept. */
  async #watch(heard: { host: number; stream: number }, signal: AbortSignal): Promise<never> {
    let probed = Date.now();
    const { promise: refused, reject } = Promise.withResolvers<never>();
    const tick = async () => {
      for (;;) {
        await delay(500, signal);
        const now = Date.now();
        if (now - heard.host > LOST_AFTER_MS || now - heard.stream > STREAM_SILENCE_MAX_MS) {
          throw new ApiError("The host is not responding");
        }
        // Also between events: the answer tells what the host doubts.
        if (now - probed < PROBE_AFTER_MS) continue;
        probed = now;
        this.#probe(signal).then(() => heard.host = Date.now(), reject);
      }
    };
    return await Promise.race([refused, tick()]);
  }

  async #probe(signal: AbortSignal): Promise<void> {
    const response = await request("GET /whoami", { signal });
    const { headers } = response;
    const skewMs = Date.parse(headers.get("date") ?? "") - Date.now();
    const incomplete = headers.get("x-virtx-incomplete");
    const doubts = [
      ...headers.has("x-virtx-cluster-stale")
        ? ["This host has lost Serf, so what it reports about other hosts may be out of date."]
        : [],
      ...incomplete === null ? [] : [`VMs may be missing: ${incomplete}.`],
    ];
    const user = await response.json();
    this.#heard = Date.now();
    // Date has whole seconds, so a small difference means nothing.
    const clock = { skewMs: Math.abs(skewMs) > 5_000 ? Math.round(skewMs / 5_000) * 5_000 : 0 };
    this.#tell({ user, isInsecure: headers.has("x-virtx-insecure"), doubts, ...clock });
  }

  async #readLists(signal: AbortSignal): Promise<void> {
    const [vms, hosts] = await Promise.all([
      ask("GET /vms", { query: { fields: "full" }, signal }),
      ask("GET /hosts", { signal }),
    ]);
    this.#vms.all.clear();
    this.#hosts.all.clear();
    for (const item of vms.items) this.#apply("vm", item);
    for (const item of hosts.items) this.#apply("host", item);
    this.#isWhole = true;
    this.#tell({ state: "live" });
    this.#changed();
    inBackground(this.#readOperations(signal)); // it waits for hosts that are slow
  }

  async #readOperations(signal: AbortSignal): Promise<void> {
    const before = new Map(this.#operations.all);
    const isUntouched = (id: string) => this.#operations.all.get(id) === before.get(id);
    const list = await ask("GET /operations", { query: { limit: OPERATIONS_MAX }, signal })
      .catch(({ message }) => ({ items: [], missing: [{ host: "", name: "all hosts", reason: message }] }));
    if (signal.aborted) return;
    const listed = new Set(list.items.map(({ id }) => id));
    // Nobody will tell the end of one that no host knows any more.
    for (const { id, state } of before.values()) {
      if (state === "running" && !listed.has(id) && isUntouched(id)) this.#operations.put(id, undefined);
    }
    for (const item of list.items.toReversed()) if (isUntouched(item.id)) this.#apply("operation", item);
    this.#tell({ missing: list.missing });
    this.#changed();
  }

  #apply(type: string, data: unknown): void {
    const { uuid, fields } = data as Item;
    if (type === "vm") this.#vms.put(uuid, fields && { uuid, ...fields } as VmRow);
    else if (type === "host") this.#hosts.put(uuid, fields && { uuid, ...fields } as HostRow);
    else this.#putOperation(data as Operation);
    this.#changed();
  }

  #putOperation(operation: Operation): void {
    const { all } = this.#operations;
    if (operation.state === "running" && (all.get(operation.id)?.ended ?? 0) > 0) return;
    this.#operations.put(operation.id, operation);
    if (all.size <= OPERATIONS_MAX) return;
    const oldest = all.values().find(({ state }) => state !== "running");
    if (oldest) this.#operations.put(oldest.id, undefined);
  }

  #signOut(): void {
    for (const table of [this.#vms, this.#hosts, this.#operations]) table.all.clear();
    this.#link = { state: "signed-out" };
    this.#isWhole = true;
    this.#changed();
  }

  #tell(change: Partial<Link>): void {
    const link = { ...this.#link, ...change };
    if (JSON.stringify(link) === JSON.stringify(this.#link)) return;
    this.#link = link;
    this.#changed();
  }
}
