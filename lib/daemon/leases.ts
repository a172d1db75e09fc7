// SPDX-License-Identifier: GPL-2.0-or-later
import { isGuarded } from "../domain_xml/devices/leases.ts";
import { libvirtName } from "../domain_xml/libvirt_name.ts";
import { HoldFiles } from "../lease/hold/hold_files.ts";
import { Holds } from "../lease/hold/holds.ts";
import { HostSetup } from "../lease/host_setup.ts";
import { Leases } from "../lease/leases.ts";
import { Runstate } from "../model/enums.ts";
import type { Tree } from "../posix/tree.ts";
import type { Mounted } from "../storage/mount.ts";
import type { OtherHosts } from "./cluster.ts";
import type { LocalHost } from "./local_host.ts";
import type { StartContext } from "./start_context.ts";

/** Constructs the leases of this host. Nothing is loaded or joined before their start. */
export function openLeases(
  { config, directories, health, log, fault }: StartContext,
  { hostUuid, hypervisor, inventory, monitor, cluster }: Pick<
    LocalHost & OtherHosts,
    "hostUuid" | "hypervisor" | "inventory" | "monitor" | "cluster"
  >,
  tree: Tree,
  storage: Mounted,
): Leases {
  // The lock manager of QEMU's driver means nothing to the driver with which people try virtxd out.
  const isTrial = hypervisor.driver !== "QEMU" && config.leases === "auto";
  return new Leases({
    tree,
    hostUuid,
    hostName: (uuid) => inventory.host(uuid)?.def.name ?? uuid,
    fault,
    use: {
      mode: isTrial ? "off" : config.leases,
      ioTimeoutS: config.leaseIoTimeout,
      memory: directories.stateFile(hostUuid, "leases"),
      setup: new HostSetup(),
      engine: async () => new (await import("../lease/sanlock.ts")).Sanlock(),
      storage,
      guests: () =>
        Array.from(monitor.domains())
          // A paused guest holds no lease, so sanlock spares it when the storage is lost.
          .filter(({ runstate }) => runstate !== Runstate.paused)
          .filter(({ uuid, xml = "" }) => isGuarded(xml) && hypervisor.qemuPid(uuid, libvirtName(xml)))
          .map(({ summary }) => summary.name),
      holds: new Holds(new HoldFiles(directories.run), (host) => {
        const peer = cluster.member(host)?.peer;
        return peer && { address: peer.address, canHold: peer.capabilities.has("holds") };
      }),
      joined: (id) => monitor.setLockid(id),
      health,
      log,
    },
  });
}
