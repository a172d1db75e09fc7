// SPDX-License-Identifier: GPL-2.0-or-later
import type { LabHost } from "../../../scripts/lab/host.ts";
import { until } from "../../../scripts/lab/until.ts";
import type { LabCluster } from "./lab_cluster.ts";

/** The keys of the leases that sanlock's own client shows as held on a host, sorted. */
export async function heldLeases(host: LabHost): Promise<readonly string[]> {
  const status = await host.exec(["sanlock", "client", "status"]);
  return Array.from(status.matchAll(/^r __VIRTX__DISKS__:([^:]+):/gm), ([, key = ""]) => key).sort();
}

/** Waits until sanlock on a host holds exactly these leases. */
export async function untilHeld(host: LabHost, keys: readonly string[]): Promise<void> {
  const wanted = keys.toSorted().join();
  const isSo = async () => (await heldLeases(host)).join() === wanted || undefined;
  await until(`${host.name} to hold the leases [${wanted}]`, isSo, 60_000);
}

/** Waits until hosts are in the lockspace, by default all with a daemon. Returns their ids. */
export async function untilJoined(cluster: LabCluster, hosts = cluster.served): Promise<readonly number[]> {
  return await Promise.all(hosts.map((n) =>
    until(
      `host ${n} to join the lockspace`,
      async () => {
        const { lockid } = await cluster.daemon(n).json<{ lockid: number }>(
          "GET",
          `/hosts/${cluster.uuid(n)}`,
        );
        return lockid || undefined;
      },
      240_000,
      250,
    )
  ));
}

/** Defines a VM with a block device as other tools do, which do not ask whose a disk is. */
export async function defineOnLun(
  cluster: LabCluster,
  n: number,
  name: string,
  path: string,
): Promise<string> {
  const uuid = crypto.randomUUID();
  const xml = `<domain type='qemu'><name>${name}</name><uuid>${uuid}</uuid><memory unit='MiB'>64</memory>
  <os><type arch='x86_64' machine='pc'>hvm</type></os><cpu mode='maximum'/><devices>
  <disk type='block' device='disk'><driver name='qemu' type='raw' cache='none'/><source dev='${path}'/>
  <target dev='vda' bus='virtio'/></disk></devices></domain>`;
  await cluster.host(n).exec(["tee", `/tmp/${name}.xml`], { stdin: xml });
  await cluster.host(n).exec(["virsh", "define", `/tmp/${name}.xml`]);
  await cluster.daemon(n).json("PUT", `/vms/${uuid}/register`, { host: cluster.uuid(n) });
  return uuid;
}
