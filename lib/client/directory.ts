// SPDX-License-Identifier: GPL-2.0-or-later
import type { TrashedVm } from "../model/api.gen.ts";
import { bringsVmBack } from "../model/storage/trash.ts";
import { HostState } from "../model/enums.ts";
import { isNotFound, VirtxError } from "../model/error.ts";
import { isUuid } from "../model/uuid.ts";
import type { Cluster } from "./cluster.ts";
import { type HostItem, hostNames } from "./hosts.ts";
import { exactMatch } from "./resolve.ts";
import type { VmItem } from "./vms.ts";
import { runstateWord } from "./words.ts";
import { findRemoteVm, remoteVmsOf } from "./remote_vms.ts";
import { ifAnswered } from "./optional.ts";
import { atRemoteText } from "../model/definition/remote_vm.ts";
import { once } from "../std/once.ts";

/** Hung storage must not block a command that only checks a prefix against deleted VMs. */
export const DELETED_LOOKUP_MS = 5_000;
/** What every server takes as a filter. */
const PLAIN_NAME = /^[\w.-]{1,255}$/;

/** The VMs and hosts of the cluster, read once, to find them by the names that users give. */
export interface Directory {
  readonly vms: readonly VmItem[];
  readonly hosts: readonly HostItem[];
  readonly hostName: (uuid: string) => string;
  /**
   * Finds a VM; see Cluster.resolve. host/name works, too, and so does its name in libvirt if no VM is called
   * so. The name of a deleted VM is never taken for a prefix, or for a name in libvirt.
   */
  readonly vm: (ref: string) => Promise<VmItem>;
  /** The same without prefixes. Undefined if no VM is called so. */
  readonly exactVm: (ref: string) => Promise<VmItem | undefined>;
  readonly host: (ref: string) => Promise<HostItem>;
  /** Throws `unavailable` if the VM that was not found may be on a host that is missing from the list. */
  readonly requireComplete: (ref: string) => void;
}

export type Finder = Pick<Directory, "hosts" | "hostName" | "host" | "vm">;

/** Reads the lists of VMs and hosts. @param known all hosts, if they were read already */
export async function directoryOf(cluster: Cluster, known?: readonly HostItem[]): Promise<Directory> {
  const [{ items: vms, incomplete }, hosts] = await Promise.all([cluster.vmList(), known ?? cluster.hosts()]);
  const hostName = hostNames(hosts);
  const distinction = {
    path: ({ host, name }: VmItem) => `${hostName(host)}/${name}`,
    about: ({ runstate }: VmItem) => runstateWord(runstate),
  };
  let deleted: Promise<readonly string[]> | undefined;
  const wasDeleted = async (ref: string): Promise<boolean> =>
    (await (deleted ??= deletedNames(cluster, vms))).some((name) => ref === name || ref.endsWith(`/${name}`));
  const remoteVms = once(() => ifAnswered(remoteVmsOf(cluster, { timeoutMs: DELETED_LOOKUP_MS })));
  const whereAway = async (ref: string): Promise<string | undefined> => {
    const away = findRemoteVm(ref, await remoteVms() ?? []);
    return away && atRemoteText(away);
  };
  const exactVm = async (ref: string) => {
    const exact = exactMatch(ref, vms, "VM", distinction);
    if (exact !== undefined) return exact;
    const named = await namedInLibvirt(ref, cluster, hosts);
    const candidates = vms.filter(({ uuid }) => named.has(uuid)).map((vm) => ({ ...vm, name: ref, vm }));
    // A VM of another tool keeps its name in libvirt when it is renamed.
    if (candidates.length === 0 || await wasDeleted(ref)) return undefined;
    const about = ({ vm }: { vm: VmItem }) => `${vm.name}  ${runstateWord(vm.runstate)}`;
    return exactMatch<VmItem & { vm: VmItem }>(ref, candidates, "VM", { path: distinction.path, about })?.vm;
  };
  const requireComplete = (ref: string) => {
    if (incomplete === undefined) return;
    throw new VirtxError(
      "unavailable",
      `There is no VM ${JSON.stringify(ref)} that is known; but ${incomplete}`,
    );
  };
  const vm = async (ref: string) => {
    const elsewhere = async () =>
      await whereAway(ref) ?? (await wasDeleted(ref) ? "it was deleted" : undefined);
    try {
      return await exactVm(ref) ?? await cluster.resolve(ref, vms, "VM", { ...distinction, elsewhere });
    } catch (error) {
      if (!isNotFound(error)) throw error;
      requireComplete(ref);
      const absence = `There is no VM ${JSON.stringify(ref)}`;
      const [where, trashed] = await Promise.all([whereAway(ref), trashedVm(cluster, ref, vms)]);
      if (where) throw new VirtxError("no_such_vm", `${absence} here: ${where}`);
      if (trashed === undefined) throw error;
      const way = `virtx trash restore ${trashed.id}`;
      throw new VirtxError(
        "no_such_vm",
        `${absence}: it was deleted; to get it back from the trash, run ${way}`,
      );
    }
  };
  return { vms, hosts, hostName, vm, exactVm, host: (ref) => cluster.findHost(ref, hosts), requireComplete };
}

