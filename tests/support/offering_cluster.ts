// SPDX-License-Identifier: GPL-2.0-or-later
import { Inventory } from "../../lib/cluster/inventory/inventory.ts";
import { ClusterPlatform } from "../../lib/host/cluster_platform.ts";
import type { HostOffer } from "../../lib/model/definition/host_offer.ts";
import { platformRecords } from "../../lib/registry/platform_record.ts";
import { Registry } from "../../lib/registry/registry.ts";
import { Advisor } from "../../lib/scheduler/advisor.ts";
import { ClusterFacts } from "../../lib/scheduler/cluster_facts.ts";
import type { OtherHosts } from "../../lib/vm/interfaces/other_hosts.ts";
import type { Survey } from "../../lib/wire/surveys.ts";
import { resource } from "./placement.ts";
import type { VmHost } from "./vm_host.ts";
import { hostEntry, numberedUuid } from "./vm_info.ts";

/**
 * Hosts that have published these offers, as seen by one more host that takes no VMs. Each has less memory
 * than the one before it. `asked` gets each host that is sent a request.
 */
export async function offeringCluster(
  { host, shared }: VmHost,
  offers: readonly (HostOffer | undefined)[],
) {
  const inventory = new Inventory();
  const records = platformRecords(shared.tree);
  const memory = new Map<string, number>();
  for (const [index, offer] of offers.entries()) {
    const uuid = numberedUuid(index + 1);
    const memoryMiB = 1_000 * (offers.length - index + 8);
    memory.set(uuid, memoryMiB);
    const resources = { memory: resource(memoryMiB), hp: resource(0), cpu: resource(0) };
    inventory.putHost(hostEntry({ uuid, resources }));
    const cpu = { model: "", features: [], known: [], usable: [] };
    const value = { arch: "x86_64", domainType: "kvm", machines: [], ...cpu, ...offer && { offer } };
    await records.update(uuid, () => Promise.resolve({ value }));
  }
  const { hypervisor, monitor } = host;
  const platform = new ClusterPlatform({
    ...{ hypervisor, monitor, inventory, records, storage: shared.storage(), clock: Date.now },
  });
  const asked: string[] = [];
  const ask = (uuid: string): Promise<Survey> => {
    asked.push(uuid);
    return Promise.resolve({ memory: memory.get(uuid) ?? 0, hp: 0, nets: [], disks: [], pools: [], vms: [] });
  };
  const facts = new ClusterFacts({
    hostUuid: monitor.uuid,
    inventory,
    platform,
    hostSettings: { all: () => Promise.resolve(new Map()) },
    registry: new Registry({ tree: shared.tree, hostUuid: monitor.uuid }),
    own: { answer: () => ask(monitor.uuid) },
    others: { isPrototype: () => false, ask } as unknown as OtherHosts,
  });
  return { facts, advisor: new Advisor(facts, inventory), asked };
}
