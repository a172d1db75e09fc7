// SPDX-License-Identifier: GPL-2.0-or-later
import { basename, dirname } from "node:path/posix";
import { type GuestCapabilities, parseCapabilities } from "../domain_xml/host/capabilities.ts";
import { type MappedSource, withMappedDevices } from "../domain_xml/mappings.ts";
import type { Hypervisor } from "../libvirt/hypervisor.ts";
import { cpusIn } from "../model/cpu_list.ts";
import { Firmware } from "../model/enums.ts";
import { VirtxError } from "../model/error.ts";
import {
  COPIES_NEED,
  EXTRA_IPS_NEED,
  needText,
  NO_FREEZE_NEED,
  parseNeed,
  PROTECTION_NEED,
  REPLICATION_NEED,
  SNAPSHOT_COPIES_NEED,
  SNAPSHOTS_NEED,
  TPM_NEED,
  WHOLE_COPIES_NEED,
} from "../model/definition/needs.ts";
import { whyNoChain } from "../model/storage/chain_limit.ts";
import { type MessageFields, type MessageLike, msg, safe, withFields } from "../model/message.ts";
import type { Libc } from "../posix/libc.ts";
import { once } from "../std/once.ts";
import { fastAioModes } from "./aio_modes.ts";
import { type CpuHost, whyNoFeature, whyNoModel } from "./cpu_support.ts";
import type { HostMonitor } from "./monitor.ts";
import { chipsetOf } from "../model/cluster/machine_type.ts";

/** Dependencies of {@link Equipment}. */
export interface EquipmentOptions {
  readonly libc: Pick<Libc, "findKernelFile" | "kernelNames">;
  readonly hypervisor: Pick<Hypervisor, "capabilities" | "compareCpu" | "liveXml" | "offers">;
  readonly monitor: Pick<HostMonitor, "context" | "domains">;
  /** The local file with the mappings. */
  readonly mappingsFile: string;
  /** Returns the value of a secret for cloud-init, or undefined if there is none of that name. */
  readonly secretFor?: ((name: string) => Promise<string | undefined>) | undefined;
  /** Why a managed network does not work here for a VM. */
  readonly whyNoNetwork?: (name: string, vm: string) => Promise<string | undefined>;
  /** Where sysfs is mounted. */
  readonly sysfs?: string | undefined;
}

/** The programs that libvirt asks where to place a guest. SUSE has numa-preplace. */
const NUMA_ADVISORS = [
  "/usr/bin/numad",
  "/usr/sbin/numad",
  "/usr/bin/numa-preplace",
  "/usr/sbin/numa-preplace",
];

/** A need that this host does not meet. */
export interface Lack {
  readonly need: string;
  /** In words, with the need. */
  readonly message: string;
  readonly message_fields?: MessageFields | undefined;
}

/** What this host has for the needs of VMs (model/definition/needs.ts). Each answer is about this moment. */
export class Equipment {
  readonly #o: EquipmentOptions;
  readonly #sysfs: string;

  constructor(options: EquipmentOptions) {
    this.#o = options;
    this.#sysfs = options.sysfs ?? "/sys";
  }

