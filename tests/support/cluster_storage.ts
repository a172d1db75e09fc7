// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostRecord, HostRecords } from "../../lib/registry/host_record.ts";
import type { Registry } from "../../lib/registry/registry.ts";
import type { KnownHostsOptions } from "../../lib/vm/ownership/known_hosts.ts";
import { testDomainXml } from "./test_driver.ts";
import type { VirtualTime } from "./virtual_time.ts";

const ACCESS_MS = 5;

interface Stored {
  readonly generation: number;
  /** Undefined if the host was removed. */
  readonly value: HostRecord | undefined;
  readonly at: number;
}

/**
 * The shared storage of a simulated cluster, as far as KnownHosts uses it. It is in memory, since real files
 * do not follow virtual time.
 */
export class SimStorage {
  readonly #time: VirtualTime;
  readonly #registered: () => ReadonlyMap<string, readonly string[]>;
  readonly #records = new Map<string, Stored>();

  /** @param registered returns the VMs in the registry of each host */
  constructor(time: VirtualTime, registered: () => ReadonlyMap<string, readonly string[]>) {
    this.#time = time;
    this.#registered = registered;
  }

  get parts(): Pick<KnownHostsOptions, "records" | "registry" | "machines" | "bases" | "refusal"> {
    const records = {
      keys: () => this.#access(() => [...this.#records.keys()]),
      glance: (host: string) => this.#access(() => this.#generationOf(host)),
      read: (host: string) => this.#access(() => this.#read(host)),
      replace: (host: string, expected: number, value: HostRecord | undefined) =>
        this.#access(() => this.#replace(host, expected, value)),
      update: async (host: string, decide: (now: unknown) => Promise<Pick<Stored, "value"> | undefined>) => {
        const now = await records.read(host);
        const next = await decide(now);
        if (next && !this.#replace(host, now?.generation ?? 0, next.value)) {
          await records.update(host, decide);
        }
      },
    };
    const registry = {
      hosts: () => this.#access(() => [...this.#registered().keys()]),
      of: (host: string) => ({
        list: () => this.#access(() => this.#registered().get(host) ?? []),
        read: (uuid: string) => this.#access(() => testDomainXml({ uuid, name: "registered" })),
        removeIfEmpty: () => this.#access(() => undefined),
      }),
    };
    const unused = { remove: () => this.#access(() => undefined) };
    return {
      records: records as unknown as HostRecords,
      registry: registry as unknown as Registry,
      machines: unused,
      bases: unused,
      refusal: () => this.#access(() => undefined),
    };
  }

  #generationOf(host: string): number {
    return this.#records.get(host)?.generation ?? 0;
  }

  #read(host: string) {
    const stored = this.#records.get(host);
    return stored && { ...stored, ageMs: this.#time.now() - stored.at };
  }

  #replace(host: string, expected: number, value: HostRecord | undefined): boolean {
    if (this.#generationOf(host) !== expected) return false;
    this.#records.set(host, { generation: expected + 1, value, at: this.#time.now() });
    return true;
  }

  #access<T>(action: () => T): Promise<T> {
    return new Promise((resolve) =>
      this.#time.after(ACCESS_MS, () => {
        resolve(action());
        this.#time.settle();
      })
    );
  }
}
