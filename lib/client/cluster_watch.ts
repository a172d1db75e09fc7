// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "./cluster.ts";
import { contentOf, follow, type ServerEvent } from "./events.ts";
import { type HostItem, hostNames } from "./hosts.ts";
import type { VmItem } from "./vms.ts";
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
      onEvent: async (event) => onChange(event.type === "resync" ? await this.#read() : this.#apply(event)),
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
  #apply(event: ServerEvent): readonly string[] {
    const content = contentOf(event);
    if (content.kind === "vm") {
      this.#vms.set(content.vm.uuid, content.vm);
      return [content.vm.uuid];
    }
    if (content.kind === "removed" && event.type === "vm") {
      this.#vms.delete(content.uuid);
      return [content.uuid];
    }
    if (content.kind === "removed") this.#hosts.delete(content.uuid);
    if (content.kind === "host") this.#hosts.set(content.host.uuid, content.host);
    this.#names = undefined;
    return [];
  }
}
