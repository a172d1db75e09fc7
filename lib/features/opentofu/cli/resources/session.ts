// SPDX-License-Identifier: GPL-2.0-or-later
import {
  idOf,
  type Kind,
  type OpenKind,
  openSite,
  type Planned,
  type Site,
} from "../../../../cli/apply/kind.ts";
import type { ChangeOptions } from "../../../../cli/changes/change.ts";
import { Tracker } from "../../../../cli/changes/tracker.ts";
import type { Context } from "../../../../cli/core/command.ts";
import { Input } from "../../../../cli/core/input.ts";
import { Cluster } from "../../../../client/cluster.ts";
import { addressesOf } from "../../../../client/guest.ts";
import type { AnswerOf } from "../../../../client/routes.ts";
import { ifAnswered } from "../../../../client/optional.ts";
import type { VmDetails, VmItem } from "../../../../client/vms.ts";
import { Mutex } from "../../../../std/mutex.ts";
import { once } from "../../../../std/once.ts";
import { Creations } from "./creations.ts";
import type { Run } from "./run.ts";
import { VmFiles } from "../../../../cli/apply/vm_file.ts";
import { vmAtRemote } from "../../../../cli/apply/vm_names.ts";
import { VirtxError } from "../../../../model/error.ts";
import { atRemoteText, RELEASE_HINT } from "../../../../model/definition/remote_vm.ts";

/** The flags of apply. A VM in the trash is never restored in place of a new one. */
export function applyFlags(forceAfter?: string): Input {
  const flags = new Map([["no-restore", [""]]]);
  if (forceAfter !== undefined) flags.set("force-after", [forceAfter]);
  return new Input("provider", new Map(), flags);
}

type Holder = AnswerOf<"GET /networks/{name}/addresses">["items"][number];
type ListRoute = "GET /images" | "GET /networks";

/** The cluster between two changes. Each list is read once, however many resources ask. */
export class View {
  readonly files: VmFiles;
  readonly #vms: ReadonlyMap<string, VmItem>;
  readonly #vmsByName: ReadonlyMap<string, readonly VmItem[]>;
  readonly #kinds = new Map<Kind, OpenKind>();
  readonly #lists = new Map<ListRoute, Promise<unknown>>();
  readonly #addresses = new Map<string, Promise<ReadonlyMap<string, readonly string[]> | undefined>>();
  readonly #holders = new Map<string, Promise<ReadonlyMap<string, readonly Holder[]> | undefined>>();
  readonly #heldVms = new Map<string, () => Promise<VmDetails>>();
  /** For planners that only compare, and so need no free paths for new disks. */
  readonly #comparing: Site;

  constructor(readonly site: Site) {
    site.cluster.server.acceptsLosses = true; // OpenTofu has its plan confirmed, which warns of them
    const cluster = Object.assign(new Cluster(site.cluster.server), {
      sizedVm: (uuid: string) => this.#heldVms.get(uuid)?.() ?? site.cluster.sizedVm(uuid),
      verdictOn: () => Promise.resolve({ host: "", name: "", fits: true, obstacles: [], warnings: [] }),
    });
    this.#comparing = { ...site, cluster };
    this.files = new VmFiles(site);
    this.#vms = new Map(site.directory.vms.map((vm) => [vm.uuid, vm]));
    this.#vmsByName = Map.groupBy(site.directory.vms, ({ name }) => name);
  }

  vm(uuid: string): VmItem | undefined {
    return this.#vms.get(uuid);
  }

  vmsNamed(name: string): readonly VmItem[] {
    return this.#vmsByName.get(name) ?? [];
  }

  /** @param ref a name or UUID @throws VirtxError vm_at_remote */
  requireNotAtRemote(ref: string): void {
    const vm = vmAtRemote(ref, this.site);
    if (vm) {
      throw new VirtxError(
        "vm_at_remote",
        `${atRemoteText(vm)}; switch it back first, or ${RELEASE_HINT.text}`,
      );
    }
  }

  list<R extends ListRoute>(route: R): Promise<AnswerOf<R>> {
    const answer = this.#lists.getOrInsertComputed(route, () => this.site.cluster.call<ListRoute>(route));
    return answer as Promise<AnswerOf<R>>;
  }