  /** Few hosts have mappings, so their code is loaded late. */
  readonly mappings = once(async () => {
    const [{ Mappings }, { MappingSources }] = await Promise.all([
      import("./mappings.ts"),
      import("./mapping_sources.ts"),
    ]);
    const sources = new MappingSources(this.#o.libc, this.#sysfs);
    return new Mappings({ ...this.#o, file: this.#o.mappingsFile, sources });
  });

  /**
   * The needs for which a guest could not start here now.
   * @param vm its UUID, if it is known. What its own guest has is free for it
   * @throws VirtxError if libvirt is away
   */
  async lacks(needs: readonly string[], vm = ""): Promise<readonly Lack[]> {
    const lacks: Lack[] = [];
    for (const need of needs) {
      const why = await this.#whyNot(need, vm).catch((error) => {
        if (!(error instanceof VirtxError) || error.code === "libvirt_unavailable") throw error;
        return error.detail;
      });
      if (why !== undefined) {
        lacks.push({ need, ...withFields("message", msg`it needs ${needText(need)}, but ${why}`) });
      }
    }
    return lacks;
  }

  /**
   * Returns what turns a definition into the XML of a start with these mappings.
   * @throws VirtxError conflict
   */
  async mapping(names: readonly string[], vm: string): Promise<(definition: string) => string> {
    const mapped = new Map<string, MappedSource>();
    for (const name of names) mapped.set(name, await (await this.mappings()).resolve(name, vm));
    return (definition) => withMappedDevices(definition, mapped, this.#o.monitor.context(Firmware.bios));
  }

  /** The value of a secret for cloud-init. @throws VirtxError conflict, unavailable */
  async secret(name: string): Promise<string> {
    const value = await this.#o.secretFor?.(name);
    if (value !== undefined) return value;
    throw new VirtxError(
      "conflict",
      msg`the cluster has none of that name for cloud-init ([virtx secret set])`,
    );
  }

  get #cpuHost(): CpuHost {
    return { ...this.#o.monitor.context(Firmware.bios), hypervisor: this.#o.hypervisor };
  }

  async #whyNot(need: string, vm: string): Promise<MessageLike | undefined> {
    const { kind, value } = parseNeed(need);
    const fact = (path: string) => this.#o.libc.findKernelFile(`${this.#sysfs}/${path}`)?.trim() ?? "0";
    switch (kind) {
      case "cpus": {
        const online = fact("devices/system/cpu/online"), here = new Set(cpusIn(online));
        return cpusIn(value)?.every((cpu) => here.has(cpu)) ? undefined : msg`this host has ${safe(online)}`;
      }
      case "pages": {
        const pages = (which: string) => Number(fact(`kernel/mm/hugepages/hugepages-1048576kB/${which}`));
        const free = pages("free_hugepages") - pages("resv_hugepages");
        return free >= Number(value) ? undefined : msg`this host has ${free}`;
      }
      case "feature":
        return await whyNoFeature(this.#cpuHost, value);
      case "model":
        return await whyNoModel(this.#cpuHost, value);
      case "accelerator":
      case "emulator":
      case "machine":
      case "address":
      case "aio":
      case "numa":
        return await this.#whyNoPlatform(kind, value);
      case "chain":
        return whyNoChain(Number(value), this.#o.monitor.context(Firmware.bios).libvirtVersion);
      case "mapping":
        return void await (await this.mappings()).resolve(value, vm);
      case "network":
        return await this.#o.whyNoNetwork?.(value, vm);
      case "secret":
        return void await this.secret(value);
      case "format":
      case undefined:
        if (
          [
            SNAPSHOTS_NEED,
            SNAPSHOT_COPIES_NEED,
            COPIES_NEED,
            WHOLE_COPIES_NEED,
            TPM_NEED,
            PROTECTION_NEED,
            NO_FREEZE_NEED,
            REPLICATION_NEED,
            EXTRA_IPS_NEED,
          ].includes(
            need,
          )
        ) {
          return undefined;
        }
        return msg`the version of virtxd on this host does not know that`;
    }
  }

  async #whyNoPlatform(
    kind: "accelerator" | "emulator" | "machine" | "address" | "aio" | "numa",
    value: string,
  ): Promise<MessageLike | undefined> {
    const { libc, hypervisor, monitor } = this.#o;
    const { arch, domainType, capabilities } = monitor.context(Firmware.bios);
    if (domainType === "test") return undefined;
    const exists = (path: string): boolean => libc.kernelNames(dirname(path)).includes(basename(path));
    // libvirt is asked again before a refusal, because QEMU may have been upgraded.
    const offers = async (has: (guest: GuestCapabilities) => boolean): Promise<boolean> =>
      parseCapabilities(await hypervisor.capabilities()).guests.some(has);
    switch (kind) {
      case "accelerator":
        if (domainType === value || await offers((guest) => guest.domainTypes.includes(value))) {
          return undefined;
        }
        return msg`this host does not have it`;
      case "machine": {
        // This need does not name the emulator, so it only counts for this host's chipsets.
        const isNative = (arch === "aarch64" ? ["virt"] : ["pc", "q35"]).includes(chipsetOf(value));
        const needs = { arch, emulator: "", machine: value, parts: [] };
        if (!isNative || (await hypervisor.offers.lacks(needs)).length === 0) return undefined;
        return msg`QEMU on this host does not have it ([virtx vm update --machine])`;
      }
      case "emulator":
        // The path is untrusted: libvirt would run it to answer, and other file systems may hang.
        if (value === capabilities?.emulator || !/^\/usr(\/\w[\w.-]*)+$/.test(value)) return undefined;
        return exists(value) ? undefined : msg`this host does not have it`;
      case "address": {
        const { addressBits = Infinity } = parseCapabilities(await hypervisor.capabilities()).host;
        return domainType !== "kvm" || addressBits >= Number(value)
          ? undefined
          : msg`this host has ${addressBits}`;
      }
      case "aio":
        if ((await fastAioModes(libc)).includes(value)) return undefined;
        return msg`this host does not have it ([virtx vm update --disk PATH,aio=threads])`;
      case "numa":
        return NUMA_ADVISORS.some(exists) ? undefined : msg`the package numad is not installed on this host`;
    }
  }
}
