// SPDX-License-Identifier: GPL-2.0-or-later
import type { LabHost } from "../../../scripts/lab/host.ts";
import { CliHost } from "../../lab/support/cli_host.ts";
import { BMC_PASSWORD, BMC_USER, RedfishBmc } from "../../support/bmc.ts";
import type { HaLab } from "./ha_lab.ts";

/**
 * Starts the controller of a lab's host, which really cuts its power. Hosts reach it also while they do not
 * reach each other.
 * @param boot switches the host on
 */
export async function startBmc(host: LabHost, boot: () => Promise<void>): Promise<RedfishBmc> {
  return await RedfishBmc.start([{
    uuid: host.record.uuid,
    isOn: () => host.isUp(),
    turn: (to) => to === "off" ? host.crash() : boot(),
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

/** Gives each host of a lab a fence device. Returns them in the order of the hosts. */
export async function fenceAll(held: AsyncDisposableStack, ha: HaLab): Promise<readonly RedfishBmc[]> {
  const cli = await CliHost.set(ha.cluster);
  const bmcs: RedfishBmc[] = [];
  for (const host of ha.cluster.lab.lab.hosts) {
    const bmc = held.use(await startBmc(host, () => ha.repair()));
    await setBmc(cli, host.name, bmc);
    bmcs.push(bmc);
  }
  return bmcs;
}
