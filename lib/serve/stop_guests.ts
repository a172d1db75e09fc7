// SPDX-License-Identifier: GPL-2.0-or-later
import { ExitCode } from "../cli/core/exit_code.ts";
import { Cluster } from "../client/cluster.ts";
import { Server } from "../client/server.ts";
import { ConfigError, loadConfig } from "../daemon/config.ts";
import { type Config, SETTINGS } from "../daemon/settings.ts";
import { Directories } from "../daemon/start_context.ts";
import { testHooks } from "../daemon/test_hooks.ts";
import { logFailure } from "../diagnostics/defect.ts";
import type { Logger } from "../diagnostics/log.ts";
import { ShutdownMark } from "../host/shutdown_mark.ts";
import { Hypervisor } from "../libvirt/hypervisor.ts";
import { VirtxError } from "../model/error.ts";
import { runTool, type Tool } from "../posix/run_tool.ts";
import { delay } from "../std/delay.ts";
import { systemTimers } from "../std/timers.ts";
import { HostShutdown } from "../vm/guest/host_shutdown.ts";
import { openServiceLog } from "./service_log.ts";

const SYSTEMCTL: Tool = { path: "/usr/bin/systemctl", from: "systemd", timeoutMs: 60_000, answers: true };
const RESUME_MS = 20_000;
/** systemd stops the daemon next. It first has to copy the last TPM states, and to release the HA VMs. */
const HAND_OVER_MS = 6_000;

type Settings = Pick<Config, "libvirtUri" | "socket" | "guestShutdownTimeout">;

/** `virtxd --stop-guests`, which systemd runs when it stops the unit of setup/guests_unit.ts. */
export async function stopGuests(): Promise<ExitCode> {
  const log = openServiceLog();
  try {
    // The unit is also stopped by a removal of the package, or by a tool that restarts services.
    if ((await runTool(SYSTEMCTL, ["is-system-running"])).stdout.trim() !== "stopping") {
      log.info("this host is not shutting down, so its guests keep running");
      return ExitCode.ok;
    }
    const { libvirtUri, socket, guestShutdownTimeout } = await readSettings(log);
    await new ShutdownMark(new Directories(testHooks(Deno.env).root).run).set().catch((error) =>
      logFailure(log, "error", "cannot tell virtxd that its host is shutting down", error)
    );
    await using hypervisor = await Hypervisor.open({ uri: libvirtUri, log });
    const resume = (vm: string): Promise<void> => resumeByDaemon(socket, vm);
    const shutdown = new HostShutdown({ hypervisor, resume, timers: systemTimers, log });
    if (await shutdown.run(guestShutdownTimeout)) await delay(HAND_OVER_MS);
    return ExitCode.ok;
  } catch (error) {
    logFailure(log, "error", "cannot shut the guests down", error);
    return ExitCode.unavailable;
  }
}

/** A mistake in the file must not cut the power of the guests. */
async function readSettings(log: Logger): Promise<Settings> {
  try {
    return (await loadConfig({ values: new Map() }, Deno.env.toObject())).values;
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    log.warn("using the default settings, because virtxd --check-config fails");
    return {
      libvirtUri: SETTINGS.libvirtUri.default,
      socket: SETTINGS.socket.default,
      guestShutdownTimeout: SETTINGS.guestShutdownTimeout.default,
    };
  }
}

/** Only the daemon knows whether a paused guest is still the VM's current one. */
async function resumeByDaemon(socket: Settings["socket"], uuid: string): Promise<void> {
  if (!socket) throw new VirtxError("unavailable", "it is paused, and virtxd has no socket to resume it by");
  const signal = AbortSignal.timeout(RESUME_MS);
  using server = new Server({ endpoints: [`unix:${socket}`], signal, headers: {} });
  await new Cluster(server).call("DELETE /vms/{uuid}/runstate/pause", { uuid });
}
