// SPDX-License-Identifier: GPL-2.0-or-later
import { Inventory } from "../cluster/inventory/inventory.ts";
import { HostMonitor } from "../host/monitor.ts";
import { PauseTimes } from "../host/pause_times.ts";
import { ShutdownMark } from "../host/shutdown_mark.ts";
import { definitionDirectory } from "../libvirt/calls/uri.ts";
import { Hypervisor } from "../libvirt/hypervisor.ts";
import { startLibvirtCommand } from "../posix/distribution.ts";
import { Libc } from "../posix/libc.ts";
import { InstanceLock } from "./instance_lock.ts";
import type { StartContext } from "./start_context.ts";
import { step } from "./start_failure.ts";

/** Other programs, such as QEMU, need access to virtxd's directories, whatever umask it was started with. */
const UMASK = 0o022;

/** This host: its operating system and its libvirt. */
export interface LocalHost {
  readonly hostUuid: string;
  readonly libc: Libc;
  readonly hypervisor: Hypervisor;
  /** Keeps the hosts and VMs of the cluster. Those of this host are in it already. */
  readonly inventory: Inventory;
  readonly monitor: HostMonitor;
  /** Whether this host has shut its guests down, and come up again without emptying /run. */
  readonly wasSoftRebooted: boolean;
}

/**
 * Connects to libvirt, reads all domains, and locks the host against a second virtxd.
 * @throws StartFailure
 */
export async function openHost(held: AsyncDisposableStack, context: StartContext): Promise<LocalHost> {
  const { config, directories, credentials, clock, log, health, signal } = context;
  const libc = held.use(await step("virtxd runs on Linux with glibc", () => Libc.open()));
  libc.setUmask(UMASK);
  const inventory = new Inventory();
  const nameOf = (uuid: string) => `VM "${inventory.vm(uuid)?.name ?? uuid}"`;
  const hypervisor = held.use(
    await step(
      `is libvirtd running (${startLibvirtCommand()})? Another hypervisor can be named by --libvirt-uri`,
      () =>
        Hypervisor.open({
          uri: config.libvirtUri,
          log,
          clock,
          health,
          nameOf,
          identity: () => credentials?.current,
        }),
    ),
  );
  const shutdownMark = new ShutdownMark(directories.run);
  const monitor = held.use(
    new HostMonitor({
      hypervisor,
      inventory,
      libc,
      domainType: config.domainType,
      health,
      definitionDirectory: definitionDirectory(config.libvirtUri),
      shutdownMark,
      sampleIntervalMs: config.sampleInterval,
      clock,
      log,
    }),
  );
  await step(
    "libvirt is there, but does not answer as expected; see its own log",
    () => monitor.start(signal),
  );
  const hostUuid = monitor.uuid;
  held.use(
    await step(
      `virtxd keeps its lock and socket in ${directories.run}, which requires root`,
      () => InstanceLock.take(directories.run, hostUuid),
    ),
  );
  await monitor.rememberIoPauses(new PauseTimes(`${directories.run}/${hostUuid}.pauses`, log));
  return { hostUuid, libc, hypervisor, inventory, monitor, wasSoftRebooted: await shutdownMark.clear() };
}
