// SPDX-License-Identifier: GPL-2.0-or-later
import type { Fields } from "../std/fields.ts";
import type { Cluster } from "./cluster.ts";
import { follow } from "./events.ts";
import { fieldsOf } from "./fields.ts";
import { type HostItem, hostNames, readHostItem } from "./hosts.ts";
import { readVmItem, type VmItem } from "./vms.ts";
import { byName } from "../std/by_name.ts";

/** The current hosts and VMs of the cluster: read once, and kept up to date by events. */
export class ClusterWatch {
  readonly #cluster: Cluster;
  readonly #signal: AbortSignal;
  #vms = new Map<string, VmItem>();
  #hosts = new Map<string, HostItem>();
  #names: ((uuid: string) => string) | undefined;
  /** Why the server is away, or undefined while it is connected. */
  lost: string | undefined;

  constructor(cluster: Cluster, signal: AbortSignal) {
    this.#cluster = cluster;
    this.#signal = signal;
  }

  /** All VMs, by name. */
  vms(): readonly VmItem[] {
    return [...this.#vms.values()].sort(byName);
  }

  vm(uuid: string): VmItem | undefined {
    return this.#vms.get(uuid);
  }

  /** The name of a host; see {@link hostNames}. */
  readonly hostName = (uuid: string): string => {
    this.#names ??= hostNames([...this.#hosts.values()]);
    return this.#names(uuid);
  };

  /**
   * Follows the events until the signal is aborted, and then throws its reason.
   * @param onChange is called with the UUIDs of the VMs that may have changed: all of them after the lists
   * were read
   */
  async follow(onChange: (uuids: readonly string[]) => void): Promise<void> {
    await follow(this.#cluster.server, {
      query: { types: "host,vm" },
      signal: this.#signal,
      onOpen: async () => {
        this.lost = undefined;
        onChange(await this.#read());
      },
      onLost: (reason) => {
        this.lost = reason;
        onChange([]);
      },
      onEvent: async ({ type, data }) => {
        if (type === "resync") onChange(await this.#read());
        else onChange(this.#apply(type, fieldsOf(JSON.parse(data), `an event of type ${type}`)));
      },
    });
  }

  /** Reads the lists. Returns the VMs of the old and the new list. */
  async #read(): Promise<readonly string[]> {
    const before = [...this.#vms.keys()];
    const [vms, hosts] = await Promise.all([this.#cluster.vms(), this.#cluster.hosts()]);
    this.#vms = new Map(vms.map((vm) => [vm.uuid, vm]));
    this.#hosts = new Map(hosts.map((host) => [host.uuid, host]));
    this.#names = undefined;
    return [...new Set([...before, ...this.#vms.keys()])];
  }

  /** Applies an event. Returns the VMs that it is about. */
  #apply(type: string, item: Fields): readonly string[] {
    const uuid = item.text("uuid");
    const removed = item.raw("removed") === true;
    if (type === "vm") {
      if (removed) this.#vms.delete(uuid);
      else this.#vms.set(uuid, readVmItem(item));
      return [uuid];
    }
    if (type === "host") {
      if (removed) this.#hosts.delete(uuid);
      else this.#hosts.set(uuid, readHostItem(item));
      this.#names = undefined;
    }
    return [];
  }
}
