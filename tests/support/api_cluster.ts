// SPDX-License-Identifier: GPL-2.0-or-later
import type { ApiOptions } from "../../lib/api/app.ts";
import { Listeners } from "../../lib/api/listeners/listen.ts";
import { PeerClient } from "../../lib/peers/peer_client.ts";
import { foundAuthority } from "../../lib/pki/authority.ts";
import { CurrentCredentials } from "../../lib/pki/current_credentials.ts";
import type { HostMember } from "../../lib/cluster/members/members.ts";
import type { Peer } from "../../lib/cluster/members/ports.ts";
import { HostState } from "../../lib/model/enums.ts";
import type { VmInfo } from "../../lib/model/vm.ts";
import { type ApiFixture, apiFixture } from "./api_fixture.ts";
import { CLUSTER, securedHost } from "../unit/pki/support/credentials.ts";
import { hostEntry, numberedUuid } from "./vm_info.ts";

/** One of several hosts, each with an API that listens, an inventory and VMs of its own. */
export interface ApiHost extends ApiFixture {
  readonly uuid: string;
  readonly name: string;
  /** `http://127.0.0.1:port` */
  readonly url: string;
  /** Sends a request over the network; a body is sent as JSON. */
  send(method: string, path: string, body?: unknown, init?: RequestInit): Promise<Response>;
  /** Stops listening, like a host that has died. */
  stop(): Promise<void>;
}

/** Several hosts that know each other. The test takes the place of gossip. */
export class ApiCluster implements AsyncDisposable {
  readonly hosts: readonly ApiHost[];
  /** The members as each host's Serf reports them. */
  readonly members: Map<string, HostMember>;
  /** The invalid data that hosts received from others, with its sender. */
  readonly complaints: readonly string[];
  readonly #held: AsyncDisposableStack;

  readonly #tell: (from: string, to: string) => void;
  readonly #doubt: { reason: string | undefined };

  private constructor(
    hosts: readonly ApiHost[],
    members: Map<string, HostMember>,
    { complaints, tell, doubt, held }: {
      readonly complaints: readonly string[];
      readonly tell: (from: string, to: string) => void;
      readonly doubt: { reason: string | undefined };
      readonly held: AsyncDisposableStack;
    },
  ) {
    this.hosts = hosts;
    this.members = members;
    this.complaints = complaints;
    this.#tell = tell;
    this.#doubt = doubt;
    this.#held = held;
  }

  /**
   * @param overrides for all hosts, or for each one by its position
   * @param o.secured whether the hosts talk to each other by mutual TLS
   */
  static async start(
    count: number,
    overrides: Partial<ApiOptions> | ((at: number) => Partial<ApiOptions>) = {},
    o: { readonly secured?: boolean } = {},
  ): Promise<ApiCluster> {
    await using held = new AsyncDisposableStack();
    const members = new Map<string, HostMember>();
    const complaints: string[] = [];
    const authority = o.secured ? await foundAuthority(CLUSTER, Date.now()) : undefined;
    const hosts: ApiHost[] = [];
    const doubt: { reason: string | undefined } = { reason: undefined };
    for (let number = 1; number <= count; number++) {
      const uuid = numberedUuid(1000 * number);
      const name = `virt${number}`;
      const cluster = {
        member: (uuid: string) => members.get(uuid),
        vector: () => undefined,
        states: () => [],
        catchUp: (from: string) => Promise.resolve(tell(from, uuid)),
        staleSince: undefined,
        misunderstood: ({ name }: Peer, reason: string) => void complaints.push(`${name}: ${reason}`),
        get unsure() {
          return doubt.reason;
        },
      };
      const credentials = authority &&
        new CurrentCredentials((await securedHost({ authority, host: uuid })).credentials);
      const peers = held.use(new PeerClient({ credentials }));
      const fixture = apiFixture({
        hostUuid: uuid,
        cluster,
        peers,
        ...(typeof overrides === "function" ? overrides(number - 1) : overrides),
      });
      const place = { hostname: "127.0.0.1", port: 0 };
      const places = credentials ? [place, { ...place, credentials }] : [place];
      const listeners = held.use(await Listeners.open(fixture.app, places));
      const [url = "", hostUrl] = listeners.addresses;
      const peer = {
        uuid,
        name,
        address: place.hostname,
        port: Number(new URL(url).port),
        ...(hostUrl !== undefined && { hostPort: Number(new URL(hostUrl).port) }),
        prototype: false,
        capabilities: new Set(["backup_pools", "ownership_records"]),
      };
      members.set(uuid, { peer, cstate: HostState.active });
      hosts.push({
        ...fixture,
        uuid,
        name,
        url,
        send: (method, path, body, init = {}) =>
          fetch(url + path, {
            method,
            ...init,
            headers: { ...(body !== undefined && { "content-type": "application/json" }), ...init.headers },
            ...(body !== undefined && { body: JSON.stringify(body) }),
          }),
        stop: async () => void await listeners.close(1_000),
      });
    }
    const tell = (from: string, to: string) => {
      const [speaker, listener] = [from, to].map((uuid) => hosts.find((host) => host.uuid === uuid));
      const infos: VmInfo[] = [...speaker?.inventory.claimsOf(from).values() ?? []];
      if (speaker !== listener) listener?.inventory.replaceVmsOf(from, infos);
    };
    for (const { inventory } of hosts) {
      for (const { uuid, name } of hosts) {
        inventory.putHost(hostEntry({ uuid, def: { ...hostEntry().def, name } }));
      }
    }
    return new ApiCluster(hosts, members, { complaints, tell, doubt, held: held.move() });
  }

  /** Returns a host. The first one is 0. */
  host(at: number): ApiHost {
    const host = this.hosts[at];
    if (!host) throw new RangeError(`there is no host ${at}`);
    return host;
  }

  /** The reason why all hosts consider their list of VMs incomplete. */
  set unsure(reason: string | undefined) {
    this.#doubt.reason = reason;
  }

  /** Sends the state of each host to all others, like gossip. */
  gossip(): void {
    for (const { uuid: from } of this.hosts) {
      for (const { uuid: to } of this.hosts) this.#tell(from, to);
    }
  }

  /** Makes Serf report this state of a host. */
  turn(at: number, cstate: HostState): void {
    const { uuid } = this.host(at);
    const member = this.members.get(uuid);
    if (member) this.members.set(uuid, { ...member, cstate });
    for (const host of this.hosts) if (host.uuid !== uuid) host.inventory.setHostState(uuid, cstate);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#held.disposeAsync();
  }
}
