// SPDX-License-Identifier: GPL-2.0-or-later
import { HostState } from "../model/enums.ts";
import { isNotFound, VirtxError } from "../model/error.ts";
import type { Cluster } from "./cluster.ts";
import { type HostItem, hostNames } from "./hosts.ts";
import { type Distinction, resolve } from "./resolve.ts";
import type { VmItem } from "./vms.ts";
import { runstateWord } from "./words.ts";

/** The VMs and hosts of the cluster, read once, to find them by the names that users give. */
export interface Directory {
  readonly vms: readonly VmItem[];
  readonly hosts: readonly HostItem[];
  readonly hostName: (uuid: string) => string;
  /**
   * Finds a VM; see {@link resolve}. host/name works, too, and so does its name in libvirt if no VM is called
   * so.
   */
  readonly vm: (ref: string, options?: Pick<Distinction<VmItem>, "isUnasked">) => Promise<VmItem>;
  readonly host: (ref: string, options?: Pick<Distinction<HostItem>, "isUnasked">) => HostItem;
}

/** Reads the lists of VMs and hosts. */
export async function directoryOf(cluster: Cluster): Promise<Directory> {
  const [{ items: vms, incomplete }, hosts] = await Promise.all([cluster.vmList(), cluster.hosts()]);
  const hostName = hostNames(hosts);
  const distinction = {
    path: ({ host, name }: VmItem) => `${hostName(host)}/${name}`,
    about: ({ runstate }: VmItem) => runstateWord(runstate),
  };
  return {
    vms,
    hosts,
    hostName,
    vm: async (ref, options) => {
      try {
        return resolve(ref, vms, "VM", { ...distinction, ...options });
      } catch (error) {
        if (!isNotFound(error)) throw error;
        const named = await namedInLibvirt(ref, cluster, hosts);
        const candidates = vms.filter(({ uuid }) => named.has(uuid)).map((vm) => ({
          ...vm,
          name: ref,
          title: vm.name,
        }));
        if (candidates.length > 0) {
          const { title, ...vm } = resolve(ref, candidates, "VM", {
            path: distinction.path,
            about: ({ title, runstate }) => `${title}  ${runstateWord(runstate)}`,
          });
          return { ...vm, name: title };
        }
        if (incomplete === undefined) throw error;
        const message = `There is no VM ${JSON.stringify(ref)} that is known; but ${incomplete}`;
        throw new VirtxError("unavailable", message, { cause: error });
      }
    },
    host: (ref, options) => resolve(ref, hosts, "host", options),
  };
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
      return await cluster.domains(uuid, name);
    } catch (error) {
      if (error instanceof VirtxError) return [];
      throw error;
    }
  }));
  return new Set(found.flat());
}

/** Finds a VM, and the names of hosts with it. */
export async function findVm(
  cluster: Cluster,
  ref: string,
): Promise<VmItem & { readonly hostName: (uuid: string) => string }> {
  const directory = await directoryOf(cluster);
  return { ...await directory.vm(ref), hostName: directory.hostName };
}
