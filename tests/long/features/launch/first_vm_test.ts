// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { must } from "../../../../scripts/command.ts";
import { cloudImage } from "../../../../scripts/guest/cloud_image.ts";
import { ensurePackages, FRESH_ROOT_PACKAGES } from "../../../../scripts/packages.ts";
import { ROOT } from "../../../../scripts/paths.ts";
import { silentProgress } from "../../../../scripts/progress.ts";
import { inFreshRoot } from "../../../fresh/support/fresh_root.ts";
import { IMAGE_CACHE } from "../../../lab/support/lab_daemon.ts";
import { packageIn } from "../../../stock/support/setup.ts";
import { TempDir } from "../../../support/temp_dir.ts";

/** A package with "-" stays out: Serf on purpose, and the others to save time. */
const INSTALL = `set -e
printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d
DEBIAN_FRONTEND=noninteractive apt-get install -qq /opt/given/*.deb serf- qemu-system-gui- qemu-block-extra- >/dev/null
unshare --net sh -ex /opt/given/session.sh`;

/** The new root is not booted, so the lab's systemctl starts the units. It has no network but the mirror. */
const BOOT = `
ip link set lo up
mount -t sysfs sysfs /sys
mkdir -p /run/systemd/system /etc/virtxd
install scripts/lab/systemctl.sh /usr/local/bin/systemctl
# virtxd starts the network agent, which must not inherit its sandbox.
mkfifo /run/manager
printf '#!/bin/sh\\necho "$@" >/run/manager\\n' >/usr/bin/systemctl; chmod +x /usr/bin/systemctl
while read -r words; do systemctl $words; done <>/run/manager &
printf 'cgroup_controllers = []\\nnamespaces = []\\nsecurity_driver = "none"\\n' >>/etc/libvirt/qemu.conf
virtlogd --daemon; libvirtd --daemon
trap '[ $? = 0 ] || tail -n 25 /var/log/virtxd*.log /var/log/libvirt/qemu/*' EXIT

latest=/srv/cloud.debian.org/images/cloud/trixie/latest
mkdir -p $latest; mv /opt/given/image $latest/debian-13-generic-amd64.qcow2
(cd $latest; sha512sum *.qcow2 >SHA512SUMS)
busybox httpd -p 127.0.0.1:8000 -h /srv
printf 'image-mirror = "http://127.0.0.1:8000"\\ndomain-type = "qemu"\\n' >/etc/virtxd/virtxd.toml
echo 'StrictHostKeyChecking accept-new' >/etc/ssh/ssh_config.d/answer-yes.conf
test ! -e /vms; test ! -e /usr/bin/serf; test ! -e ~/.ssh/id_ed25519
`;

const LOG_IN = `
echo 'echo "shell of $(whoami) on $(hostname), sudo as $(sudo whoami)"' | virtx vm ssh debian1
ssh -oProxyCommand='virtx vm port-forward %h %p --stdio' debian@debian1 echo through a tunnel
`;

Deno.test("on a new Debian with the .deb, the README's two lines and vm ssh give a shell", async () => {
  await ensurePackages(silentProgress, FRESH_ROOT_PACKAGES);
  const [lines] =
    /^virtxd install\b.*\nvirtx launch debian\b.*/m.exec(await Deno.readTextFile(`${ROOT}/README.md`)) ?? [];
  assert.ok(lines, "the README has both lines");
  await using given = await TempDir.create();
  await packageIn(given.path);
  await must(["cp", await cloudImage(IMAGE_CACHE), given.at("image")]);
  await Deno.writeTextFile(given.at("session.sh"), BOOT + lines + LOG_IN);
  await Deno.chmod(given.path, 0o755);
  const { code, output, end } = await inFreshRoot(
    { suite: "trixie", isWithoutNode: true, packages: ["busybox"], given: given.path },
    INSTALL,
  );
  assert.equal(code, 0, end);
  assert.match(output, /^Log in with: virtx vm ssh debian1$/m);
  assert.match(output, /^shell of debian on debian1, sudo as root$/m);
  assert.match(output, /^through a tunnel$/m);
});
