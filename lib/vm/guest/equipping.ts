// SPDX-License-Identifier: GPL-2.0-or-later
import { needsInXml } from "../../domain_xml/needs.ts";
import { showDomain } from "../../domain_xml/show.ts";
import type { Equipment } from "../../host/equipment.ts";
import type { DefinedDomain } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { VirtxError } from "../../model/error.ts";

/** What a start gets of its host. */
export interface Equipped {
  /** Turns the definition into the XML of this start. Undefined if they are the same. */
  readonly adapt?: ((definition: string) => string) | undefined;
  /** The secret for cloud-init. */
  readonly vendorData?: string | undefined;
}

/**
 * Checks that this host has all that a VM needs, and fetches it.
 * @param what for messages: `start VM "web1"`
 * @throws VirtxError conflict
 */
export async function equip(
  { equipment, hypervisor }: { readonly equipment: Equipment; readonly hypervisor: Pick<Hypervisor, "kept"> },
  { uuid, xml }: DefinedDomain,
  what: string,
): Promise<Equipped> {
  const needs = needsInXml(xml);
  if (needs.length === 0) return {};
  const { mappings, cloud_init_secret: secret } = showDomain(uuid, xml).def;
  try {
    const lacks = await equipment.lacks(needs, uuid);
    if (lacks.length > 0) throw new VirtxError("conflict", lacks.map(({ message }) => message).join("; "));
    // A start with its own XML leaves that memory alone. A later one would resume it with changed disks.
    if (mappings && (await hypervisor.kept(uuid)).managedSave) {
      throw new VirtxError("conflict", "it has mappings and a saved memory (virsh managedsave-remove)");
    }
    return {
      adapt: mappings && await equipment.mapping(mappings, uuid),
      vendorData: secret && await equipment.secret(secret),
    };
  } catch (error) {
    throw VirtxError.wrap(error, `Cannot ${what}`);
  }
}
