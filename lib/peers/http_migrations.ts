// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../cluster/cluster.ts";
import { HostState } from "../model/enums.ts";
import { VirtxError } from "../model/error.ts";
import { msg } from "../model/message.ts";
import type { MigrationVerdict } from "../model/vm.ts";
import {
  type CopyStep,
  type DomainStatus,
  parseDomainStatus,
  parseVerdict,
  type TargetCheck,
} from "../wire/migrations.ts";
import type { MigrationPeers } from "../vm/interfaces/migration_peers.ts";
import { cannotAsk, type PeerClient } from "./peer_client.ts";
import { LONG_WORK_MS } from "../model/limits.ts";
import type { FileChunk } from "../model/storage/local_file.ts";

/** The paths for migrations; see api/routes/vms/migrations.ts. */
export const CHECK_PATH = "/cluster/migration-check";
export const ARRIVAL_PATH = "/cluster/migrations/{uuid}";
export const COPIES_PATH = `${ARRIVAL_PATH}/disks`;

const CHUNK_TIMEOUT_MS = 300_000;

/** Asks other hosts about migrations over HTTP. */
export class HttpMigrationPeers implements MigrationPeers {
  readonly #cluster: Pick<Cluster, "member" | "joined" | "catchUp">;
  readonly #client: PeerClient;

  constructor(
    o: { readonly cluster: Pick<Cluster, "member" | "joined" | "catchUp">; readonly client: PeerClient },
  ) {
    this.#cluster = o.cluster;
    this.#client = o.client;
  }

  get areKnown(): boolean {
    return this.#cluster.joined;
  }

  address(host: string): string | undefined {
    const member = this.#cluster.member(host);
    return member?.cstate === HostState.active ? member.peer.address : undefined;
  }

  isPrototype(host: string): boolean {
    return this.#cluster.member(host)?.peer.prototype ?? false;
  }

  async check(host: string, request: TargetCheck, signal: AbortSignal): Promise<MigrationVerdict> {
    return parseVerdict(await this.#ask(host, "POST", CHECK_PATH, signal, request));
  }

  async look(host: string, vm: string, signal: AbortSignal): Promise<DomainStatus> {
    return parseDomainStatus(await this.#ask(host, "GET", arrivalPath(vm), signal));
  }

  async lookBeyondSerf(host: string, vm: string, signal: AbortSignal): Promise<DomainStatus> {
    return parseDomainStatus(
      await this.#ask(host, "GET", arrivalPath(vm), signal, undefined, { active: false }),
    );
  }

  async seeArrival(host: string, vm: string, signal: AbortSignal): Promise<void> {
    if (this.isPrototype(host)) {
      await this.#ask(host, "PUT", `/vms/${vm}/register`, signal, { host }); // protocol.md §1, VmRegister
      return;
    }
    await this.look(host, vm, signal);
    await this.#cluster.catchUp(host);
  }

  async resume(host: string, vm: string, signal: AbortSignal): Promise<void> {
    await this.#ask(host, "POST", arrivalPath(vm), signal);
  }

  async discard(host: string, vm: string, signal: AbortSignal): Promise<void> {
    await this.#ask(host, "DELETE", arrivalPath(vm), signal);
  }

  async copies(host: string, vm: string, step: CopyStep, signal: AbortSignal): Promise<void> {
    await this.#ask(
      host,
      "POST",
      COPIES_PATH.replace("{uuid}", vm),
      signal,
      { step },
      { timeoutMs: LONG_WORK_MS },
    );
  }

  async sendChunk(
    host: string,
    vm: string,
    { data, offset, ...file }: FileChunk,
    signal: AbortSignal,
  ): Promise<void> {
    const query = new URLSearchParams({ ...file, offset: String(offset) });
    await this.#ask(host, "PUT", `${COPIES_PATH.replace("{uuid}", vm)}?${query}`, signal, data, {
      timeoutMs: CHUNK_TIMEOUT_MS,
    });
  }

  /** The JSON of the answer, or undefined if it has no body. */
  async #ask(
    host: string,
    method: string,
    path: string,
    signal: AbortSignal,
    body?: unknown,
    { active = true, ...limits }: { readonly active?: boolean; readonly timeoutMs?: number } = {},
  ): Promise<unknown> {
    const peer = this.#cluster.member(host)?.peer;
    if (peer === undefined || (active && this.address(host) === undefined)) {
      throw new VirtxError("unreachable", msg`${cannotAsk(peer ?? host, path)}: it is not active`);
    }
    return await this.#client.askJson(peer, {
      method,
      path,
      signal,
      ...limits,
      ...body instanceof Uint8Array
        ? { body: body as FileChunk["data"], isBinary: true }
        : { body: body === undefined ? undefined : JSON.stringify(body) },
    });
  }
}

function arrivalPath(vm: string): string {
  return ARRIVAL_PATH.replace("{uuid}", vm);
}
