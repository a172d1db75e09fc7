// SPDX-License-Identifier: GPL-2.0-or-later
import { Inventory } from "../cluster/inventory/inventory.ts";
import { HostMonitor } from "../host/monitor.ts";
import { PauseTimes } from "../host/pause_times.ts";
import { ShutdownMark } from "../host/shutdown_mark.ts";
import { definitionDirectory } from "../libvirt/calls/uri.ts";
import { Hypervisor } from "../libvirt/hypervisor.ts";
import { isAway } from "../model/error.ts";
import { startLibvirtCommand } from "../posix/distribution.ts";
import { Libc } from "../posix/libc.ts";
import { awaitedLater } from "../std/background.ts";
import { delay } from "../std/delay.ts";
import { InstanceLock } from "./instance_lock.ts";
import { knownHostUuid, rememberHostUuid } from "./known_host.ts";
import type { StartContext } from "./start_context.ts";
import { StartFailure, step } from "./start_failure.ts";

/** Other programs, such as QEMU, need access to virtxd's directories, whatever umask it was started with. */
const UMASK = 0o022;
/** The pause between two attempts to reach libvirt. */
const RETRY_MS = 2_000;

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

/** A libvirt that the start waits for. */
export interface AwaitedLibvirt extends Pick<LocalHost, "hostUuid" | "libc" | "hypervisor"> {
  /** Why the last attempt has failed. */
  readonly reason: () => string;
  /** Resolves once all domains are read. */
  readonly answered: Promise<void>;
}

/**
 * Connects to libvirt, reads all domains, and locks the host against a second virtxd.
 * @param meanwhile is called if libvirt is away, and must not resolve before that has answered
 * @throws StartFailure
 */
export async function openHost(
  held: AsyncDisposableStack,
  context: StartContext,
  meanwhile: (awaited: AwaitedLibvirt) => Promise<void>,
): Promise<LocalHost> {
  const { config, directories, credentials, clock, log, health, signal } = context;
  const libc = held.use(await step("virtxd runs on Linux with glibc", () => Libc.open()));
  libc.setUmask(UMASK);
  const inventory = new Inventory();
  const nameOf = (uuid: string) => `VM "${inventory.vm(uuid)?.name ?? uuid}"`;
  const hint =
    `is libvirtd running (${startLibvirtCommand()})? Another hypervisor can be named by --libvirt-uri`;
  const identity = () => credentials?.current;
  const hypervisor = held.use(
    await step(
      hint,
      () => Hypervisor.create({ uri: config.libvirtUri, log, clock, health, nameOf, identity }),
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
  const read = async (): Promise<void> => {
    await step(hint, () => hypervisor.connect());
    await step(
      "libvirt is there, but does not answer as expected; see its own log",
      () => monitor.start(signal),
    );
  };
  const failure = await absenceIn(read());
  if (failure !== undefined) {
    const known = await knownHostUuid(context);
    if (known === undefined) throw failure;
    log.error("waiting for libvirt", { reason: failure.message, hint: failure.hint });
    using ended = new DisposableStack();
    const waiting = AbortSignal.any([
      signal,
      ended.adopt(new AbortController(), (stop) => stop.abort()).signal,
    ]);
    await meanwhile({ hostUuid: known, libc, hypervisor, ...repeat(read, failure, waiting) });
  }
  const hostUuid = monitor.uuid;
  held.use(
    await step(
      `virtxd keeps its lock and socket in ${directories.run}, which requires root`,
      () => InstanceLock.take(directories.run, hostUuid),
    ),
  );
  await rememberHostUuid(context, hostUuid);
  await monitor.rememberIoPauses(new PauseTimes(`${directories.run}/${hostUuid}.pauses`, log));
  return { hostUuid, libc, hypervisor, inventory, monitor, wasSoftRebooted: await shutdownMark.clear() };
}

/** The failure of an attempt if libvirt is away, or undefined if it has succeeded. Others are thrown. */
async function absenceIn(attempt: Promise<void>): Promise<StartFailure | undefined> {
  try {
    await attempt;
    return undefined;
  } catch (error) {
    if (error instanceof StartFailure && isAway(error.cause)) return error;
    throw error;
  }
}

/** Repeats an attempt until libvirt answers. All use one hypervisor, which limits the calls that hang. */
function repeat(
  attempt: () => Promise<void>,
  first: StartFailure,
  signal: AbortSignal,
): Pick<AwaitedLibvirt, "reason" | "answered"> {
  let reason = first.message;
  const untilAnswered = async (): Promise<void> => {
    for (;;) {
      await delay(RETRY_MS, signal);
      const failure = await absenceIn(attempt());
      if (failure === undefined) return;
      reason = failure.message;
    }
  };
  return { reason: () => reason, answered: awaitedLater(untilAnswered()) };
}