/** The names of deleted VMs in the trash or known to a feature, as far as the server can list those. */
export async function deletedNames(cluster: Cluster, vms: readonly VmItem[]): Promise<readonly string[]> {
  const options = { timeoutMs: DELETED_LOOKUP_MS };
  const none = (error: unknown) => error instanceof VirtxError ? [] : Promise.reject(error);
  const [trash, ...others] = await Promise.all([
    cluster.call("GET /trash", options).then(({ items }) => items, none),
    ...cluster.deletedVmSources.map((list) => list(cluster, DELETED_LOOKUP_MS).catch(none)),
  ]);
  const existing = new Set(vms.map(({ uuid }) => uuid));
  return [...trash, ...others.flat().map(({ uuid, name }) => ({ vm: uuid, name }))]
    .filter(({ vm, name }) => name !== "" && !existing.has(vm)).map(({ name }) => name);
}

/** The latest entry of the trash that would bring back the VM with this name or UUID. */
async function trashedVm(
  cluster: Cluster,
  ref: string,
  vms: readonly VmItem[],
): Promise<TrashedVm | undefined> {
  if (ref === "") return undefined;
  const trash = await ifAnswered(cluster.call("GET /trash", { timeoutMs: DELETED_LOOKUP_MS }));
  return trash?.items.findLast((entry) =>
    bringsVmBack(entry) && [entry.name, entry.vm].includes(ref) && vms.every(({ uuid }) => uuid !== entry.vm)
  );
}

/** The UUIDs of the VMs that have this name in any host's libvirt. Hosts that do not answer are ignored. */
async function namedInLibvirt(
  name: string,
  cluster: Cluster,
  hosts: readonly HostItem[],
): Promise<ReadonlySet<string>> {
  if (name === "") return new Set();
  const active = hosts.filter(({ cstate }) => cstate === HostState.active);
  const found = await Promise.all(active.map(async ({ uuid }) => {
    try {
      return (await cluster.call("GET /hosts/{uuid}/domains", { uuid, query: { name } })).items;
    } catch (error) {
      if (error instanceof VirtxError) return [];
      throw error;
    }
  }));
  return new Set(found.flat().map(({ uuid }) => uuid));
}

/** The VM with exactly this name, if there is just one. It spares the list of all VMs. */
export async function uniquelyNamed(cluster: Cluster, name: string): Promise<VmItem | undefined> {
  if (!PLAIN_NAME.test(name) || isUuid(name)) return undefined;
  const named = (await cluster.vms({ name })).filter((vm) => vm.name === name);
  return named.length === 1 ? named[0] : undefined;
}

/** A {@link Directory} that only lists all VMs if these references are more than one exact name. */
export async function finderFor(cluster: Cluster, refs: readonly string[]): Promise<Finder> {
  if (refs.length > 1) return await directoryOf(cluster);
  const [named, hosts] = await Promise.all([uniquelyNamed(cluster, refs[0] ?? ""), cluster.hosts()]);
  return {
    hosts,
    hostName: hostNames(hosts),
    host: (ref) => cluster.findHost(ref, hosts),
    vm: async (ref) => ref === named?.name ? named : await (await directoryOf(cluster, hosts)).vm(ref),
  };
}

/** Finds a VM, and the names of hosts with it. */
export async function findVm(
  cluster: Cluster,
  ref: string,
): Promise<VmItem & { readonly hostName: (uuid: string) => string }> {
  const directory = await finderFor(cluster, [ref]);
  return { ...await directory.vm(ref), hostName: directory.hostName };
}
