// SPDX-License-Identifier: GPL-2.0-or-later
import type { Listeners } from "../api/listeners/listen.ts";
import type { SecuringUseCases } from "../api/routes/cluster/securing.ts";
import type { Readiness } from "../api/routes/service.ts";
import type { Health } from "../diagnostics/health.ts";
import type { Logger } from "../diagnostics/log.ts";
import type { Metrics } from "../diagnostics/metrics.ts";
import { systemClock } from "../std/clock.ts";
import { TimeScale } from "../std/time_scale.ts";
import { settlesWithin } from "../std/timeout.ts";
import { LateMounts } from "../storage/late_mounts.ts";
import { openAccess } from "./access.ts";
import { openAdmission } from "./admission.ts";
import { libvirtCertificates, openCertificates } from "./certificates.ts";
import { AGENT_HINT, openCluster, openSerf } from "./cluster.ts";
import { openClientAuthorities, openCredentials, requireOwn } from "./credentials.ts";
import type { ServerFeature } from "./feature.ts";
import { openGossipKeys } from "./gossip_keys.ts";
import { addHostMetrics } from "./host_metrics.ts";
import { openHost } from "./local_host.ts";
import type { LogThreshold } from "./log.ts";
import { type OpenFeatures, openFeatures } from "./open_features.ts";
import { openProblems } from "./problems.ts";
import { readiness } from "./readiness.ts";
import { restWhileIdle } from "./resting.ts";
import type { Config } from "./settings.ts";
import { openStorage } from "./shared_storage.ts";
import { Directories, type StartContext } from "./start_context.ts";
import { step } from "./start_failure.ts";
import { haltingFault, type TestHooks } from "./test_hooks.ts";
import { serveApi } from "./served_api.ts";
import { openVms, recoverVms, type VmManagement } from "./vm_management.ts";
import { startWatchers } from "./watchers.ts";
import type { RecentLog } from "../diagnostics/recent_log.ts";

/** How long it may take to release libvirt and the storage when all work is done. */
const RELEASE_TIMEOUT_MS = 5_000;

export interface DaemonOptions {
  readonly config: Config;
  readonly version: string;
  readonly log: Logger;
  readonly recentLog?: RecentLog | undefined;
  readonly logLevel: LogThreshold;
  /** All parts report lasting faults here, and /readyz shows them. */
  readonly health: Health;
  /** All parts add their figures here, and /metrics shows them. */
  readonly metrics: Metrics;
  readonly features: readonly ServerFeature[];
  readonly hooks: TestHooks;
  /** Makes this host a member of a secure cluster. */
  readonly securing?: SecuringUseCases | undefined;
  /** Called if requests are served while the start waits for libvirt, with what /readyz answers then. */
  readonly onStandIn?: ((readiness: () => Readiness) => void) | undefined;
  /** Aborts the start. */
  readonly signal: AbortSignal;
}

/** All parts of virtxd put together. */
export class Daemon {
  /** What /readyz answers. */
  readonly readiness: () => Readiness;
  readonly #listeners: Listeners;
  readonly #vms: AsyncDisposable;
  readonly #features: OpenFeatures;
  /** All resources, in the order in which they were acquired. */
  readonly #held: AsyncDisposableStack;

  private constructor(
    readiness: () => Readiness,
    listeners: Listeners,
    vms: AsyncDisposable,
    features: OpenFeatures,
    held: AsyncDisposableStack,
  ) {
    this.readiness = readiness;
    this.#listeners = listeners;
    this.#vms = vms;
    this.#features = features;
    this.#held = held;
  }

  /**
   * Resolves once all requests can be served. A step that fails, or an abort, releases what the steps before
   * it acquired, in reverse order. It waits for libvirt for ever, unless this host has never reached it.
   * @throws StartFailure if something is missing that virtxd needs
   */
  static async start(options: DaemonOptions): Promise<Daemon> {
    const { config, version, log, health, metrics, hooks, signal } = options;
    await using held = new AsyncDisposableStack();
    const directories = new Directories(hooks.root);
    const credentials = await openCredentials(config, directories);
    const context: StartContext = {
      config,
      version,
      recentLog: options.recentLog,
      directories,
      credentials,
      clientAuthorities: await openClientAuthorities(config, credentials),
      clock: systemClock,
      timeScale: new TimeScale(hooks.timeScale),
      rekeyRecords: hooks.rekeyRecords,
      log,
      health,
      metrics,
      securing: options.securing,
      fault: haltingFault(hooks, log),
      lateMounts: hooks.root === undefined ? held.use(new LateMounts(log)) : undefined,
      signal,
    };
    const firstAgent = held.use(new AsyncDisposableStack());
    let serf = await openSerf(firstAgent, context);
    signal.throwIfAborted();
    const libvirt = libvirtCertificates(context);
    await libvirt?.update(undefined); // it may not start without them
    const host = await openHost(held, context, async (awaited) => {
      await firstAgent.disposeAsync(); // nobody would read its events
      await (await import("./stand_in.ts")).standIn(context, awaited, options);
      serf = await openSerf(held, context);
    });
    requireOwn(credentials, host.hostUuid);
    signal.throwIfAborted();
    const others = await openCluster(held, context, host, serf);
    const storage = await openStorage(held, context, { ...host, ...others });
    signal.throwIfAborted();
    // First: after this host was removed and has joined again, it has to sign its definitions anew.
    const access = await openAccess(
      held,
      context,
      { ...host, ...others, ...storage },
      (ids) => management.vms.index.search({ ids }),
    );
    const management: VmManagement = await openVms(held, context, {
      ...host,
      ...others,
      ...storage,
      ...access,
    });
    const services = { ...host, ...others, ...storage, ...access, ...management };
    const core = { ...services, problems: openProblems(held, context, services) };
    const features = openFeatures(held, context, core, options.features);
    await recoverVms(context, core);
    signal.throwIfAborted();
    features.enter("recovered");
    addHostMetrics(held, context, core);
    const admission = openAdmission(context, core);
    const gossipKeys = openGossipKeys(context, { ...core, admission });
    const parts = { ...core, admission, gossipKeys };
    const certificates = credentials && admission && access.ca &&
      openCertificates(context, { ...parts, credentials, libvirt, admission, ca: access.ca });
    const listeners = held.use(
      await serveApi(held, context, { ...parts, certificates, features }, options.logLevel),
    );
    await step(AGENT_HINT, () => parts.cluster.start());
    if (config.serfRpc !== null) parts.hosts.start();
    startWatchers(held, context, parts);
    if (config.serfRpc === null) restWhileIdle(held, parts, listeners);
    features.enter("started");
    if (certificates) held.use(certificates.keep());
    return new Daemon(() => readiness(parts, health), listeners, parts.vms, features, held.move());
  }

  /** The addresses at which requests are served, with the ports that the system chose. */
  get addresses(): readonly string[] {
    return this.#listeners.addresses;
  }

  /**
   * Stops accepting requests, waits for open requests and operations, and releases everything. The next start
   * settles from the journal what the deadline interrupts.
   * @returns whether everything finished in time
   */
  async stop(timeoutMs: number): Promise<boolean> {
    const deadline = performance.now() + timeoutMs;
    this.#features.enter("stopping");
    const answered = await this.#listeners.close(timeoutMs);
    const ending = this.#vms[Symbol.asyncDispose]();
    if (!await settlesWithin(Math.max(0, deadline - performance.now()), ending)) return false;
    await ending;
    const releasing = this.#held.disposeAsync();
    if (!await settlesWithin(RELEASE_TIMEOUT_MS, releasing)) return false;
    await releasing;
    return answered;
  }
}
