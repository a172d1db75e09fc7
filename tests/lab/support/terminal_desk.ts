// SPDX-License-Identifier: GPL-2.0-or-later
import { Listeners } from "../../../lib/api/listeners/listen.ts";
import type { Api } from "../../../lib/api/listeners/api.ts";
import { Inventory } from "../../../lib/cluster/inventory/inventory.ts";
import { Runstate } from "../../../lib/model/enums.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import type { VmBootOptions, VmMigrateOptions, VmShutdownOptions } from "../../../lib/model/vm.ts";
import type { OperationControl } from "../../../lib/vm/operations/operation_handle.ts";
import type { Operations } from "../../../lib/vm/operations/operations.ts";
import type { BegunMigration } from "../../../lib/vm/interfaces/use_cases.ts";
import type { CommandOutput } from "../../../scripts/command.ts";
import { run } from "../../../scripts/command.ts";
import { EXECUTABLE } from "../../../scripts/executable.ts";
import { apiFixture, HERE } from "../../support/api_fixture.ts";
import { MemoryVms } from "../../support/memory_vms.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { hostEntry, numberedUuid } from "../../support/vm_info.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";
import { LabTerminal, type TerminalSize } from "./lab_terminal.ts";

/** The time limit for a line, which may have several commands. */
const PATIENCE_MS = 180_000;

/** Use cases that record all changes, and let them take as long as a test wants. */
export class SlowVms extends MemoryVms {
  /** The names of the changed VMs, in the order in which the changes began. */
  readonly begun: string[] = [];
  /** The number of changes that complete at once. Later ones wait. */
  quick = 0;
  /** Resolving this completes the waiting changes. */
  held = Promise.withResolvers<void>();
  readonly #inventory: Inventory;

  constructor(inventory: Inventory) {
    super(inventory, HERE);
    this.#inventory = inventory;
  }

  override async boot(uuid: string, options: VmBootOptions): Promise<void> {
    if (this.#begin(uuid)) await this.held.promise;
    await super.boot(uuid, options);
  }

  override async shutdown(uuid: string, options: VmShutdownOptions): Promise<void> {
    if (this.#begin(uuid)) await this.held.promise;
    await super.shutdown(uuid, options);
  }

  /** Migrations lead to the same host, because only their progress matters. */
  override migrate(
    uuid: string,
    _options: VmMigrateOptions,
    control?: OperationControl,
  ): Promise<BegunMigration> {
    const waits = this.#begin(uuid);
    const { promise: cancelled, reject } = Promise.withResolvers<never>();
    cancelled.catch(() => {});
    control?.signal.addEventListener("abort", () => {
      reject(new VirtxError("cancelled", `Cannot migrate VM "${this.#name(uuid)}": cancelled`));
    });
    const ended = async () => {
      if (waits) await Promise.race([this.held.promise, cancelled]);
      return { host: HERE };
    };
    return Promise.resolve({ ended: ended() });
  }

  /** Whether a change has to wait. */
  #begin(uuid: string): boolean {
    this.begun.push(this.#name(uuid));
    return this.begun.length > this.quick;
  }

  #name(uuid: string): string {
    return this.#inventory.vm(uuid)?.name ?? uuid;
  }
}

/** The executable in a terminal, and an API in this process that a test controls. */
export class TerminalDesk implements AsyncDisposable {
  #listeners: Listeners | undefined;
  /** Whether changes are never answered. */
  isMute = false;
  /** Polls of batches wait for this, so that the client's view falls behind. */
  beforePoll: Promise<void> = Promise.resolve();
  /** The ids of operations that clients have looked up. */
  readonly #followed = new Set<string>();
  #operations: Operations | undefined;
  readonly #held = Promise.withResolvers<Response>();
  #port = 0;

  private constructor(
    readonly inventory: Inventory,
    readonly vms: SlowVms,
    readonly home: TempDir,
    private readonly env: Readonly<Record<string, string>>,
  ) {}

