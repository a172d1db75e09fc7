// SPDX-License-Identifier: GPL-2.0-or-later
import { managedNic } from "../../../host/nics.ts";
import { orRefusal, VirtxError } from "../../../model/error.ts";
import { tagsIn, type Vmdef } from "../../../model/vm.ts";
import { objectsOf } from "../../../vm/associations/providers.ts";
import type { AssociationProvider } from "../../../vm/interfaces/hooks.ts";
import type { ManagedNic } from "../../../wire/nics.ts";
import type { Networks } from "./networks.ts";
import { FIREWALLS, FORWARDS, NETWORKS } from "./objects.ts";

/** A VM's port forwards, firewall groups and addresses. */
export function networkAssociations(networks: Networks): readonly AssociationProvider[] {
  return [forwardsOf(networks), groupsOf(networks), addressesOf(networks)];
}

/** They are never carried to a remote: only its own users may open ports on its hosts. */
function forwardsOf(networks: Networks): AssociationProvider {
  return {
    kind: "port-forward",
    objectKinds: [FORWARDS.name],
    async list({ uuid, def }, freshness) {
      const attached = nicsOf(def).map(({ network }) => network);
      if (attached.length === 0) return [];
      return (await objectsOf(networks.objects.forwards, freshness))
        .filter(({ vm, network }) => vm === uuid && attached.includes(network))
        .map(({ name }) => ({ name, isPinned: true }));
    },
  };
}

function groupsOf(networks: Networks): AssociationProvider {
  return {
    kind: "firewall-group",
    objectKinds: [FIREWALLS.name, NETWORKS.name],
    async list({ def }, freshness) {
      const nics = nicsOf(def);
      if (nics.length === 0) return [];
      const { originsOf } = await import("./membership.ts");
      const all = await objectsOf(networks.objects.networks, freshness);
      const groups = await objectsOf(networks.objects.firewalls.stored, freshness);
      const names = nics.flatMap(({ network, firewall }) => [
        ...originsOf(firewall, all.find(({ name }) => name === network), tagsIn(def.custom), groups).keys(),
      ]);
      return groups.filter(({ name }) => names.includes(name)).map(({ name }) => ({ name }));
    },
    isIncomplete: (def) => nicsOf(def).length > 0 && networks.objects.firewalls.stored.flaw !== undefined,
    selectors: async (edit) => await (await import("./group_selectors.ts")).groupSelectors(networks, edit),
  };
}

/** A NIC keeps its address at a remote whose network could have given it the same one. */
function addressesOf(networks: Networks): AssociationProvider {
  return {
    kind: "address",
    objectKinds: [],
    async list({ uuid, def }) {
      const nics = nicsOf(def);
      const assigned = nics.length === 0 ? [] : await networks.assignments(uuid);
      return nics.flatMap(({ mac, ip }) => {
        const name = ip || assigned.find((one) => one.mac === mac)?.addresses[0]?.split("/")[0];
        return name ? { name, settings: { mac } } : [];
      });
    },
    async restore({ uuid, def }, { name: ip, settings }, { isDryRun }) {
      const nic = nicsOf(def).find(({ mac }) => mac === settings?.mac);
      const network = nic && await networks.objects.networks.of(nic.network);
      if (!nic || !network?.subnet) return "its new network does not assign addresses";
      const { isInRange } = await import("../model/addresses.ts");
      if (nic.ip || !isInRange(network, ip)) return `network "${network.name}" gives it another`;
      const { addresses } = await networks.host();
      if (!isDryRun) await addresses.read();
      const refusal = await orRefusal<unknown>(
        addresses[isDryRun ? "choose" : "claim"](network, uuid, { ...nic, ip }),
      );
      // The reason would name a VM of this cluster to the remote.
      return refusal instanceof VirtxError ? `it is not free in network "${network.name}"` : undefined;
    },
  };
}

function nicsOf(def: Vmdef): readonly ManagedNic[] {
  return def.nets.flatMap((_, at) => managedNic(def, at) ?? []);
}
