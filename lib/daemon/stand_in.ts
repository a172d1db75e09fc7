// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The daemon that stands in while the start waits for libvirt. It serves the web UI, logins, readiness and
 * problems, and sends notifications.
 *
 * It has the parts of the real one, but knows no VM, and nothing may take that for a host without VMs. So it
 * never joins the cluster or the lockspace, writes nothing to the shared storage, enters no phase of the
 * features, and refuses all other requests. To other hosts, virtxd does not run here. When libvirt answers,
 * all of it is disposed, and the start goes on.
 */
import type { Readiness } from "../api/routes/service.ts";
import { Inventory } from "../cluster/inventory/inventory.ts";
import { Health } from "../diagnostics/health.ts";
import { Metrics } from "../diagnostics/metrics.ts";
import { HostMonitor } from "../host/monitor.ts";
import { unlessMissing } from "../posix/unless_missing.ts";
import { regularly } from "../std/regularly.ts";
import { settlesWithin } from "../std/timeout.ts";
import { openAccess } from "./access.ts";
import { openCluster } from "./cluster.ts";
import type { ServerFeature } from "./feature.ts";
import { InstanceLock } from "./instance_lock.ts";
import type { AwaitedLibvirt, LocalHost } from "./local_host.ts";
import type { LogThreshold } from "./log.ts";
import { openFeatures } from "./open_features.ts";
import { openProblems } from "./problems.ts";
import { readiness } from "./readiness.ts";
import { serveApi } from "./served_api.ts";
import { openStorage } from "./shared_storage.ts";
import type { StartContext } from "./start_context.ts";
import { StartFailure, step } from "./start_failure.ts";
import { isLoopback } from "./value_types.ts";
import { openVms, type VmManagement } from "./vm_management.ts";

const REPORT_MS = 1_000;
const REQUESTS_MS = 2_000;
/** Longer than the delivery of a notification may take. */
const RELEASE_MS = 45_000;

export interface StandInOptions {
  readonly features: readonly ServerFeature[];
  readonly logLevel: LogThreshold;
  /** Called once it serves requests, with what /readyz answers. */
  readonly onStandIn?: ((readiness: () => Readiness) => void) | undefined;
}

/** Serves until libvirt has answered. @throws StartFailure, and the errors of `awaited.answered` */
export async function standIn(
  real: StartContext,
  awaited: AwaitedLibvirt,
  options: StandInOptions,
): Promise<void> {
  const { hostUuid } = awaited;
  using _lock = await step(
    `virtxd keeps its lock and socket in ${real.directories.run}, which requires root`,
    () => InstanceLock.take(real.directories.run, hostUuid),
  );
  const context = standInContext(real, awaited);
  const { directories, health, log } = context;
  const held = new AsyncDisposableStack();
  try {
    await step(
      `can ${real.directories.run} be written?`,
      () => Deno.mkdir(directories.run, { recursive: true }),
    );
    held.defer(() => unlessMissing(Deno.remove(directories.run, { recursive: true })));
    const report = (): void => {
      const reason = `virtxd waits for libvirt: ${awaited.reason()}`;
      health.report("libvirt", { code: "libvirt_unavailable", reason, blocking: true });
    };
    held.use(regularly(REPORT_MS, report)).run();
    const host = blankHost(context, awaited);
    const others = await openCluster(held, context, host, undefined);
    const storage = await openStorage(held, context, { ...host, ...others });
    const base = { ...host, ...others, ...storage };
    const access = await openAccess(held, context, base, (ids) => management.vms.index.search({ ids }));
    const management: VmManagement = await openVms(held, context, { ...base, ...access });
    const services = { ...base, ...access, ...management, unsure: () => context.standInReason };
    const core = { ...services, problems: openProblems(held, context, services) };
    const features = openFeatures(held, context, core, options.features);
    const parts = { ...core, features, admission: undefined, gossipKeys: undefined, certificates: undefined };
    const listeners = await serveApi(held, context, parts, options.logLevel);
    held.defer(async () => void await listeners.close(REQUESTS_MS));
    log.info("serving without libvirt", { addresses: listeners.addresses.join(" ") });
    options.onStandIn?.(() => readiness(core, health));
    await awaited.answered;
  } finally {
    await release(held);
  }
}

/** Parts that still ran would share their files with those of the real daemon. */
async function release(held: AsyncDisposableStack): Promise<void> {
  const releasing = held.disposeAsync();
  if (await settlesWithin(RELEASE_MS, releasing)) return await releasing;
  throw new StartFailure("timeout", "what has served without libvirt does not end", "start virtxd again");
}

function standInContext(real: StartContext, { libc }: AwaitedLibvirt): StartContext {
  const { config, credentials } = real;
  // Without credentials, other hosts would take an answer at this port for a virtxd that works.
  const isProbed = credentials === undefined && config.serfRpc !== null;
  return {
    ...real,
    config: { ...config, leases: "off", listen: isProbed ? config.listen.filter(isLoopback) : config.listen },
    // The files there say whether the host has booted, and which operations were interrupted.
    directories: real.directories.withRunBelow("stand-in"),
    health: new Health(),
    metrics: new Metrics(),
    securing: undefined,
    standInReason: `virtxd on ${hostName(libc)} is waiting for libvirt`,
  };
}

function blankHost(context: StartContext, { hostUuid, libc, hypervisor }: AwaitedLibvirt): LocalHost {
  const { config: { domainType, sampleInterval: sampleIntervalMs }, clock, log } = context;
  const inventory = new Inventory();
  const monitor = new HostMonitor({ hypervisor, inventory, libc, domainType, sampleIntervalMs, clock, log });
  monitor.standIn(hostUuid, hostName(libc));
  return { hostUuid, libc, hypervisor, inventory, monitor, wasSoftRebooted: false };
}

function hostName(libc: LocalHost["libc"]): string {
  return libc.readKernelFile("/proc/sys/kernel/hostname").trim();
}