  /** @param env variables for the terminal, in addition to those by which the client finds the API */
  static async set(
    names: readonly string[],
    env: Readonly<Record<string, string>> = { LANG: "C.UTF-8" },
  ): Promise<TerminalDesk> {
    const inventory = new Inventory();
    inventory.putHost(hostEntry({ uuid: HERE }));
    const vms = new SlowVms(inventory);
    const home = await TempDir.create();
    await Deno.symlink(EXECUTABLE, home.at("virtx"));
    const desk = new TerminalDesk(inventory, vms, home, env);
    for (const [n, name] of names.entries()) {
      await vms.create({ vmdef: { ...SMALL_VMDEF, name }, host: HERE }, numberedUuid(n + 1));
    }
    await desk.serve();
    return desk;
  }

  /** Starts to serve the API, always at the same port. Without batches, the client sends each request. */
  async serve({ hasBatches = true } = {}): Promise<void> {
    const { app, operations } = apiFixture({
      inventory: this.inventory,
      vms: this.vms,
      ...hasBatches && { capabilities: [] },
    });
    this.#operations = operations;
    const fetch: Api["fetch"] = async (request, connection) => {
      const [, id] = /\/operations\/([0-9a-f-]{36})$/.exec(request.url) ?? [];
      if (id !== undefined) this.#followed.add(id);
      if (request.url.includes("/batches/")) {
        for (const { id } of operations.list({ state: "running", limit: Infinity })) this.#followed.add(id);
      }
      if (request.method === "GET" && request.url.includes("/batches/")) await this.beforePoll;
      return this.isMute && request.method !== "GET" ? this.#held.promise : app.fetch(request, connection);
    };
    const api: Api = { ...app, fetch };
    this.#listeners = await Listeners.open(api, [{ hostname: "127.0.0.1", port: this.#port }]);
    this.#port = Number(new URL(this.#listeners.addresses[0] ?? "").port);
  }

  /** Stops serving, and closes all connections. */
  async away(): Promise<void> {
    await this.#listeners?.close(0);
    this.#listeners = undefined;
  }

  /** Whether clients know the ids of all running operations. The answers to changes take a second. */
  get areFollowed(): boolean {
    const running = this.#operations?.list({ state: "running", limit: Infinity }) ?? [];
    return running.every(({ id }) => this.#followed.has(id));
  }

  get server(): string {
    return `http://127.0.0.1:${this.#port}`;
  }

  get #env(): Record<string, string> {
    return {
      HOME: this.home.path,
      PATH: `${this.home.path}:/usr/bin:/bin`,
      VIRTX_API_SERVER: this.server,
      ...this.env,
    };
  }

  async terminal(size?: TerminalSize, env: Readonly<Record<string, string>> = {}): Promise<LabTerminal> {
    return await LabTerminal.local({ ...this.#env, ...env }, size);
  }

  /** Runs a line without a terminal. */
  async sh(line: string, env: Readonly<Record<string, string>> = {}): Promise<CommandOutput> {
    return await run(["bash", "-c", line], {
      env: { ...this.#env, ...env },
      clearEnv: true,
      cwd: this.home.path,
      timeoutMs: PATIENCE_MS,
    });
  }

  /** Sets all VMs to running, without counting this as changes. */
  async startAll(): Promise<void> {
    for (const { uuid } of [...this.inventory.vms()]) {
      await MemoryVms.prototype.boot.call(this.vms, uuid, { cloud_init: [] });
    }
  }

  /** The names of VMs in a run state, in order. */
  named(runstate: Runstate): readonly string[] {
    return [...this.inventory.vms()].filter((vm) => vm.runstate === runstate).map(({ name }) => name).sort();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.vms.held.resolve();
    this.#held.resolve(new Response(null, { status: 503 }));
    await this.away();
    await this.home[Symbol.asyncDispose]();
  }
}
