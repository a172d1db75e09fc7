// SPDX-License-Identifier: GPL-2.0-or-later
import type { Named } from "../client/resolve.ts";
import { HostIds } from "../lease/host_ids.ts";
import { Sanlock } from "../lease/sanlock.ts";
import { VirtxError } from "../model/error.ts";
import { LOCK_DIRECTORY, timeIn, TIMING_FILE } from "../model/lease.ts";
import { SHARED_ROOT } from "../model/paths.ts";
import type { Problem } from "../setup/problems.ts";
import { answers, hasFixedFireTimeout, LOCKSPACE_PATH, runsWith } from "../setup/sanlock_daemon.ts";
import { onSharedStorage, readShared } from "../setup/shared_files.ts";

/** Where sanlock runs with other times than the cluster, whatever its files say by now. */
export async function timingProblems(hosts: readonly Named[]): Promise<readonly Problem[]> {
  const timing = await readShared(`${SHARED_ROOT}/${LOCK_DIRECTORY}/${TIMING_FILE}`) ?? "";
  const [ioTimeoutS, fireTimeoutS] = [timeIn(timing, "ioTimeoutS"), timeIn(timing, "fireTimeoutS")];
  if (ioTimeoutS === undefined || fireTimeoutS === undefined || !await answers("sanlock")) return [];
  const problems: Problem[] = [];
  if (!await hasFixedFireTimeout() && !await runsWith(`watchdog_fire_timeout=${fireTimeoutS}`)) {
    problems.push({
      what: `sanlock was started with a watchdog_fire_timeout other than the cluster's ${fireTimeoutS} s, ` +
        "so a host can take a lease whose guest still runs",
      todo: "set it in /etc/sanlock/sanlock.conf, move the VMs away, and reboot",
    });
  }
  try {
    const ids = await onSharedStorage((tree) => new HostIds(tree).hosts());
    for (const lease of await new Sanlock().hostLeases(LOCKSPACE_PATH, 1, Math.max(1, ...ids.keys()))) {
      const name = hosts.find(({ uuid }) => uuid === ids.get(lease.id))?.name;
      if (name === undefined || lease.stamp === 0n || lease.ioTimeoutS === ioTimeoutS) continue;
      problems.push({
        what: `Host ${name} has joined the lockspace with an io_timeout of ${lease.ioTimeoutS} s, and the ` +
          `cluster has ${ioTimeoutS} s. Its guests end and are restarted at other times than virtxd reports`,
        todo: `move the VMs of ${name} away, and reboot it`,
      });
    }
  } catch (error) {
    if (!(error instanceof VirtxError)) throw error; // leaseProblems tells of a lockspace that cannot be used
  }
  return problems;
}
