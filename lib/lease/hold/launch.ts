// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { runInForeground } from "../../posix/foreground.ts";
import { hasSystemd } from "../../posix/has_systemd.ts";
import { programPath } from "../../posix/program_path.ts";

export const HOLD_SERVICE = "virtxd-hold";

/**
 * The unit is transient, so that a copied executable is all that an upgrade needs. It has no mount namespace,
 * since setting one up could wait for a mount that hangs. At a shutdown it stops after the guests.
 */
const PROPERTIES: readonly string[] = [
  "Description=Holds virtxd's guests while no host has /vms",
  "After=sanlock.service wdmd.service network.target",
  "Before=virtxd-guests.service",
  "Restart=on-failure",
  "KillMode=mixed",
  "OOMScoreAdjust=-1000",
  "Nice=-10",
  "LimitCORE=0",
  "LimitNOFILE=65536",
  "NoNewPrivileges=yes",
  "CapabilityBoundingSet=CAP_DAC_OVERRIDE CAP_KILL",
];

/** Starts the hold service so that it outlives this process. @throws VirtxError unavailable */
export async function launchHoldService(directory: string): Promise<void> {
  const launcher = await hasSystemd()
    ? [
      "systemd-run",
      "--quiet",
      "--collect",
      `--unit=${HOLD_SERVICE}`,
      ...PROPERTIES.map((one) => `--property=${one}`),
    ]
    : ["sh", "-c", 'exec setsid -f "$@" </dev/null >>"$0" 2>&1', `${directory}/hold.log`];
  const argv = ["timeout", "30", ...launcher, await programPath(), "--hold-guests", directory];
  if (await runInForeground({ argv, env: { PATH: "/usr/sbin:/usr/bin:/sbin:/bin" } }) === 0) return;
  throw new VirtxError("unavailable", `${HOLD_SERVICE} cannot be started`);
}
