// SPDX-License-Identifier: GPL-2.0-or-later
import { DEFAULT_CONFIG_PATH } from "../daemon/settings.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { unlessMissing } from "../posix/unless_missing.ts";
import { PKI_DIRECTORY } from "../setup/own_credentials.ts";
import type { Problem } from "../setup/problems.ts";
import { SERF_FILES } from "../setup/serf_settings.ts";
import { SERF_UNIT_PATH } from "../setup/serf_unit.ts";
import { UNIT_PATH } from "../setup/service_unit.ts";

/** Files with keys, which only root may read. */
const SECRETS = [
  SERF_FILES.keyring,
  SERF_FILES.rpcKey,
  SERF_FILES.settings,
  `${PKI_DIRECTORY}/authority.pem`,
  `${PKI_DIRECTORY}/rotation.json`,
  "/etc/pki/libvirt/private/virtx.pem",
  "/etc/pki/qemu/virtx.pem",
];
/** Whoever can change these is root. */
const TRUSTED = [DEFAULT_CONFIG_PATH, UNIT_PATH, SERF_UNIT_PATH];

const QEMU_SETTINGS = "/etc/libvirt/qemu.conf";

/**
 * What lets others than root take over this host, its cluster or its VMs.
 * @param program the path of the executable, if it is known
 */
export async function permissionProblems(program: string | undefined): Promise<readonly Problem[]> {
  const problems: Problem[] = [];
  for (const path of SECRETS) {
    if (((await accessOf(path))?.mode ?? 0) & 0o077) {
      problems.push({
        what: `Users other than root may read the keys in ${path}`,
        todo: `chmod 600 ${path}`,
      });
    }
  }
  for (const path of program === undefined ? TRUSTED : [program, ...TRUSTED]) {
    const found = await accessOf(path);
    if (found === undefined || (found.owner === 0 && (found.mode & 0o022) === 0)) continue;
    const todo = `chown root:root ${path} && chmod go-w ${path}`;
    problems.push({ what: `Users other than root may change ${path}, and so become root`, todo });
  }
  const settings = await readIfAny(QEMU_SETTINGS) ?? "";
  const isSet = (pattern: string) => new RegExp(`^[ \\t]*${pattern}`, "m").test(settings);
  for (const kind of ["vnc", "spice"]) {
    if (
      isSet(`${kind}_listen[ \\t]*=[ \\t]*"(0\\.0\\.0\\.0|::)"`) && !isSet(`${kind}_(password|sasl)[ \\t]*=`)
    ) {
      problems.push({
        what: `Anyone who can reach this host can use the VNC consoles of its VMs: ${QEMU_SETTINGS} has ` +
          `${kind}_listen`,
        todo: "remove that line, and restart the VMs",
      });
    }
  }
  return problems;
}

/** Undefined if there is no such file. */
async function accessOf(
  path: string,
): Promise<{ readonly mode: number; readonly owner: number } | undefined> {
  const found = await unlessMissing(Deno.stat(path));
  return found && { mode: found.mode ?? 0, owner: found.uid ?? 0 };
}
