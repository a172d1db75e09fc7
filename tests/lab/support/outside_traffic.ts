// SPDX-License-Identifier: GPL-2.0-or-later
import type { LabHost } from "../../../scripts/lab/host.ts";
import { HostProcess } from "../../../scripts/lab/host_process.ts";
import { until } from "../../../scripts/lab/until.ts";

/** Sees what a host sends to others than the hosts of its lab, until disposed. */
export class OutsideTraffic implements AsyncDisposable {
  private constructor(readonly tcpdump: HostProcess) {}

  /** The host gets a route to everywhere, as without one it could send nothing. */
  static async watch(host: LabHost): Promise<OutsideTraffic> {
    const at = (last: string) => host.address.replace(/\d+$/, last);
    await host.exec(["ip", "route", "add", "default", "via", at("1")]);
    const options = ["-Z", "root", "-i", "br0", "-n", "-l", "--immediate-mode"];
    const tcpdump = await HostProcess.spawn(host, [
      "tcpdump",
      ...options,
      // The kernel reports the multicast groups of the bridge by itself.
      `ip and not igmp and not dst net ${at("0/24")}`,
    ]);
    await until("tcpdump to listen", () => tcpdump.output.includes("listening on") || undefined, 60_000);
    return new OutsideTraffic(tcpdump);
  }

  /** The packets as tcpdump(8) prints them. */
  get packets(): readonly string[] {
    return this.tcpdump.output.split("\n").filter((line) => line.includes(" IP "));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.tcpdump[Symbol.asyncDispose]();
  }
}
