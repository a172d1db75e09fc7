// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Keeps the memory of a snapshot from connecting a NIC. QEMU takes each link from that memory, whatever the
 * XML says, so the guest is loaded paused, and only runs once those links are down.
 */
import { macIn } from "../../domain_xml/devices/mac_addresses.ts";
import { hasLink, nicsOf } from "../../domain_xml/isolation.ts";
import { linkChange } from "../../domain_xml/live/interfaces.ts";
import { readXml } from "../../domain_xml/xml/read.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { disconnectionNotes } from "../../model/definition/unfiltered_nics.ts";
import type { Net, Vmdef } from "../../model/vm.ts";
import type { VmOwners } from "../ownership/vm_owners.ts";

export interface Disconnections {
  readonly macs: readonly string[];
  /** About the NICs that the definition does not show as disconnected. */
  readonly notes: readonly string[];
}

/** The NICs of a resumed guest that are disconnected now, or would newly escape the VM's firewall groups. */
export async function planDisconnections(
  owners: Pick<VmOwners, "withEscapingNicsDown"> | undefined,
  resumed: Vmdef,
  now: Vmdef,
): Promise<Disconnections> {
  const wanted = resumed.nets.map((net): Net =>
    now.nets.some(({ mac, link }) => mac === net.mac && link === "down") ? { ...net, link: "down" } : net
  );
  const nets = (await owners?.withEscapingNicsDown({ ...resumed, nets: wanted }, now))?.nets ?? wanted;
  return {
    macs: nets.filter(({ link }, at) => link !== resumed.nets[at]?.link).map(({ mac }) => mac),
    notes: disconnectionNotes(wanted, nets),
  };
}

/** Lets a paused guest run without these NICs. If that fails, it is ended, so that nobody can resume it. */
export async function resumeDisconnected(
  hypervisor: Pick<Hypervisor, "liveXml" | "changeGuest" | "resume" | "destroy">,
  uuid: string,
  macs: readonly string[],
): Promise<void> {
  try {
    for (const nic of nicsOf(readXml(await hypervisor.liveXml(uuid), "domain", "kept"))) {
      if (hasLink(nic) && macs.includes(macIn(nic))) {
        await hypervisor.changeGuest(uuid, linkChange(nic, "down"));
      }
    }
    await hypervisor.resume(uuid);
  } catch (error) {
    await hypervisor.destroy(uuid, { graceful: false });
    throw error;
  }
}
