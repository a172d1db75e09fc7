// SPDX-License-Identifier: GPL-2.0-or-later
import type { Reply, RequestOptions } from "../http/client.ts";
import { HEADERS } from "../http/headers.ts";
import type { DefinitionVerdict, Recertification, VmRunstate } from "../model/api.gen.ts";
import { isAway, VirtxError } from "../model/error.ts";
import { withSizes } from "../model/storage/disk_sizes.ts";
import { type HostDetails, hostDetails, type HostItem, hostItem } from "./hosts.ts";
import { type OperationItem, operationItem } from "./operations.ts";
import { readAnswer, readAs } from "./read.ts";
import { type Named, type ObjectKind, type PrefixGuard, resolve, type ResolveOptions } from "./resolve.ts";
import {
  type AnswerOf,
  type ApiRequest,
  type Arguments,
  type QueryOf,
  requestFor,
  type Route,
} from "./routes.ts";
import type { Server } from "./server.ts";
import { type PoolList, poolList } from "./storage.ts";
import { CHANGE_MS, TIMEOUTS_MS } from "./timeouts.ts";
import { type VmDetails, vmDetails, type VmItem, vmItem } from "./vms.ts";

/** A list of operations, and the active hosts whose operations are missing, with the reasons. */
export interface OperationList {
  readonly items: readonly OperationItem[];
  readonly missing: AnswerOf<"GET /operations">["missing"];
}

/** A fault of a host, or one that it knows of another host. */
export interface Fault {
  /** A description, for people. */
  readonly reason: string;
  /** Whether it is a fault of another host. The list of hosts shows these as well. */
  readonly elsewhere: boolean;
  /** Whether it has no bearing on whether the hosts agree. */
  readonly isUnrelated?: boolean;
}

/** Lists deleted VMs that have left something outside the trash. It may include existing ones. */
export type DeletedVmSource = (cluster: Cluster, timeoutMs: number) => Promise<readonly Named[]>;

/** The typed client of a virtxd cluster. Failures are VirtxErrors. */
export class Cluster {
  readonly #guard: PrefixGuard | undefined;
  #onlyCreates = false;

  /** @param guard decides on prefixes of names. Without it, only exact names are found */
  constructor(
    readonly server: Server,
    guard?: PrefixGuard,
    readonly deletedVmSources: readonly DeletedVmSource[] = [],
  ) {
    this.#guard = guard;
  }

