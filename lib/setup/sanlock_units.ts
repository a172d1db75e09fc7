// SPDX-License-Identifier: GPL-2.0-or-later
import { SANLOCK } from "./sanlock_daemon.ts";
import { UNIT_MARK } from "./service_unit.ts";

/** What virtxd adds to the units of Debian's package: drop-in files, see systemd.unit(5). */

export const SANLOCK_DROP_IN = "/etc/systemd/system/sanlock.service.d/virtxd.conf";
export const WDMD_DROP_IN = "/etc/systemd/system/wdmd.service.d/virtxd.conf";

/** sanlock starts them as they are needed. Its 1,024 connections leave no room for more. */
export const SANLOCK_WORKERS = 512;

/**
 * The options of sanlock. It runs as root, because the group sanlock has another id on each host, so that one
 * host could not open the leases that another has made. With a fixed name a host gets its place in the
 * lockspace back at once after a power failure. Each guest that is held during an outage occupies a worker.
 */
export function sanlockOptions(hostUuid: string, hasWatchdog: boolean): string {
  return `-U root -t ${SANLOCK_WORKERS} -e ${hostUuid} -w ${hasWatchdog ? 1 : 0}`;
}

/**
 * The options come last, since Debian 12 turns the watchdog off in /etc/default/sanlock. sanlock ignores
 * SIGTERM while it is in a lockspace, and the watchdog would end a shutdown by a reset. So it is made to
 * leave, after the guests have ended. That kills the remaining holders of leases, so it is only done at a
 * shutdown, and not when the package is upgraded.
 */
export function sanlockDropIn(options: string): string {
  // The SIGTERM that follows would take the force out of a shutdown that sanlock has not carried out yet.
  const shutDown =
    `while ${SANLOCK} client shutdown -f 1 && ${SANLOCK} client status; do sleep 1; done >/dev/null`;
  return `${UNIT_MARK}
[Unit]
After=wdmd.service network-online.target remote-fs.target
Before=libvirtd.service virtqemud.service libvirt-guests.service virtxd.service

[Service]
ExecStart=
ExecStart=${SANLOCK} daemon $sanlock_opts ${options}
ExecStop=/bin/sh -c "systemctl is-system-running | grep -q stopping || exit 0; ${shutDown}"
OOMScoreAdjust=-1000
`;
}

/** Debian 12's unit neither loads softdog, nor starts if /etc/default/wdmd enables the daemon. */
export const WDMD_DROP_IN_TEXT = `${UNIT_MARK}
[Service]
ExecStartPre=
ExecStartPre=/bin/sh -c "test -e /dev/watchdog || modprobe softdog"
OOMScoreAdjust=-1000
`;
