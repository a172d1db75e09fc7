// SPDX-License-Identifier: GPL-2.0-or-later
import { Directories } from "../daemon/start_context.ts";
import { HoldFiles } from "../lease/hold/hold_files.ts";
import { DEFAULT_FIRE_TIMEOUT_S, HostSetup } from "../lease/host_setup.ts";
import { ITCO, lateDevice, watchdogDevices } from "../lease/watchdog.ts";
import { VirtxError } from "../model/error.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { unlessMissing } from "../posix/unless_missing.ts";
import { delay } from "../std/delay.ts";
import { READABLE } from "./changed_files.ts";
import { edit, withoutOurSettings, withSettings } from "./key_value_files.ts";
import { type LeasePlan, LIBVIRT_SETTINGS, SANLOCK_SETTINGS, sanlockSettings } from "./lease_plan.ts";
import { vmDaemon } from "./libvirt_setup.ts";
import { requireRestart } from "./membership.ts";
import { answers, isInLockspace, leaveLockspace, runsWith } from "./sanlock_daemon.ts";
import { hasNeedrestart, NEEDRESTART_PATH, NEEDRESTART_RULE } from "./needrestart.ts";
import {
  SANLOCK_DROP_IN,
  sanlockDropIn,
  sanlockOptions,
  WDMD_DROP_IN,
  WDMD_DROP_IN_TEXT,
} from "./sanlock_units.ts";
import type { SetupTools } from "./setup_tools.ts";
import type { Systemd } from "./systemd.ts";
import { chooseWatchdog, OTHER_WATCHDOG_SETTINGS } from "./watchdog_choice.ts";
import { STATE_DIRECTORY } from "../model/paths.ts";

/** How long sanlock and wdmd may take to start. */
const START_MS = 60_000;
/** virtxd notes there that this host has used leases, and then never does without. */
const USED_LEASES = `${STATE_DIRECTORY}/leases`;

/**
 * Starts wdmd and sanlock, and then configures libvirt for them, which is restarted with the other services.
 * In that order, because a virtxd that runs joins the lockspace as soon as libvirt is configured.
 * @throws VirtxError unavailable
 */
export async function setUpLeases(tools: SetupTools, hostUuid: string, plan: LeasePlan): Promise<void> {
  const { files, report, systemd, fault } = tools;
  const note = async (isNew: boolean, path: string, what: string) => {
    report.step(isNew ? "wrote" : "kept", path, what);
    await fault(path);
  };
  const options = sanlockOptions(hostUuid, plan.hasWatchdog);
  const avoidsItco = plan.hasWatchdog && (await chooseWatchdog()).avoidsItco;
  const written = [
    await files.write(SANLOCK_DROP_IN, sanlockDropIn(options), READABLE),
    await files.write(
      WDMD_DROP_IN,
      WDMD_DROP_IN_TEXT + (avoidsItco ? OTHER_WATCHDOG_SETTINGS : ""),
      READABLE,
    ),
    await edit(files, SANLOCK_SETTINGS, (text) => withSettings(text, sanlockSettings(plan.fireTimeoutS))),
    await hasNeedrestart() && await files.write(NEEDRESTART_PATH, `${NEEDRESTART_RULE}\n`, READABLE),
  ];
  await note(written.includes(true), "sanlock.service.d, wdmd.service.d", "sanlock's services");
  if (avoidsItco) {
    report.line(`  With this wdmd, ${ITCO} resets a host too late, so it gets another watchdog.`);
  }
  const wdmd = avoidsItco ? "wdmd -w with the other watchdog's device; " : "wdmd; ";
  if (systemd !== undefined) await startDaemons(tools, systemd, plan);
  else report.line(`  Start these yourself: ${plan.hasWatchdog ? wdmd : ""}sanlock daemon ${options}`);
  if (!plan.hasWatchdog) report.line("  Without a watchdog a VM can run twice after sanlock was killed.");

  let isNew = false;
  for (const [path, settings] of Object.entries(LIBVIRT_SETTINGS)) {
    const text = await readIfAny(path) ?? "";
    if (withSettings(text, settings) === text) continue;
    await requireRestart(tools);
    isNew = await edit(files, path, (text) => withSettings(text, settings));
  }
  await note(isNew, "/etc/libvirt/qemu.conf", "libvirt's plugin for sanlock");
}

/** Restarts sanlock unless it is in a lockspace: until then it holds nothing, and afterwards it refuses. */
async function startDaemons(
  { report, fault }: SetupTools,
  systemd: Systemd,
  { hasWatchdog }: LeasePlan,
): Promise<void> {
  const ensure = async (service: "sanlock" | "wdmd", isKept: boolean) => {
    await (isKept ? systemd.enable(service) : systemd.start(service));
    for (const end = performance.now() + START_MS; !await answers(service); await delay(200)) {
      if (performance.now() > end) throw doesNotRun(service);
    }
    report.step(isKept ? "kept" : "started", service, isKept ? "the service runs" : undefined);
    await fault(service);
  };
  const isBusy = await isInLockspace();
  const late = hasWatchdog ? lateDevice(watchdogDevices(), DEFAULT_FIRE_TIMEOUT_S) : undefined;
  // wdmd does not stop while it guards a lockspace, and a device that stays armed would reset the host.
  const switchesNow = late !== undefined && late.canDisarm && !isBusy;
  if (hasWatchdog) await ensure("wdmd", !switchesNow && await systemd.isActive("wdmd"));
  if (late !== undefined && !switchesNow) {
    report.line(
      `  wdmd keeps ${ITCO} until the next boot of this host. Until then, its VMs do not fail over.`,
    );
  }
  await ensure("sanlock", isBusy);
  if (isBusy && !await runsWith(`use_watchdog=${hasWatchdog ? 1 : 0}`)) {
    report.line("  sanlock is in use, and gets its new options at the next boot of this host.");
  }
}

function doesNotRun(service: string): VirtxError {
  return new VirtxError(
    "unavailable",
    `${service} does not answer: journalctl -u ${service} -n 20 shows why`,
  );
}

/**
 * Undoes {@link setUpLeases} on a host without VMs, once virtxd has stopped. What an administrator has
 * configured stays, and so do the daemons if libvirt or another lockspace still needs them.
 * @throws VirtxError unavailable
 */
export async function removeLeases({ files, report, systemd, fault }: SetupTools): Promise<void> {
  await files.remove(USED_LEASES);
  await dismissHoldService();
  if (await isInLockspace() && !await leaveLockspace()) {
    throw new VirtxError("unavailable", "sanlock cannot leave the lockspace: /var/log/sanlock.log shows why");
  }
  if (await readIfAny(SANLOCK_DROP_IN) === undefined) return;
  for (const path of [...Object.keys(LIBVIRT_SETTINGS).reverse(), SANLOCK_SETTINGS]) {
    await edit(files, path, withoutOurSettings);
  }
  await systemd?.restartIfActive(await vmDaemon(systemd));
  if (!await new HostSetup().libvirtUsesSanlock() && !await isInLockspace()) {
    for (const service of ["sanlock", "wdmd"]) await systemd?.stop(service);
  }
  for (const path of [NEEDRESTART_PATH, WDMD_DROP_IN, SANLOCK_DROP_IN]) await files.remove(path);
  report.step("removed", "sanlock", "from libvirt, and from the lockspace");
  await fault("sanlock");
}

/** Without its plan, the service ends as soon as it holds no guest. virtxd must have stopped. */
export async function dismissHoldService(): Promise<void> {
  await unlessMissing(Deno.remove(new HoldFiles(new Directories(undefined).run).plan.path));
}
