// SPDX-License-Identifier: GPL-2.0-or-later
import type { SecuringUseCases } from "../api/routes/cluster/securing.ts";
import { inBackground } from "../std/background.ts";
import { systemClock } from "../std/clock.ts";
import type { ErrorKind } from "../model/error.ts";
import { Health } from "../diagnostics/health.ts";
import { Metrics } from "../diagnostics/metrics.ts";
import type { ResolvedConfig } from "./config.ts";
import { Daemon, type DaemonOptions } from "./daemon.ts";
import { Defects } from "./defects.ts";
import type { ServerFeature } from "./feature.ts";
import { isReadByJournal, journalFormat } from "./journal.ts";
import { createLogger, jsonFormat, type LogFormat, LogThreshold, textFormat } from "./log.ts";
import { LogWriter } from "./log_writer.ts";
import { ServiceManager } from "./service_manager.ts";
import type { Config } from "./settings.ts";
import { listenForSignals } from "./signals.ts";
import { StartFailure } from "./start_failure.ts";
import { raiseOnDemand, testHooks } from "./test_hooks.ts";
import { RecentLog } from "../diagnostics/recent_log.ts";

/** The timeout for writing the last log lines. */
const FLUSH_TIMEOUT_MS = 2_000;

/**
 * The exit codes with which the process ends itself: EX_SOFTWARE of sysexits(3), and those that a shell gives
 * for a signal.
 */
const CRASHED = 70;
const SIGNALLED = { SIGINT: 130, SIGTERM: 143 } as const;

/**
 * Runs the daemon: starts it, serves until SIGTERM or SIGINT, and stops it.
 *
 * @param securing what makes an insecure host a member of a secure cluster
 * @returns why it could not start, or undefined. A second signal and too many uncaught errors end the process
 * directly.
 */
export async function runDaemon(
  { values: config, warnings }: ResolvedConfig,
  version: string,
  features: readonly ServerFeature[],
  securing?: SecuringUseCases,
): Promise<ErrorKind | undefined> {
  const logLevel = new LogThreshold(config.logLevel);
  const format = isReadByJournal(Deno.env) ? journalFormat(logFormat(config)) : logFormat(config);
  const writer = new LogWriter(Deno.stderr, (count) =>
    format({
      time: systemClock(),
      level: "warn",
      message: "log lines lost, as nobody read them",
      fields: { count },
    }) + "\n");
  const health = new Health();
  const defects = new Defects(health, systemClock);
  const metrics = new Metrics();
  metrics.total(
    "virtxd_defects_total",
    "Internal errors in virtxd",
    () => defects.count,
  );
  const recentLog = new RecentLog();
  const log = createLogger({
    threshold: logLevel,
    format,
    clock: systemClock,
    write(line) {
      writer.write(line);
      recentLog.add(line);
    },
    onDefect: (message, error) => defects.note(message, error),
  });
  for (const warning of warnings) log.warn(warning);

  const endAtOnce = (code: number) => {
    inBackground(writer.flush(FLUSH_TIMEOUT_MS).finally(() => Deno.exit(code)));
  };
  const stopped = new AbortController();
  using _signals = listenForSignals({
    stop(signal) {
      log.info("stopping", { signal });
      stopped.abort();
    },
    stopAtOnce(signal) {
      log.warn("ended at once by a second signal", { signal });
      endAtOnce(signal === "SIGINT" ? SIGNALLED.SIGINT : SIGNALLED.SIGTERM);
    },
    toggleDebug() {
      log.info("log level changed", { level: logLevel.toggleDebug() });
    },
  });
  let started = false;
  using _defects = listenForUncaught((error) => {
    log.defect("unexpected error", error);
    if (started && !defects.escaped()) return;
    log.error(started ? "ended by too many unexpected errors" : "ended by an unexpected error in the start");
    endAtOnce(CRASHED);
  });
  const hooks = testHooks(Deno.env);
  using _hook = raiseOnDemand(hooks);

  try {
    return await serve({
      config,
      version,
      features,
      log,
      recentLog,
      logLevel,
      health,
      metrics,
      hooks,
      securing,
      signal: stopped.signal,
      onStarted: () => started = true,
    });
  } catch (error) {
    log.defect("unexpected error", error);
    return "internal";
  } finally {
    await writer.flush(FLUSH_TIMEOUT_MS);
  }
}

async function serve(o: DaemonOptions & { readonly onStarted: () => void }): Promise<ErrorKind | undefined> {
  const { config, log, signal } = o;
  log.info("starting", { version: o.version, pid: Deno.pid, libvirt: config.libvirtUri });
  using manager = ServiceManager.find(Deno.env);
  const aborted = untilAborted(signal);
  const starting = Daemon.start({
    ...o,
    onStandIn(readiness) {
      o.onStarted();
      manager?.serving(readiness);
    },
  });
  let daemon: Daemon | undefined;
  try {
    starting.catch(() => {}); // nobody waits for it once the signal has come
    daemon = await Promise.race([starting, aborted]);
  } catch (error) {
    if (!(error instanceof StartFailure)) throw error;
    log.error("cannot start", { reason: error.message, hint: error.hint });
    return error.kind;
  }
  // no change is served yet, and unfinished changes are in the journal
  if (daemon === undefined) return undefined;
  o.onStarted();
  const ms = Math.round(performance.now());
  log.info("ready", { addresses: daemon.addresses.join(" "), ms });
  manager?.serving(daemon.readiness);
  await aborted;
  manager?.stopping();
  const since = performance.now();
  const inOrder = await daemon.stop(config.shutdownTimeout);
  log[inOrder ? "info" : "warn"](inOrder ? "stopped" : "stopped by the deadline, with work left undone", {
    ms: Math.round(performance.now() - since),
  });
  return undefined;
}

function untilAborted(signal: AbortSignal): Promise<undefined> {
  const { promise, resolve } = Promise.withResolvers<undefined>();
  signal.addEventListener("abort", () => resolve(undefined), { once: true });
  return promise;
}

/**
 * Reports uncaught errors, and keeps them from ending the process. Each of them only ends the task that it
 * belongs to. All other tasks, and the users of the VMs, are better served if the daemon continues.
 */
function listenForUncaught(report: (error: unknown) => void): Disposable {
  const onError = (event: ErrorEvent) => {
    event.preventDefault();
    report(event.error ?? event.message);
  };
  const onRejection = (event: PromiseRejectionEvent) => {
    event.preventDefault();
    report(event.reason);
  };
  globalThis.addEventListener("error", onError);
  globalThis.addEventListener("unhandledrejection", onRejection);
  return {
    [Symbol.dispose]() {
      globalThis.removeEventListener("error", onError);
      globalThis.removeEventListener("unhandledrejection", onRejection);
    },
  };
}

function logFormat({ logFormat }: Config): LogFormat {
  const terminal = Deno.stderr.isTerminal();
  if (logFormat === "json" || (logFormat === "auto" && !terminal)) return jsonFormat;
  return textFormat({ color: terminal && !Deno.env.get("NO_COLOR") });
}
