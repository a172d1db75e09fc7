// SPDX-License-Identifier: GPL-2.0-or-later
import { serviceUnit } from "../../../lib/setup/service_unit.ts";
import type { KernelGuest } from "../../../scripts/kernel_guest/guest.ts";
import { ROOT } from "../../../scripts/paths.ts";
import { MANAGE, UNITS } from "./sandboxed_daemon.ts";

/** The guest's root is a chroot, in which systemd would do nothing. */
const ENVIRONMENT = "XDG_RUNTIME_DIR=/run SYSTEMD_IGNORE_CHROOT=1";
/** Runs systemctl for the manager of {@link installService}. */
export const SYSTEMCTL = `${ENVIRONMENT} systemctl --user`;

/**
 * Nothing here loosens the sandbox. The test halts, kills and starts virtxd itself, and an emulated processor
 * misses time limits. The rescan of iSCSI needs sysfs, as iscsi.md says.
 */
const FOR_TESTS = `[Service]
StandardOutput=append:/share/virtxd.log
Environment=VIRTX_TEST_STOP_AT=@/share/stop_at
PrivateUsers=no
Restart=no
WatchdogSec=0
TimeoutSec=infinity
ReadWritePaths=/sys/devices`;

/** The drop-in for pools of volumes, exactly as lvm.md has it. */
async function documentedDropIn(): Promise<string> {
  const page = await Deno.readTextFile(`${ROOT}/lib/docs/storage/lvm.md`);
  const [, lines] = /^```ini\n(\[Service\]\n[^]*?)^```$/m.exec(page) ?? [];
  if (lines === undefined) throw new Error("lvm.md has no drop-in for pools of volumes");
  return lines;
}

/**
 * Starts the real systemd in a guest, with virtxd's own unit. See SandboxedDaemon. virtxd does not run yet.
 * @param command its command line
 */
export async function installService(guest: KernelGuest, command: string): Promise<void> {
  const files = {
    "virtxd.service": serviceUnit(command),
    "virtxd.service.d/volumes.conf": await documentedDropIn(),
    "virtxd.service.d/tests.conf": FOR_TESTS,
    "idle.target": "[Unit]",
    "manage.sh": MANAGE.replace("virtxd.service", "idle.target"),
  };
  await guest.must(`mkdir -p ${UNITS}/virtxd.service.d
${Object.entries(files).map(([name, text]) => `cat > ${UNITS}/${name} <<'END'\n${text}\nEND`).join("\n")}
${ENVIRONMENT} unshare --mount sh -ec "$(cat ${UNITS}/manage.sh)" manager >/share/systemd.log 2>&1 &
until ${SYSTEMCTL} show virtxd --property Id 2>/dev/null; do kill -0 $!; sleep 1; done`);
}
