// SPDX-License-Identifier: GPL-2.0-or-later
import { readIfAny } from "../posix/read_if_any.ts";
import type { Problem } from "./problems.ts";

/** The unit that virtxd makes. */
export const UNIT_PATH = "/etc/systemd/system/virtxd.service";
/** Where the package of virtxd has its executable and its unit. */
export const PACKAGED_PROGRAM = "/usr/bin/virtxd";
export const PACKAGED_UNIT_PATH = "/usr/lib/systemd/system/virtxd.service";
/** Where systemd looks for units, the strongest first. */
const UNIT_PATHS = [UNIT_PATH, "/usr/local/lib/systemd/system/virtxd.service", PACKAGED_UNIT_PATH];

/** How units begin that virtxd made, and may make again. */
export const UNIT_MARK = "# Written by virtxd init, which replaces this file.";

/**
 * virtxd starts after the attempt to mount /vms, however that ends, and stops before /vms is unmounted. A
 * requirement would fail its start for good. systemd ignores these units on a host that lacks them.
 */
export const STORAGE_DEPENDENCY = "Wants=vms.mount\nAfter=vms.mount vms-ds.mount";

const WITHOUT_SERF = " --serf-rpc none";

/** The sandbox that all our units share. Keep its order: {@link isOutdatedUnit} compares the text. */
export function hardening({ managesNetworks = false }: { readonly managesNetworks?: boolean } = {}): string {
  return `ProtectClock=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=${managesNetworks ? "no" : "yes"}
ProtectControlGroups=yes
RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK${managesNetworks ? " AF_PACKET" : ""}
RestrictNamespaces=yes
RestrictRealtime=yes
RestrictSUIDSGID=yes
LockPersonality=yes
SystemCallArchitectures=native
SystemCallFilter=~@clock @cpu-emulation @debug @module @mount @obsolete @raw-io @reboot @swap
SystemCallErrorNumber=EPERM`;
}

/**
 * The systemd unit of virtxd. The sandbox leaves out what virtxd needs: code made at run time (V8), disks
 * anywhere, and mounts that come and go below /vms. virtxd sets the umask itself for what others read.
 * CAP_KILL is for QEMUs that libvirt does not end. KillMode=mixed kills the programs that virtxd has started
 * as soon as it has ended: lvm would hold SIGTERM back, and go on writing without the lease of its pool.
 *
 * A start may take long, as the first one unpacks the runtime. It is repeated for ever, since what it fails
 * for, such as Serf, may come back after hours. Memory dumps are left out, because they would have keys.
 * @param program the full path of the executable
 * @param o.isAlone whether the host is in no cluster. Then nothing may start Serf, which would have no key.
 * @param o.listen where such a host serves HTTPS
 */
export function serviceUnit(
  program: string,
  { isAlone = false, listen }: { readonly isAlone?: boolean; readonly listen?: string | undefined } = {},
): string {
  const serf = isAlone ? "" : " serf.service";
  return `${UNIT_MARK} To change it: systemctl edit virtxd
[Unit]
Description=virtxd, a manager of virtual machines
After=network-online.target${serf} libvirtd.service virtqemud.service
Wants=network-online.target${serf}
${STORAGE_DEPENDENCY}

[Service]
Type=notify
NotifyAccess=main
ExecStart=${program}${isAlone ? WITHOUT_SERF : ""}${listen ? ` --listen ${listen}` : ""}
TimeoutStartSec=5min
WatchdogSec=2min
Restart=on-failure
RestartSec=5
KillMode=mixed
LimitNOFILE=65536
LimitCORE=0
UMask=0077
DevicePolicy=closed
DeviceAllow=block-* rw
CapabilityBoundingSet=CAP_CHOWN CAP_DAC_OVERRIDE CAP_DAC_READ_SEARCH CAP_FOWNER CAP_KILL CAP_NET_BIND_SERVICE
NoNewPrivileges=yes
ProtectSystem=yes
ProtectHome=read-only
PrivateTmp=yes
PrivateMounts=yes
${hardening()}

[Install]
WantedBy=multi-user.target
`;
}

export const PACKAGED_MARK = "# Part of the package virtxd.";

/** The unit of the package. Hosts of a cluster use it as it is, so that an upgrade renews it. */
export const PACKAGED_UNIT = serviceUnit(PACKAGED_PROGRAM).replace(UNIT_MARK, PACKAGED_MARK);

/** Whether virtxd has made a unit, so that it may also remove it. */
export function isOurUnit(unit: string): boolean {
  return unit.startsWith(UNIT_MARK);
}

/** Whether `virtxd install` has set this host up, and it has not become part of a cluster since. */
export async function isSingleHost(): Promise<boolean> {
  const unit = await readIfAny(UNIT_PATH) ?? "";
  return isOurUnit(unit) && unit.includes(WITHOUT_SERF);
}

/** Whether virtxd has made a unit, but an earlier version of it. */
export function isOutdatedUnit(unit: string): boolean {
  const [, program = ""] = /^ExecStart=(.*)$/m.exec(unit) ?? [];
  // virtqemud starts by its socket, so that order alone is no reason to set a host up again.
  const essence = (text: string): string => text.replace(" virtqemud.service", "");
  return isOurUnit(unit) && essence(unit) !== essence(serviceUnit(program));
}

/** Directories whose files come and go, or belong to somebody. */
const UNFIT = /^\/(home|root|run|tmp|var\/tmp)\//;

/** What has to be done about the unit. */
export interface UnitPlan {
  /** The text to write to {@link UNIT_PATH}, or undefined if another unit stays. */
  readonly text: string | undefined;
  /** Set if that is the package's, and not an administrator's. */
  readonly isPackaged?: true;
  readonly problems: readonly Problem[];
}

/** The paths by which the package's executable is found. /bin is a link to /usr/bin. */
export const PACKAGED_NAMES = [PACKAGED_PROGRAM, "/bin/virtxd"];

/** In an administrator's unit. */
const INSECURE = /^(ExecStart=.*)\s--insecure\b/m;

/**
 * Decides whether virtxd makes its unit.
 * @param replaceInsecure whether --insecure may be removed from an administrator's unit
 * @param paths where units can be, the strongest first
 */
export async function planUnit(
  program: string,
  replaceInsecure: boolean,
  paths: readonly string[] = UNIT_PATHS,
): Promise<UnitPlan> {
  for (const path of paths) {
    const unit = await readIfAny(path);
    if (unit === undefined) continue;
    const isPackaged = unit.startsWith(PACKAGED_MARK);
    if (isPackaged && PACKAGED_NAMES.includes(program)) return { text: undefined, isPackaged, problems: [] };
    if (isOurUnit(unit)) {
      const hidden = await planUnit(program, false, paths.slice(paths.indexOf(path) + 1));
      if (hidden.isPackaged) return hidden;
    }
    if (isPackaged || isOurUnit(unit)) break;
    if (!INSECURE.test(unit)) return { text: undefined, problems: [] };
    if (replaceInsecure) return { text: unit.replace(INSECURE, "$1"), problems: [] };
    const problem = {
      what: `${path} starts virtxd with --insecure, which would leave this host open to everybody`,
      todo: "repeat this with --replace-insecure; for all hosts at once: virtx cluster secure",
    };
    return { text: undefined, problems: [problem] };
  }
  const problems = UNFIT.test(program)
    ? [{
      what: `The service cannot use ${program}: files in that directory are temporary`,
      todo: `install ${program} /usr/local/bin/virtxd, and then the same with virtxd`,
    }]
    : [];
  return { text: serviceUnit(program), problems };
}
