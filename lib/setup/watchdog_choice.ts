// SPDX-License-Identifier: GPL-2.0-or-later
/** Finds wdmd a watchdog that resets the host in time. lease/watchdog.ts says why Intel's may not. */
import { ITCO, WATCHDOG_CLASS, watchdogDevices } from "../lease/watchdog.ts";
import { VirtxError } from "../model/error.ts";
import { runInForeground } from "../posix/foreground.ts";

const WDMD = "/usr/sbin/wdmd";
/** A link to the device that wdmd tries first. Without it, wdmd takes the first one that works. */
const CHOSEN = "/run/wdmd-watchdog";
/** Only a wdmd that halves the timeout for this driver contains its name, whatever its version. */
const KNOWS_ITCO = `grep -qs ${ITCO} ${WDMD}`;
const LOAD_SOFTDOG = "/sbin/modprobe softdog 2>/dev/null";

/**
 * Makes the link at each start of wdmd, since the numbers of devices can change with a boot, and a newer wdmd
 * can have Intel's back. If there is no other device, wdmd still starts, and the daemon reports its watchdog.
 */
export const LINK_OTHER_WATCHDOG = `rm -f ${CHOSEN}; ${KNOWS_ITCO} && exit 0; ${LOAD_SOFTDOG}; ` +
  `for device in ${WATCHDOG_CLASS}/*; do grep -qsv ${ITCO} $device/identity && ` +
  `exec ln -s /dev/$(basename $device) ${CHOSEN}; done; exit 0`;

/** The lines that wdmd's drop-in gets if it has to avoid Intel's watchdog. systemd reads `$$` as `$`. */
export const OTHER_WATCHDOG_SETTINGS = `ExecStartPre=/bin/sh -c "${LINK_OTHER_WATCHDOG.split("$").join("$$")}"
ExecStart=
ExecStart=${WDMD} -w ${CHOSEN} $wdmd_opts
`;

/**
 * Makes sure that this host has a watchdog which its wdmd can use, and loads the kernel's own if need be.
 * @throws VirtxError unavailable
 */
export async function chooseWatchdog(): Promise<{ readonly avoidsItco: boolean }> {
  // IPMI's watchdog is not in sysfs.
  if (!await succeeds(`test -e /dev/watchdog || test -e ${WATCHDOG_CLASS}/watchdog0 || ${LOAD_SOFTDOG}`)) {
    throw new VirtxError(
      "unavailable",
      "Leases need a watchdog, but this host has none, and modprobe softdog fails. Load the driver of its " +
        "watchdog, or repeat this with --no-watchdog",
    );
  }
  const identities = watchdogDevices().map(({ identity }) => identity);
  if (!identities.includes(ITCO) || await succeeds(KNOWS_ITCO)) return { avoidsItco: false };
  if (identities.some((identity) => identity !== ITCO) || await succeeds(LOAD_SOFTDOG)) {
    return { avoidsItco: true };
  }
  throw new VirtxError(
    "unavailable",
    `With this wdmd, the watchdog ${ITCO} resets a host too late for leases, and modprobe softdog fails. ` +
      "Install sanlock 3.9.5 or later, load another watchdog's driver, or repeat this with --no-watchdog",
  );
}

/** A shell looks, because the executable may not read /dev. */
async function succeeds(script: string): Promise<boolean> {
  return await runInForeground({ argv: ["sh", "-c", script], env: {} }) === 0;
}
