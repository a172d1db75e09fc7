// SPDX-License-Identifier: GPL-2.0-or-later
import { AuthorityFile } from "../pki/authority_file.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { GUESTS_SERVICE, START_GUESTS_SERVICE } from "../setup/guests_unit.ts";
import { servingDaemon } from "../setup/libvirt_setup.ts";
import { PKI_DIRECTORY } from "../setup/own_credentials.ts";
import type { Problem } from "../setup/problems.ts";
import { isOutdatedUnit, UNIT_PATH } from "../setup/service_unit.ts";
import type { Systemd } from "../setup/systemd.ts";
import { NEW_CERTIFICATE } from "./credential_problems.ts";

/** Services of a member that do not run, will not after the next boot, or are of another version. */
export async function serviceProblems(systemd: Systemd): Promise<readonly Problem[]> {
  const libvirt = await servingDaemon(systemd);
  const socket = `${libvirt}-tls.socket`;
  const problems: Problem[] = [];
  if (!await systemd.isActive("serf")) {
    const todo = "systemctl start serf; if it ends again, journalctl -u serf -n 20 shows why";
    problems.push({ what: "Serf does not run, so this host does not see the others", todo });
  }
  if (!await systemd.isActive(socket)) {
    const todo =
      `systemctl stop ${libvirt}, then systemctl enable --now ${socket} and systemctl start ${libvirt}`;
    problems.push({ what: "libvirt does not serve the other hosts, so no VM can migrate to this one", todo });
  }
  problems.push(...await bootProblems(systemd, ["serf", "virtxd", socket]));
  if (isOutdatedUnit(await readIfAny(UNIT_PATH) ?? "")) {
    const isFirst = await readIfAny(new AuthorityFile(PKI_DIRECTORY).path) !== undefined;
    problems.push({
      what: `${UNIT_PATH} was written by another version of virtxd, and lacks what this one needs`,
      todo: isFirst ? "virtxd init" : NEW_CERTIFICATE,
    });
  }
  return problems;
}

/** Advice only, since a host that was upgraded by a new executable has worked without that unit. */
export async function shutdownAdvice(systemd: Pick<Systemd, "isActive">): Promise<readonly Problem[]> {
  if (await systemd.isActive(GUESTS_SERVICE)) return [];
  return [{
    what: `${GUESTS_SERVICE} is not active, so a shutdown of this host may cut the power of its guests`,
    todo: START_GUESTS_SERVICE,
  }];
}

/** Those of the services that are not enabled. */
export async function bootProblems(
  systemd: Systemd,
  services: readonly string[],
): Promise<readonly Problem[]> {
  const problems: Problem[] = [];
  for (const service of services) {
    if (await systemd.isEnabled(service)) continue;
    problems.push({
      what: `${service} will not start at the next boot`,
      todo: `systemctl enable ${service}`,
    });
  }
  return problems;
}
