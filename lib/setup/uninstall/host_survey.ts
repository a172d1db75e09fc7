// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import type { HostItem } from "../../client/hosts.ts";
import type { AnswerOf, Route } from "../../client/routes.ts";
import type { VmDetails, VmItem } from "../../client/vms.ts";
import { loadConfig } from "../../daemon/config.ts";
import type { TrackedOperation } from "../../model/api.gen.ts";
import { VirtxError } from "../../model/error.ts";
import { allDisks, type Disk } from "../../model/vm.ts";
import { mapConcurrently } from "../../std/concurrently.ts";
import { askLibvirt } from "../examination.ts";
import { readCredentials } from "../own_credentials.ts";

/** Requests at a time, so that a host with a thousand VMs still serves others. */
export const CONCURRENCY = 8;

/** The routes that list something, and need no argument. */
type ListRoute = Extract<Route, `GET /${string}`>;

/** What virtxd knows about this host and its cluster. Each list is read once, and only if it is needed. */
export class HostSurvey {
  readonly #answers = new Map<ListRoute, Promise<unknown>>();
  #definitions: Promise<readonly VmDetails[]> | undefined;

  private constructor(
    readonly cluster: Cluster,
    readonly self: HostItem,
    readonly others: readonly HostItem[],
    /** The VMs on this host. */
    readonly vms: readonly VmItem[],
    /** Whether the host has a certificate. Otherwise it has no tokens, accounts, secrets or remotes. */
    readonly isSecured: boolean,
  ) {}

  /** @throws VirtxError if virtxd or libvirt does not answer */
  static async begin(cluster: Cluster): Promise<HostSurvey> {
    const hosts = await cluster.hosts();
    const { libvirtUri } = (await loadConfig({ values: new Map() }, {})).values;
    const { uuid } = await askLibvirt(libvirtUri);
    const isSecured = await readCredentials() !== undefined;
    const self = hosts.find((host) => host.uuid === uuid);
    if (self === undefined) throw new VirtxError("unavailable", "virtxd does not list this host yet");
    const vms = await cluster.vms({ host: uuid });
    return new HostSurvey(cluster, self, hosts.filter((host) => host !== self), vms, isSecured);
  }

  /** The answer of a route without arguments. */
  get<R extends ListRoute>(route: R): Promise<AnswerOf<R>> {
    const call = this.cluster.call.bind(this.cluster) as (route: R) => Promise<AnswerOf<R>>;
    return this.#answers.getOrInsertComputed(route, () => call(route)) as Promise<AnswerOf<R>>;
  }

  /** Applies `pick` to the answer of a route that only secured hosts have. Other hosts have nothing. */
  async ifSecured<R extends ListRoute>(
    route: R,
    pick: (answer: AnswerOf<R>) => readonly string[],
  ): Promise<readonly string[]> {
    return this.isSecured ? pick(await this.get(route)) : [];
  }

  /** The VMs on this host, in detail. */
  definitions(): Promise<readonly VmDetails[]> {
    return this.#definitions ??= mapConcurrently(CONCURRENCY, this.vms, ({ uuid }) => this.cluster.vm(uuid));
  }

  /** The names of the VMs on this host that match. */
  async vmsWhere(matches: (vm: VmDetails) => unknown): Promise<readonly string[]> {
    return (await this.definitions()).filter(matches).map(({ def }) => def.name);
  }

  /** The names of the VMs on this host that have such a disk. */
  vmsWithDisk(matches: (disk: Disk) => unknown): Promise<readonly string[]> {
    return this.vmsWhere(({ def }) => allDisks(def).some(matches));
  }

  /** The names of those of these VMs that are on this host. */
  ownVms(uuids: Iterable<string>): readonly string[] {
    const wanted = new Set(uuids);
    return this.vms.filter(({ uuid }) => wanted.has(uuid)).map(({ name }) => name);
  }

  /** The names of the VMs on this host that have one of these problems. */
  async vmsWithProblem(...codes: readonly string[]): Promise<readonly string[]> {
    const { items } = await this.get("GET /problems");
    return this.ownVms(items.flatMap(({ code, subject }) => codes.includes(code) ? subject.uuid ?? [] : []));
  }

  async runningOperations(): Promise<readonly TrackedOperation[]> {
    const query = { host: this.self.uuid, state: "running" };
    return (await this.cluster.call("GET /operations", { query })).items;
  }

  /** Whether this host holds the cluster's CA. */
  async holdsCa(): Promise<boolean> {
    if (!this.isSecured) return false;
    return (await this.get("GET /cluster/ca")).holders.some(({ uuid }) => uuid === this.self.uuid);
  }
}
