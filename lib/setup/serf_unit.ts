// SPDX-License-Identifier: GPL-2.0-or-later
import { readIfAny } from "../posix/read_if_any.ts";
import { isOurUnit, UNIT_MARK } from "./service_unit.ts";

/** Where the .rpm has Serf. It is outside the PATH, so that it conflicts with no other package. */
export const PACKAGED_SERF = "/usr/libexec/virtxd/serf";
/** The unit of Serf that virtxd makes if there is no other. */
export const SERF_UNIT_PATH = "/etc/systemd/system/serf.service";
/** Where systemd looks for units, the strongest first. */
const PATHS = [
  SERF_UNIT_PATH,
  "/usr/local/lib/systemd/system/serf.service",
  "/usr/lib/systemd/system/serf.service",
  "/lib/systemd/system/serf.service",
];

/**
 * Like the unit of Debian's package, but the files that Serf makes are for root: its snapshot has names and
 * addresses.
 * @param program the full path of Serf
 */
export function serfUnit(program: string): string {
  return `${UNIT_MARK} To change it: systemctl edit serf
[Unit]
Description=Serf, by which the hosts of virtxd see each other
After=network-online.target
Wants=network-online.target

[Service]
ExecStart=${program} agent -config-dir=/etc/serf
KillSignal=SIGINT
Restart=always
RestartSec=10
UMask=0077
NoNewPrivileges=yes
ProtectSystem=yes
ProtectHome=read-only
PrivateTmp=yes

[Install]
WantedBy=multi-user.target
`;
}

/**
 * Returns the text to write to {@link SERF_UNIT_PATH}, or undefined if the unit of a package or of an
 * administrator stays.
 * @param paths where units can be, the strongest first
 */
export async function planSerfUnit(
  program: string,
  paths: readonly string[] = PATHS,
): Promise<string | undefined> {
  for (const path of paths) {
    const unit = await readIfAny(path);
    if (unit !== undefined) return isOurUnit(unit) ? serfUnit(program) : undefined;
  }
  return serfUnit(program);
}
