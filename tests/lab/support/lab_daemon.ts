// SPDX-License-Identifier: GPL-2.0-or-later
import { fileURLToPath } from "node:url";
import { ApiClient } from "../../../lib/http/client.ts";
import { ACCEPT_LOSSES } from "../../../lib/http/headers.ts";
import { errorMessage } from "../../../lib/model/error.ts";
import type { Vmdef } from "../../../lib/model/vm.ts";
import { BUILT_EXECUTABLE, EXECUTABLE } from "../../../scripts/executable.ts";
import { guestImage } from "../../../scripts/guest/image.ts";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { HostProcess } from "../../../scripts/lab/host_process.ts";
import { until } from "../../../scripts/lab/until.ts";
import { silentProgress } from "../../../scripts/progress.ts";
import { documented, requireDocumented } from "../../support/documented_answers.ts";
import { isCertified } from "./secured_hosts.ts";

export const IMAGE_CACHE = fileURLToPath(new URL("../../../.lab/cache", import.meta.url));
const INSTALLED = "/usr/local/bin/virtxd";
const PORT = 8080;
const SOCKET = "/run/virtxd/virtxd.sock";
/** The time limit for the daemon and its VMs. A guest takes a minute to boot on a busy machine. */
const PATIENCE_MS = 120_000;

export interface LabDaemonOptions {
  /** The executable of another version, to start instead of the one that was built. */
  readonly executable?: string;
  /** Emulation by default: nested KVM may run firmware, but no operating system. */
  readonly domainType?: "kvm" | "qemu";
  /** Additional flags. */
  readonly args?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
}

/** Checks each answer against the OpenAPI document. */
class CheckedClient extends ApiClient {
  override async request(...args: Parameters<ApiClient["request"]>): ReturnType<ApiClient["request"]> {
    const reply = await super.request(...args);
    if (reply.body !== undefined) {
      requireDocumented(args[0], args[1], reply.status, JSON.stringify(reply.body));
    }
    return reply;
  }
}

/**
 * The built executable at work on a lab host, and a client of its API. It is secured if the host has
 * certificates, see TestLab.up. Then the client uses the unix socket, where root needs no token.
 */
export class LabDaemon implements AsyncDisposable {
  /**
   * The installed executable of each host, by the host's disk. Hosts keep it, because copying 40 MB takes
   * time.
   */
  static readonly #installed = new Map<string, string>();

  /** Where clients on the machine reach its API. */
  readonly endpoint: string;
  readonly api: ApiClient;
  readonly #client: Deno.HttpClient | undefined;

  private constructor(
    readonly host: LabHost,
    readonly process: HostProcess,
    /** The unix socket of a secured host, by its path on the machine. */
    readonly socket: string | undefined,
    /** Other versions have other OpenAPI documents. */
    private readonly isThisVersion: boolean,
  ) {
    this.endpoint = socket === undefined ? urlOf(host) : `unix:${socket}`;
    this.api = new (isThisVersion ? CheckedClient : ApiClient)({ address: this.endpoint });
    if (socket === undefined) return;
    this.#client = Deno.createHttpClient({ proxy: { transport: "unix", path: socket } });
  }

