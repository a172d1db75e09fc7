// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostNic } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import { IP, runTool } from "../../../posix/run_tool.ts";
import type { Sysfs } from "./sysfs.ts";

/** An entry of `ip -json address`. */
export interface Interface {
  readonly ifname: string;
  readonly flags: readonly string[];
  readonly mtu: number;
  readonly link_type?: string;
  readonly address?: string;
  readonly master?: string;
  readonly addr_info?: readonly {
    readonly local: string;
    readonly prefixlen: number;
    readonly scope: string;
  }[];
}

export async function listInterfaces(): Promise<readonly Interface[]> {
  const { code, stdout, stderr } = await runTool(IP, ["-json", "address"]);
  if (code !== 0) throw new VirtxError("refused", `ip failed: ${stderr}`);
  return JSON.parse(stdout);
}

export async function readNics(sysfs: Sysfs, interfaces: readonly Interface[]): Promise<readonly HostNic[]> {
  const nics: HostNic[] = [];
  for (
    const { ifname: name, flags, mtu, link_type: type, address = "", master, addr_info = [] } of interfaces
  ) {
    const path = `class/net/${name}`;
    const addresses = addr_info.filter(({ scope }) => scope !== "link")
      .map(({ local, prefixlen }) => `${local}/${prefixlen}`);
    const isTap = sysfs.text(`${path}/tun_flags`) !== "" || sysfs.names(`${path}/macvtap`).length > 0;
    if (flags.includes("LOOPBACK") || (isTap && addresses.length === 0)) continue;
    const isPhysical = sysfs.target(`${path}/device`).length > 0;
    const medium = type === "infiniband" ? type : "ethernet";
    const kind = /^DEVTYPE=(.+)/m.exec(sysfs.text(`${path}/uevent`))?.[1] ??
      (isPhysical ? medium : "virtual");
    // Other virtual interfaces report a made-up speed.
    const speed = isPhysical || kind === "bond" ? Number(await sysfs.slowText(`${path}/speed`)) : 0;
    const up = flags.includes("LOWER_UP");
    nics.push({
      name,
      kind,
      mac: address,
      up,
      mtu,
      ...speed > 0 && { speed },
      ...master && { master },
      addresses,
    });
  }
  return nics;
}
