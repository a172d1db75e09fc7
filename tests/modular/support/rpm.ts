// SPDX-License-Identifier: GPL-2.0-or-later
import { PACKAGED_PROGRAM } from "../../../lib/setup/service_unit.ts";
import { layOut } from "../../../scripts/distribution/contents.ts";
import { buildRpm } from "../../../scripts/distribution/rpm.ts";
import { EXECUTABLE } from "../../../scripts/executable.ts";
import { SYSTEMCTL } from "../../../scripts/lab/bare_install.ts";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { TempDir } from "../../support/temp_dir.ts";

/** The package on the host. */
export const PACKAGE = "/var/tmp/virtxd.rpm";

/** Debian's rpm would keep its database in the home directory, which is read-only on a lab host. */
export const RPM = "rpm --dbpath /var/lib/rpm";

/** Gives a lab host a writable /usr of its own, without Serf and the lab's copy of virtxd. */
const OWN_USR = `rm /usr/local/bin/virtxd
  mkdir -p /var/usr/upper /var/usr/work /var/usr/local
  mount --bind /usr/local /var/usr/local
  mount -t overlay -o lowerdir=/usr,upperdir=/var/usr/upper,workdir=/var/usr/work overlay /usr
  mount --bind /var/usr/local /usr/local
  rm /usr/bin/serf /usr/lib/systemd/system/serf.service`;

/**
 * virtxd and rpm's scripts run /usr/bin/systemctl, each in a sandbox that a service must not inherit. So, as
 * with systemd, a process outside carries out their requests.
 */
const SERVICE_MANAGER = `mkfifo /run/manager
  cat >/usr/bin/systemctl <<'END'
#!/bin/sh
mkfifo /run/manager.$$
echo "/run/manager.$$ $*" >/run/manager
read -r status </run/manager.$$
rm /run/manager.$$
exit "$status"
END
  setsid sh -c 'while read -r reply words; do
    ${SYSTEMCTL} $words </dev/null; echo $? >"$reply"
  done <>/run/manager' >/var/log/manager.log 2>&1 &`;

/** Builds the .rpm with the executable under test, and readies a bare host to install it. */
export async function providePackage(host: LabHost): Promise<void> {
  await using work = await TempDir.create();
  const root = work.at("root");
  await layOut(root);
  await Deno.copyFile(EXECUTABLE, root + PACKAGED_PROGRAM);
  await host.install(await buildRpm(root, work.path, work.path), PACKAGE);
  await host.exec(["sh", "-ec", `${OWN_USR}\n${SERVICE_MANAGER}`]);
}
