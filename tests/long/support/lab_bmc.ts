// SPDX-License-Identifier: GPL-2.0-or-later
import type { CliHost } from "../../lab/support/cli_host.ts";
import type { LabCluster } from "../../lab/support/lab_cluster.ts";
import type { LabDaemonOptions } from "../../lab/support/lab_daemon.ts";
import { BMC_PASSWORD, BMC_USER, RedfishBmc } from "../../support/bmc.ts";

/**
 * Starts the controller of a lab's host, which really cuts its power. Hosts reach it also while they do not
 * reach each other.
 * @param daemon how virtxd starts when the host is switched on
 */
export async function startBmc(
  cluster: LabCluster,
  n: number,
  daemon: LabDaemonOptions,
): Promise<RedfishBmc> {
  const host = cluster.host(n);
  return await RedfishBmc.start([{
    uuid: cluster.uuid(n),
    isOn: () => host.isUp(),
    turn: (to) => to === "off" ? host.crash() : cluster.boot(n, daemon),
  }], { hostname: host.address.replace(/\d+$/, "1") });
}

/** The line that makes a device that of a host. */
export function fenceSetLine(host: string, address: string, flags = ""): string {
  return `echo ${BMC_PASSWORD} | virtx host fence set ${host} ${address} --user ${BMC_USER} ${flags}`;
}

/** Makes a controller the fence device of a host. */
export async function setBmc(cli: CliHost, host: string, bmc: RedfishBmc, flags = ""): Promise<void> {
  await cli.must(fenceSetLine(host, bmc.address, `--fingerprint ${bmc.fingerprint} ${flags}`));
}
