// SPDX-License-Identifier: GPL-2.0-or-later
import { HostState } from "../../model/enums.ts";
import { virtxdAway } from "../../model/cluster/host_condition.ts";
import { type Role, ROLES } from "../../model/access/principal.ts";
import { isInScope, type Scoped } from "../../model/access/vm_scope.ts";
import type { Changes, HostRow, Link, News, Operation, TabMessage, VmRow } from "./messages.ts";
import { Observable } from "./observable.ts";

/** Orders names as people do: web2 before web10. */
export const compareNames = new Intl.Collator("en", { numeric: true }).compare;

/** The cluster as the worker has told it. Nothing else changes it, so the page shows no wishes. */
class Cluster {
  link: Link = { state: "connecting" };
  /** Grows each time the lists were read again. What was fetched before may be old then. */
  epoch = 0;
  readonly vms = new Map<string, VmRow>();
  readonly hosts = new Map<string, HostRow>();
  readonly operations = new Map<string, Operation>();
  /** The names of VMs that the list does not have yet, or no longer. */
  readonly otherNames = new Map<string, string>();
  /** Sorting 10,000 names takes long, so it is only done when one comes, goes or changes. */
  #sorted: { readonly vms: VmRow[]; readonly places: ReadonlyMap<string, number> } | undefined;
  #latest: readonly Operation[] | undefined;
  #underWay: readonly Operation[] | undefined;

  apply({ link, isWhole, vms, hosts, operations }: News): void {
    this.link = link;
    this.#underWay = undefined;
    if (isWhole) {
      this.epoch++;
      this.#sorted = this.#latest = undefined;
      for (const table of [this.vms, this.hosts, this.operations]) table.clear();
    }
    for (const [uuid, vm] of vms) {
      const old = this.vms.get(uuid);
      const place = this.#sorted?.places.get(uuid);
      if (this.#sorted && place !== undefined && vm && vm.name === old?.name) this.#sorted.vms[place] = vm;
      else this.#sorted = undefined;
      if (old && !vm) this.otherNames.set(uuid, old.name);
    }
    for (const operation of operations.values()) {
      if (operation?.vmname && (operation.op === "VmDelete" || !this.otherNames.has(operation.vm))) {
        this.otherNames.set(operation.vm, operation.vmname);
      }
    }
    if (operations.size > 0) this.#latest = undefined;
    change(this.vms, vms);
    change(this.hosts, hosts);
    change(this.operations, operations);
  }

  get isLive(): boolean {
    return this.link.state === "live";
  }

  /** Whether it is a single host, which has no use for the parts of a cluster. */
  get isAlone(): boolean {
    return this.hosts.size < 2;
  }

  /** The time by the host's clock. */
  get now(): number {
    return Date.now() + (this.link.skewMs ?? 0);
  }

  get vmsByName(): readonly VmRow[] {
    if (this.#sorted === undefined) {
      const vms = [...this.vms.values()].sort((a, b) => compareNames(a.name, b.name));
      this.#sorted = { vms, places: new Map(vms.map(({ uuid }, place) => [uuid, place])) };
    }
    return this.#sorted.vms;
  }

  get hostsByName(): readonly HostRow[] {
    return [...this.hosts.values()].sort((a, b) => compareNames(a.name, b.name));
  }

  /** All operations, the latest first. */
  get latest(): readonly Operation[] {
    return this.#latest ??= [...this.operations.values()].sort((a, b) => b.started - a.started);
  }

  /** The operations that are known to go on. */
  get underWay(): readonly Operation[] {
    return this.#underWay ??= this.latest.filter((operation) => this.isUnderWay(operation));
  }

  hostName(uuid: string): string {
    return this.hosts.get(uuid)?.name ?? uuid.slice(0, 8);
  }

  vmName(uuid: string): string {
    return this.vms.get(uuid)?.name ?? this.otherNames.get(uuid) ?? uuid.slice(0, 8);
  }

  /** Whether virtxd on a host can be asked. */
  answers(uuid: string): boolean {
    const host = this.hosts.get(uuid);
    return host?.cstate === HostState.active && !virtxdAway(host.conditions);
  }

  /** Whether an operation is known to go on. That of a host which is away may have ended in any way. */
  isUnderWay({ state, host }: Operation): boolean {
    return state === "running" && this.answers(host);
  }

  /** Whether the user has at least this role. */
  may(role: Role): boolean {
    return ROLES.indexOf(this.link.user?.role ?? "viewer") >= ROLES.indexOf(role);
  }

  /** Whether the user's scope is more than a choice of hosts. */
  get isTeam(): boolean {
    const { name, custom, limits } = this.link.user?.scope ?? {};
    return (name ?? custom ?? limits) !== undefined;
  }

  /** Whether a VM is in the user's scope. */
  isOwn({ name, host, customs: custom }: VmRow): boolean {
    return isInScope({ name, host, custom }, this.link.user?.scope ?? {});
  }

  /** Whether the user may change a VM and open its consoles. */
  mayOperate(vm: VmRow): boolean {
    return this.may("operator") && this.isOwn(vm);
  }

  /** Backups and trash belong to their VM, and after its deletion to what they recorded of it. */
  mayRestore(vm: string, recorded: Scoped): boolean {
    const row = this.vms.get(vm);
    if (row) return this.mayOperate(row);
    return this.may("operator") && isInScope({ host: "", ...recorded }, this.link.user?.scope ?? {});
  }
}

function change<T>(table: Map<string, T>, changes: Changes<T>): void {
  for (const [id, entry] of changes) {
    if (entry === undefined) table.delete(id);
    else table.set(id, entry);
  }
}

export const cluster = new Cluster();
/** Is set whenever {@link cluster} has changed. */
export const clusterChange = new Observable<void>(undefined);

let worker: Pick<MessagePort, "postMessage"> | undefined;

/** Tells the worker, and so all tabs, that the user has signed in or out. */
export function reconnect(): void {
  worker?.postMessage("reconnect" satisfies TabMessage);
}

interface TrustedTypes {
  createPolicy(name: string, rules: { createScriptURL(): string }): { createScriptURL(url: ""): string };
}

/** Starts the worker, or joins the one of another tab. */
export function connect(): void {
  const path = "/ui/files/worker.js";
  const { trustedTypes } = globalThis as { trustedTypes?: TrustedTypes };
  const url = trustedTypes?.createPolicy("worker", { createScriptURL: () => path }).createScriptURL("") ??
    path;
  // The name of this file has a hash. So after an upgrade, new tabs do not join the worker of old ones.
  const options = { type: "module", name: import.meta.url } as const;
  const port = "SharedWorker" in globalThis ? new SharedWorker(url, options).port : new Worker(url, options);
  port.onmessage = ({ data }: MessageEvent<News>) => {
    cluster.apply(data);
    clusterChange.set();
  };
  worker = port;
  addEventListener("pagehide", () => port.postMessage("leave" satisfies TabMessage));
  // A page that comes back from the browser's history has missed news.
  addEventListener("pageshow", ({ persisted }) => persisted && location.reload());
}