  /** A client whose changes never replace an object. */
  onlyCreating(): Cluster {
    const cluster = new Cluster(this.server, this.#guard, this.deletedVmSources);
    cluster.#onlyCreates = true;
    return cluster;
  }

  /** Calls a route, and returns its checked answer. */
  async call<R extends Route>(route: R, ...input: Arguments<R, RequestOptions>): Promise<AnswerOf<R>> {
    return (await this.send(route, ...input)).body;
  }

  /** The same with the answer's status and headers. */
  async send<R extends Route>(
    route: R,
    ...input: Arguments<R, RequestOptions>
  ): Promise<Reply & { readonly body: AnswerOf<R> }> {
    const { method, path, body } = requestFor(route, ...input);
    const timeoutMs = TIMEOUTS_MS[route];
    const options: RequestOptions = input[0] ?? {};
    const reply = await this.server.request(method, path, body, {
      ...timeoutMs && { timeoutMs },
      ...options,
      ...this.#onlyCreates && method !== "GET" && { headers: { ...options.headers, "if-none-match": "*" } },
    });
    return { ...reply, body: readAnswer(route, reply.body) };
  }

  /** Finds the object that the user means, under the running command's rule for prefixes. */
  async resolve<T extends Named>(
    ref: string,
    all: readonly T[],
    what: ObjectKind,
    options: Omit<ResolveOptions<T>, "guard"> = {},
  ): Promise<T> {
    return await resolve(ref, all, what, { ...options, guard: this.#guard });
  }

  /** Resolves a host. @param hosts all hosts, if they were read already */
  async findHost(ref: string, hosts?: readonly HostItem[]): Promise<HostItem> {
    return await this.resolve(ref, hosts ?? await this.hosts(), "host");
  }

  /** Resolves hosts one by one, since each may need a confirmation. */
  async findHosts(refs: readonly string[], hosts: readonly HostItem[]): Promise<HostItem[]> {
    return await Array.fromAsync(refs, (ref) => this.findHost(ref, hosts));
  }

  async vms(query: QueryOf<"GET /vms"> = {}): Promise<readonly VmItem[]> {
    return (await this.vmList(query)).items;
  }

  /** The VMs, and why some may be missing from this very answer, or undefined if none is. */
  async vmList(
    query: QueryOf<"GET /vms"> = {},
  ): Promise<{ items: readonly VmItem[]; incomplete: string | undefined }> {
    const { body, headers } = await this.send("GET /vms", { query });
    return { items: body.items.map(vmItem), incomplete: headers.get(HEADERS.incomplete) ?? undefined };
  }

  async hosts(query: QueryOf<"GET /hosts"> = {}): Promise<readonly HostItem[]> {
    return (await this.call("GET /hosts", { query })).items.map(hostItem);
  }

  /** All faults that the answering host knows. */
  async faults(query: QueryOf<"GET /readyz"> = {}): Promise<readonly Fault[]> {
    try {
      const { degraded, elsewhere = [], unrelated = [] } = await this.call("GET /readyz", { query });
      return degraded.map((reason) => ({
        reason,
        elsewhere: elsewhere.includes(reason),
        ...unrelated.includes(reason) && { isUnrelated: true },
      }));
    } catch (error) {
      if (error instanceof VirtxError && error.kind === "unavailable") {
        return [{ reason: error.message, elsewhere: false }];
      }
      if (error instanceof VirtxError && error.kind === "unimplemented") return []; // a host of the prototype
      throw error;
    }
  }

  async vm(uuid: string): Promise<VmDetails> {
    const { body, headers } = await this.send("GET /vms/{uuid}", { uuid });
    return vmDetails(body, headers.get("etag") ?? undefined);
  }

  /** For commands that copy, export or compare a definition. It waits for slow storage. */
  async sizedVm(uuid: string): Promise<VmDetails> {
    return await withSizes(await this.vm(uuid), () => this.call("GET /vms/{uuid}/disks", { uuid }));
  }

  async host(uuid: string): Promise<HostDetails> {
    return hostDetails(await this.call("GET /hosts/{uuid}", { uuid }));
  }

  /** The host and the state of a VM, which every server knows. */
  async whereabouts(uuid: string): Promise<VmRunstate> {
    return await this.call("GET /vms/{uuid}/runstate", { uuid });
  }

  async operation(id: string): Promise<OperationItem> {
    return operationItem(await this.call("GET /operations/{uuid}", { uuid: id }));
  }

  async operations(query: QueryOf<"GET /operations"> = {}): Promise<OperationList> {
    const { items, missing } = await this.call("GET /operations", { query });
    return { items: items.map(operationItem), missing };
  }

  /** The pools of files. */
  async storage(query: QueryOf<"GET /storage"> = {}, options: RequestOptions = {}): Promise<PoolList> {
    return poolList(await this.call("GET /storage", { query, ...options }));
  }

  /** The certificates of the cluster's authorities, as PEM. */
  async authorities(options: Omit<RequestOptions, "timeoutMs"> = {}): Promise<string> {
    return await this.server.follow("/cluster/authority", (response) => response.text(), options);
  }

  /** How far the authority is replaced. Undefined if it is not, or if no host can tell. */
  async recertification(): Promise<Recertification | undefined> {
    try {
      const found = await this.call("GET /cluster/recertification");
      return found.phase === "none" ? undefined : found;
    } catch (error) {
      // A token for certain hosts may not ask about the whole cluster.
      const isUnknown = error instanceof VirtxError &&
        ["not_found", "unimplemented", "denied"].includes(error.kind);
      if (isAway(error) || isUnknown) return undefined;
      throw error;
    }
  }

  /** Asks whether a host would accept a request that creates or updates a VM. Changes nothing. */
  async verdictOn(request: ApiRequest, options?: RequestOptions): Promise<DefinitionVerdict> {
    return readAs("DefinitionVerdict", (await this.dryRun(request, options)).body);
  }

  /** Sends a change as a dry run. */
  async dryRun({ method, path, body }: ApiRequest, options: RequestOptions = {}): Promise<Reply> {
    return await this.server.request(
      method,
      `${path}${path.includes("?") ? "&" : "?"}dry_run=true`,
      body,
      options,
    );
  }

  /**
   * Requests a change. The server answers when it is done, or earlier if the `prefer` header allows that. The
   * key lets it recognise the request if the answer is lost and the transport sends it again.
   */
  async change({ method, path, body = null }: ApiRequest, options: RequestOptions = {}): Promise<Reply> {
    return await this.server.request(method, path, body, {
      timeoutMs: CHANGE_MS,
      ...options,
      headers: { "idempotency-key": crypto.randomUUID(), ...options.headers },
    });
  }
}