  /**
   * The planner of a kind, which finds objects by name.
   * @param uuid of the VM that is meant. Other VMs of its name are hidden
   * @param own what is not shared with other resources
   */
  open(kind: Kind, uuid?: string, own?: Partial<Site>): OpenKind {
    const vm = this.vm(uuid ?? "");
    if (vm !== undefined && this.vmsNamed(vm.name).length > 1) {
      const vms = this.site.directory.vms.filter((other) => other === vm || other.name !== vm.name);
      return kind.open({ ...this.site, ...own, directory: { ...this.site.directory, vms } });
    }
    if (own !== undefined) return kind.open({ ...this.site, ...own });
    return this.#kinds.getOrInsertComputed(kind, () => kind.open(this.#comparing));
  }

  /** Until it is disposed, all comparisons use one reading of the VM. */
  hold(uuid: string): Disposable {
    this.#heldVms.set(uuid, once(() => this.site.cluster.sizedVm(uuid)));
    return { [Symbol.dispose]: () => void this.#heldVms.delete(uuid) };
  }

  /** What a managed network has assigned to a VM. Any host knows that. Undefined if it does not tell. */
  async assignedTo(uuid: string, network: string): Promise<readonly Holder[] | undefined> {
    const byVm = await this.#holders.getOrInsertComputed(network, async (name) => {
      const answer = await ifAnswered(this.site.cluster.call("GET /networks/{name}/addresses", { name }));
      return answer && Map.groupBy(answer.items, ({ vm }) => vm);
    });
    return byVm && (byVm.get(uuid) ?? []);
  }

  /** The addresses of a VM's guest. Undefined if its host does not answer. */
  async addressesOf({ uuid, host }: VmItem): Promise<readonly string[] | undefined> {
    const onHost = await this.#addresses.getOrInsertComputed(host, async () => {
      let hasAnswered = true;
      const vms = this.site.directory.vms.filter((vm) => vm.host === host);
      const addresses = await addressesOf(this.site.cluster, vms, () => hasAnswered = false);
      return hasAnswered ? addresses : undefined;
    });
    return onHost && (onHost.get(uuid) ?? []);
  }
}

/** What the resources of one run share. The client starts the provider anew for each plan and each apply. */
export class Session implements AsyncDisposable {
  readonly creations: Creations;
  /** Each new VM is placed with those before it in view. */
  readonly placement = new Mutex();
  /** The UUIDs and IDs of the objects that were refreshed. */
  readonly refreshed = new Set<string>();
  /** By their future names: the UUIDs of VMs that are renamed or replaced, and placeholders for new ones. */
  readonly plannedVms = new Map<string, string>();
  /** A viewer can look for drift, but may not send dry runs. */
  readonly isViewer = once(async () => (await this.cluster.call("GET /whoami")).role === "viewer");
  readonly #planned = new Map<string, Planned>();
  readonly #held = new AsyncDisposableStack();
  #view: Promise<View> | undefined;

  private constructor(readonly options: ChangeOptions, readonly kinds: readonly Kind[], readonly run: Run) {
    const { context, cluster, tracker } = options;
    this.#held.use(cluster.server);
    this.#held.use(tracker);
    // The tracker would give up at Ctrl-C, without waiting for the client's request to stop.
    this.#held.use(context.interrupts.divert(() => {}));
    this.creations = new Creations(context.env);
  }

  /** Takes the ownership of the cluster's server. */
  static async start(outer: Context, cluster: Cluster, kinds: readonly Kind[], run: Run): Promise<Session> {
    const options = { ...outer.options, quiet: true };
    const context: Context = { ...outer, options, cluster: () => Promise.resolve(cluster) };
    const tracker = await Tracker.start(context, cluster, []);
    return new Session({ context, cluster, tracker, noWait: false }, kinds, run);
  }

  get cluster(): Cluster {
    return this.options.cluster;
  }

  get signal(): AbortSignal {
    return this.options.context.signal;
  }

  /** The cluster as it was read after the last change. */
  view(): Promise<View> {
    return this.#view ??= openSite(this.options.context, applyFlags(), () => {}).then((site) =>
      new View(site)
    );
  }

  /** The cluster as it is now. */
  freshView(): Promise<View> {
    this.#view = undefined;
    return this.view();
  }

  /**
   * The steps that are planned but not applied, in the order of their kinds. The client plans a resource
   * after those that it refers to, so the cluster's checks can make allowance for them.
   */
  get planned(): Map<string, Planned> {
    const steps = Map.groupBy(this.#planned, ([, step]) => step.kind);
    return new Map(this.kinds.flatMap(({ name }) => steps.get(name) ?? []));
  }

  addPlanned(step: Planned): void {
    this.#planned.set(idOf(step), step);
  }

  removePlanned(kind: string, name: string): void {
    this.#planned.delete(idOf({ kind, name }));
    if (kind === "vm") this.plannedVms.delete(name);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#held.disposeAsync();
  }
}
