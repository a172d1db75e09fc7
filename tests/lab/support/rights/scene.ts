// SPDX-License-Identifier: GPL-2.0-or-later
/** The real side of the walk over rights: a cluster of virt1 and virt3, and the paired server virt2. */
import assert from "node:assert/strict";
import { inBackground } from "../../../../lib/std/background.ts";
import { rawFrame } from "../../../support/raw_websocket.ts";
import { FuseStorage } from "../fuse_storage.ts";
import { TwoSites } from "../two_sites.ts";
import { type Credential, type Stream, TEAMS, type Vm } from "./model.ts";

export const HOME_HOSTS = [1, 3] as const;
export const PAIRED_HOST = 2;
/** The host whose /vms can hang. */
export const FRAGILE_HOST = 3;
export const DETACHED_DISK = "/vms/ds/app/data.qcow2";

const PORT = 8080;
const REQUEST_TIMEOUT_MS = 30_000;
const PONG = rawFrame(0xa, new Uint8Array());

export interface Answer {
  readonly status: number;
  readonly cookie: string;
  // deno-lint-ignore no-explicit-any
  readonly body: any;
}

export type OpenStream = Stream & { isClosed: boolean; close(): void };

export class RightsScene implements AsyncDisposable {
  readonly vms: Vm[] = [];
  /** The backup of the first VM, from which {@link DETACHED_DISK} was detached. */
  backup = "";
  #hang: Disposable | undefined;

  private constructor(
    readonly sites: TwoSites,
    private readonly storage: FuseStorage,
    private readonly authorities: string[],
    private readonly client: Deno.HttpClient,
    private readonly held: AsyncDisposableStack,
  ) {}

  static async up(): Promise<RightsScene> {
    await using held = new AsyncDisposableStack();
    let storage: FuseStorage | undefined;
    const sites = held.use(
      await TwoSites.up(3, {
        beforeStart: async (host) => {
          if (host.name === `virt${FRAGILE_HOST}`) storage = await FuseStorage.mount(host);
        },
      }),
    );
    assert.ok(storage);
    held.use(storage);
    const authorities = await Promise.all(
      [1, PAIRED_HOST].map(async (n) =>
        await (await sites.hosts.daemon(n).fetch("/cluster/authority")).text()
      ),
    );
    const client = held.use(Deno.createHttpClient({ caCerts: authorities }));
    await sites.desk(PAIRED_HOST).must("virtx remote update a --share admin");
    return new RightsScene(sites, storage, authorities, client, held.move());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.isHung = false;
    await this.held.disposeAsync();
  }

  /** Blue is private by default, and green is opened. */
  async createTeamsAndVms(): Promise<void> {
    const root = this.sites.desk(1);
    await root.shows("virtx host list -o name", /virt3/);
    for (const team of TEAMS) {
      await this.asRoot("PUT", `/teams/${team}`, team === "blue" ? {} : { scope: { private: false } });
    }
    const disks = `--disk /vms/ds/app/root.qcow2,size=1MiB --disk ${DETACHED_DISK},size=1MiB`;
    for (const [name, host, more] of [["app", 1, disks], ["web", 3, "--disk size=1MiB"]] as const) {
      const flags = `--name ${name} --memory 64MiB --host virt${host} --tag team=blue ${more}`;
      await root.must(`virtx vm create ${flags}`);
      const uuid = (await root.must(`virtx vm get ${name} -o 'template={uuid}'`)).trim();
      this.vms.push({ name, host, team: "blue", uuid });
    }
    await root.must("virtx vm update app --remove-disk data.qcow2 --yes && virtx vm backup app");
    this.backup = (await this.asRoot("GET", `/vms/${this.vms[0]?.uuid}/backups`)).items[0].name;
    await root.must("virtx vm start app web");
  }

  get isHung(): boolean {
    return this.#hang !== undefined;
  }

  set isHung(isHung: boolean) {
    this.#hang?.[Symbol.dispose]();
    this.#hang = isHung ? this.storage.hang() : undefined;
  }

  /** A request to virt1 that must succeed. */
  async asRoot(method: string, path: string, body?: unknown): Promise<Answer["body"]> {
    return await this.sites.hosts.daemon(1).json(method, path, body);
  }

  /** A request of root that may be refused. Returns the refusal, or else an empty text. */
  async tryAsRoot(method: string, path: string, body: unknown): Promise<string> {
    const response = await this.sites.hosts.daemon(1).fetch(path, {
      method,
      headers: { "content-type": "application/json" },
      body: JSON.stringify(body),
    });
    const text = await response.text();
    return response.ok ? "" : text;
  }

  async send(headers: Credential["headers"], host: number, line: string, body?: unknown): Promise<Answer> {
    const [method = "", path] = line.split(" ");
    const response = await fetch(`https://${this.sites.hosts.host(host).address}:${PORT}${path}`, {
      method,
      client: this.client,
      signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
      headers: { ...headers, ...body !== undefined && { "content-type": "application/json" } },
      ...body !== undefined && { body: JSON.stringify(body) },
    });
    const text = await response.text();
    return {
      status: response.status,
      cookie: response.headers.get("set-cookie")?.split(";")[0] ?? "",
      body: response.headers.get("content-type")?.includes("json") ? JSON.parse(text) : text,
    };
  }

  /** Opens the screen of a VM, or the events, on a connection of its own. */
  async open(stream: Stream): Promise<OpenStream> {
    const { credential, host, vm } = stream;
    const hostname = this.sites.hosts.host(host).address;
    const connection = await Deno.connectTls({ hostname, port: PORT, caCerts: this.authorities });
    const upgrade = {
      "connection": "Upgrade",
      "upgrade": "websocket",
      "sec-websocket-key": "dGhlIHNhbXBsZSBub25jZQ==",
      "sec-websocket-version": "13",
    };
    const headers = Object.entries({ host: `${hostname}:${PORT}`, ...credential.headers, ...vm && upgrade });
    const head = [
      `GET ${vm ? `/vms/${vm.uuid}/screen` : "/events"} HTTP/1.1`,
      ...headers.map((pair) => pair.join(": ")),
    ];
    await connection.write(new TextEncoder().encode(`${head.join("\r\n")}\r\n\r\n`));
    const buffer = new Uint8Array(65_536);
    const answer = new TextDecoder().decode(buffer.subarray(0, await connection.read(buffer) ?? 0));
    const opened = Object.assign(stream, {
      isClosed: false,
      close(): void {
        if (!opened.isClosed) connection.close();
        opened.isClosed = true;
      },
    });
    this.held.defer(opened.close);
    assert.match(
      answer,
      /^HTTP\/1.1 (101|200) /,
      `${credential.label} at virt${host}: ${head[0]}: ${answer}`,
    );
    const drain = async (): Promise<void> => {
      // Whatever arrives on a screen may be a ping.
      while (await connection.read(buffer) !== null) if (vm) await connection.write(PONG);
    };
    inBackground(drain().then(opened.close, opened.close));
    return opened;
  }
}
