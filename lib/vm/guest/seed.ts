// SPDX-License-Identifier: GPL-2.0-or-later
import { seedDeviceXml } from "../../domain_xml/seed.ts";
import type { DefinedDomain } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { showDomain } from "../../domain_xml/show.ts";
import { cloudInitDocuments } from "../../model/cloud_init_documents.ts";
import { seedPath } from "../../model/paths.ts";
import type { CloudInitName, VmBootOptions } from "../../model/vm.ts";
import type { Storage } from "../../storage/storage.ts";

/**
 * The cloud-init documents for one boot: a NoCloud seed image on shared storage. It is attached to the
 * definition just before the guest starts and detached right after, so the running guest has it and the next
 * boot does not.
 */
export class Seed {
  readonly #hypervisor: Hypervisor;
  readonly #storage: Storage;

  constructor(options: { hypervisor: Hypervisor; storage: Storage }) {
    this.#hypervisor = options.hypervisor;
    this.#storage = options.storage;
  }

  /** Whether an inactive definition still has a seed that an interrupted boot left attached. */
  static isAttached(vm: string, xml: string): boolean {
    return xml.includes(seedPath(vm));
  }

  /** Starts the guest, with a seed if the request or the definition has something for cloud-init. */
  async around(
    domain: DefinedDomain,
    { cloud_init, vendorData }: VmBootOptions & { readonly vendorData?: string | undefined },
    start: () => Promise<void>,
  ): Promise<void> {
    const { uuid } = domain;
    await this.detach(uuid, domain.xml);
    const given = new Map([
      ...cloudInitDocuments(uuid, showDomain(uuid, domain.xml).def),
      ...cloud_init.map(({ name, value }) => [name, value] as const),
    ]);
    if (given.size === 0 && vendorData === undefined) return await start();
    const secret = vendorData === undefined ? {} : { "vendor-data": vendorData };
    await this.#storage.writeSeed(uuid, { ...documents(uuid, given), ...secret });
    const device = seedDeviceXml(uuid, domain.xml);
    await this.#hypervisor.attachDevice(uuid, device);
    try {
      await start();
    } finally {
      await this.#hypervisor.detachDevice(uuid, device);
    }
  }

  /** Removes a forgotten seed from the definition. */
  async detach(vm: string, xml: string): Promise<void> {
    if (Seed.isAttached(vm, xml)) await this.#hypervisor.detachDevice(vm, seedDeviceXml(vm, xml));
  }
}

/** The files of the seed. NoCloud ignores a seed without an instance id in its meta-data. */
function documents(vm: string, given: ReadonlyMap<CloudInitName, string>): Record<string, string> {
  const network = given.get("ci-networkconfig");
  return {
    "meta-data": given.get("ci-metadata") ?? `instance-id: ${vm}\n`,
    "user-data": given.get("ci-userdata") ?? "#cloud-config\n",
    ...(network !== undefined && { "network-config": network }),
  };
}