  /** Installs the executable on the host and starts it; returns once it is ready to serve. */
  static async start(host: LabHost, options: LabDaemonOptions = {}): Promise<LabDaemon> {
    const daemon = await LabDaemon.launch(host, options);
    try {
      await daemon.ready();
      return daemon;
    } catch (error) {
      await daemon[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** Like {@link start}, without waiting: for a daemon that is not expected to get ready. */
  static async launch(host: LabHost, options: LabDaemonOptions = {}): Promise<LabDaemon> {
    const { executable = EXECUTABLE } = options;
    if (LabDaemon.#installed.get(host.disk) !== executable) await host.install(executable, INSTALLED);
    LabDaemon.#installed.set(host.disk, executable);
    const isSecured = await isCertified(host);
    const listen = `${host.address}:${PORT},127.0.0.1:${PORT}`;
    const process = await HostProcess.spawn(
      host,
      [
        ...[INSTALLED, "--listen", listen, "--domain-type", options.domainType ?? "qemu"],
        ...isSecured ? [] : ["--insecure"],
        ...options.args ?? [],
      ],
      { log: "virtxd", ...(options.env && { env: options.env }) },
    );
    return new LabDaemon(
      host,
      process,
      isSecured ? await host.path(SOCKET) : undefined,
      executable === BUILT_EXECUTABLE,
    );
  }

  /** The URL of its API, if the host is not secured. */
  get url(): string {
    if (this.socket === undefined) return urlOf(this.host);
    throw new Error(`${this.host.name} is secured: use fetch()`);
  }

  /** Asks the API like fetch(). @param path with its query */
  async fetch(path: string, options: RequestInit = {}): Promise<Response> {
    const base = this.#client === undefined ? urlOf(this.host) : "http://localhost";
    const response = await fetch(base + path, { ...options, ...(this.#client && { client: this.#client }) });
    return this.isThisVersion ? await documented(options.method ?? "GET", path, response) : response;
  }

  /**
   * Waits until /readyz succeeds, or until the daemon halts at the test's fault point: it can reach that
   * while it finishes the work of its last run. Fails with the daemon's log.
   */
  async ready(timeoutMs = PATIENCE_MS): Promise<void> {
    let said = "";
    try {
      await until("virtxd to be ready", async () => {
        if (this.process.pid === undefined) throw new Error("virtxd ended");
        try {
          await this.api.request("GET", "/readyz");
          return true;
        } catch (error) {
          said = `\n/readyz: ${errorMessage(error)}`;
          return this.process.output.includes("halted at a fault point") || undefined;
        }
      }, timeoutMs);
    } catch (error) {
      throw new Error(`${errorMessage(error)}:\n${this.process.output}${said}`);
    }
  }

  /** Waits until the daemon has printed a text. */
  async says(text: string, timeoutMs = PATIENCE_MS): Promise<void> {
    await until(`virtxd to say "${text}"`, () => this.process.output.includes(text) || undefined, timeoutMs);
  }

  /** Sends a request to the API, and returns the JSON of the answer. */
  async json<T>(method: string, path: string, body?: unknown): Promise<T> {
    return (await this.api.request(method, path, body, { timeoutMs: PATIENCE_MS })).body as T;
  }

  /** Replaces a VM's definition, whatever it loses by that. By default its disks are kept. */
  async redefine(uuid: string, vmdef: Vmdef, { deletestorage = false } = {}): Promise<void> {
    const options = { timeoutMs: PATIENCE_MS, headers: { prefer: ACCEPT_LOSSES } };
    await this.api.request("PUT", `/vms/${uuid}`, { vmdef, deletestorage }, options);
  }

  async runstate(uuid: string): Promise<number> {
    return (await this.json<{ runstate: number }>("GET", `/vms/${uuid}/runstate`)).runstate;
  }

  /** Waits until a VM is in a run state. */
  async until(uuid: string, runstate: number, timeoutMs = PATIENCE_MS): Promise<void> {
    await until(
      `run state ${runstate} of VM ${uuid}`,
      async () => await this.runstate(uuid) === runstate || undefined,
      timeoutMs,
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.api[Symbol.dispose]();
    this.#client?.close();
    await this.process[Symbol.asyncDispose]();
    // Clients only see a closed connection, or nothing at all.
    const { signal } = await this.process.status, { output } = this.process;
    if (/SIG(ABRT|BUS|FPE|ILL|SEGV|TRAP)/.test(signal ?? "") || output.includes("Deno has panicked")) {
      // Thrown here, it would merge with the test's own error into a SuppressedError that shows neither.
      addEventListener("unload", () => {
        throw new Error(
          `virtxd crashed on ${this.host.name} (${signal ?? "panic"}):\n${output.slice(-2_000)}`,
        );
      });
    }
  }
}

function urlOf(host: LabHost): string {
  return `http://${host.address}:${PORT}`;
}

/** Puts a copy of the guest that has qemu-guest-agent and an SSH server at a path of the host. */
export async function installServingGuest(host: LabHost, path: string): Promise<void> {
  await host.install(await guestImage(IMAGE_CACHE, silentProgress, { hasServices: true }), path);
}

/** Puts a copy of the lab's guest image at a path of the host. */
export async function installGuestImage(host: LabHost, path: string): Promise<void> {
  await host.install(await guestImage(IMAGE_CACHE, silentProgress), path);
}
