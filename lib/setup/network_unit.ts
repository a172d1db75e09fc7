// SPDX-License-Identifier: GPL-2.0-or-later
import { AGENT_SERVICE } from "../model/network_agent.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { READABLE } from "./changed_files.ts";
import { hardening, isOurUnit, PACKAGED_NAMES, UNIT_MARK } from "./service_unit.ts";
import type { SetupTools } from "./setup_tools.ts";

export const NETWORK_UNIT_PATH = `/etc/systemd/system/${AGENT_SERVICE}.service`;
export const PACKAGED_NETWORK_UNIT_PATH = `/usr/lib/systemd/system/${AGENT_SERVICE}.service`;

/** Writes the unit, unless it is the package's or an administrator's. It is not enabled yet. */
export async function renewNetworkUnit({ files, report }: SetupTools, program: string): Promise<void> {
  const old = await readIfAny(NETWORK_UNIT_PATH);
  const isPackaged = PACKAGED_NAMES.includes(program) && await readIfAny(PACKAGED_NETWORK_UNIT_PATH);
  if (old === undefined ? isPackaged : !isOurUnit(old)) return;
  if (await files.write(NETWORK_UNIT_PATH, networkUnit(program), READABLE)) {
    report.step("wrote", NETWORK_UNIT_PATH, "the service for managed networks");
  }
}

/**
 * The unit of the network agent, which virtxd enables with the first managed network. CAP_NET_RAW is for test
 * frames; the other capabilities beside CAP_NET_ADMIN start and signal dnsmasq, which runs as nobody.
 * @param mark its first words
 */
export function networkUnit(program: string, mark: string = UNIT_MARK): string {
  return `${mark} To change it: systemctl edit ${AGENT_SERVICE}
[Unit]
Description=Managed networks of virtxd
After=network.target nftables.service
Before=virtxd.service libvirtd.service virtqemud.service libvirt-guests.service

[Service]
Type=notify
ExecStart=${program} --network-agent
TimeoutStartSec=5min
Restart=always
RestartSec=2
RuntimeDirectory=${AGENT_SERVICE}
StateDirectory=${AGENT_SERVICE}
CapabilityBoundingSet=CAP_NET_ADMIN CAP_NET_RAW CAP_NET_BIND_SERVICE CAP_SETUID CAP_SETGID CAP_KILL
NoNewPrivileges=yes
ProtectSystem=full
InaccessiblePaths=-/var/lib/virtxd -/etc/serf -/etc/pki
ProtectHome=yes
PrivateTmp=yes
PrivateDevices=yes
${hardening({ managesNetworks: true })}

[Install]
WantedBy=multi-user.target
`;
}
