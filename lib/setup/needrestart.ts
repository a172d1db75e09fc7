// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * needrestart restarts services after an update of their libraries, on Ubuntu without asking. A host that
 * loses sanlock is reset by its watchdog, and one that loses corosync or dlm is fenced.
 */
import { unlessMissing } from "../posix/unless_missing.ts";
import type { Problem } from "./problems.ts";
import type { Systemd } from "./systemd.ts";

const DIRECTORY = "/etc/needrestart/conf.d";
const SERVICES = ["sanlock", "wdmd", "corosync", "dlm"];

export const NEEDRESTART_PATH = `${DIRECTORY}/virtxd.conf`;
export const NEEDRESTART_RULE = `$nrconf{override_rc}{qr(^(${SERVICES.join("|")})[.])} = 0;`;

export async function hasNeedrestart(): Promise<boolean> {
  return await unlessMissing(Deno.stat(DIRECTORY)) !== undefined;
}

/** For a host that got needrestart after its leases, or that has a cluster file system without them. */
export async function needrestartAdvice(systemd: Pick<Systemd, "isActive">): Promise<readonly Problem[]> {
  if (!await hasNeedrestart() || await unlessMissing(Deno.stat(NEEDRESTART_PATH))) return [];
  const active: string[] = [];
  for (const service of SERVICES) if (await systemd.isActive(service)) active.push(service);
  if (active.length === 0) return [];
  return [{
    what: `After an update, needrestart may restart ${active.join(", ")}, which can reset this host`,
    todo: `echo '${NEEDRESTART_RULE}' >${NEEDRESTART_PATH}`,
  }];
}
