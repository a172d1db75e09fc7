// SPDX-License-Identifier: GPL-2.0-or-later
import { DEFAULT_FIRE_TIMEOUT_S, HostSetup } from "../lease/host_setup.ts";
import { ITCO, lateDevice, watchdogDevices } from "../lease/watchdog.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { valuesOf } from "../setup/key_value_files.ts";
import { clusterFireTimeoutS, hasAny, leaseMode, leaseObstacles } from "../setup/lease_plan.ts";
import type { Problem } from "../setup/problems.ts";
import { answers, canOpenLockspace, LOCKSPACE_PATH, runsWith } from "../setup/sanlock_daemon.ts";
import type { Systemd } from "../setup/systemd.ts";

const SET_UP = "virtxd init --leases on a CA holder, virtxd join --leases with an invitation on the others";
const PLUGIN_SETTINGS = "/etc/libvirt/qemu-sanlock.conf";

/**
 * What is wrong with sanlock, its watchdog and libvirt's plugin, if this host or its cluster uses leases.
 * @param isMember whether this host is in a cluster. If not, joining one will set it up
 */
export async function leaseProblems(
  systemd: Systemd | undefined,
  isMember: boolean,
): Promise<readonly Problem[]> {
  const [mode, fireTimeoutS] = [await leaseMode(), await clusterFireTimeoutS()];
  const isConfigured = await new HostSetup().libvirtUsesSanlock();
  if (mode === "off" || !(isConfigured || mode === "required" || fireTimeoutS !== undefined)) return [];
  const problems = [...await leaseObstacles(fireTimeoutS)];
  if (!isConfigured) {
    const what = "The cluster's VMs run under leases, but libvirt on this host does not take them";
    return isMember ? [...problems, { what, todo: SET_UP }] : problems;
  }
  if (valuesOf(await readIfAny(PLUGIN_SETTINGS) ?? "", "require_lease_for_disks").length === 0) {
    problems.push({
      what: "libvirt refuses to start VMs that have no leases",
      todo: `add require_lease_for_disks = 0 to ${PLUGIN_SETTINGS}, and restart libvirt`,
    });
  }
  if (systemd !== undefined && !await systemd.isEnabled("sanlock")) {
    problems.push({ what: "sanlock will not start at the next boot", todo: "systemctl enable sanlock" });
  }
  return [...problems, ...await daemonProblems(fireTimeoutS ?? DEFAULT_FIRE_TIMEOUT_S)];
}

async function daemonProblems(fireTimeoutS: number): Promise<readonly Problem[]> {
  if (!await answers("sanlock")) {
    return [{
      what: "sanlock does not run, so no VM can start here, and those that run have lost their leases",
      todo: "stop the VMs of this host, then systemctl start sanlock",
    }];
  }
  const problems: Problem[] = [];
  if (await runsWith("use_watchdog=0")) {
    problems.push({
      what:
        "sanlock runs without a watchdog: if it is killed, another host can start a VM that still runs here",
      todo: `${SET_UP}; then move the VMs away, and reboot`,
    });
  } else if (!await answers("wdmd")) {
    problems.push({
      what: "wdmd does not run, which sanlock needs for its watchdog",
      todo: "systemctl start wdmd; if it ends again, journalctl -u wdmd -n 20 shows why",
    });
  } else if (lateDevice(watchdogDevices(), fireTimeoutS) !== undefined) {
    problems.push({
      what:
        `With this wdmd, the watchdog ${ITCO} resets the host after ${2 * fireTimeoutS} s, but its leases ` +
        `expire after ${fireTimeoutS} s. So VMs do not fail over from or to this host`,
      todo: `${SET_UP}; then move the VMs away, and reboot`,
    });
  }
  if (await runsWith("max_worker_threads=[0-9]")) {
    problems.push({
      what: "sanlock has so few workers that at most 8 leased guests outlast an outage of /vms",
      todo: `${SET_UP}; then move the VMs away, and reboot`,
    });
  }
  if (await hasAny([LOCKSPACE_PATH]) && !await canOpenLockspace()) {
    problems.push({
      what: `sanlock cannot use ${LOCKSPACE_PATH}`,
      todo:
        "/var/log/sanlock.log shows why. Unless it runs as root, the group sanlock needs the same id on " +
        "all hosts",
    });
  }
  return problems;
}
