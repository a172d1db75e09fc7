// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { pipeline } from "node:stream";
import { readIfAny } from "../../../../lib/posix/read_if_any.ts";
import { must } from "../../../../scripts/command.ts";
import { cloudImage } from "../../../../scripts/guest/cloud_image.ts";
import { ensurePackages, FRESH_ROOT_PACKAGES } from "../../../../scripts/packages.ts";
import { ROOT } from "../../../../scripts/paths.ts";
import { silentProgress } from "../../../../scripts/progress.ts";
import { inFreshRoot } from "../../../fresh/support/fresh_root.ts";
import { IMAGE_CACHE } from "../../../lab/support/lab_daemon.ts";
import { packageIn } from "../../../stock/support/setup.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { Browser } from "../../../lab/support/browser.ts";
import { sees } from "../../../lab/support/page_lab.ts";

/** The host's address, and that of its administrator's workstation. Both are in namespaces of the test. */
const HOST = "198.18.0.1";
const WORKSTATION = "198.18.0.2";
const PATIENCE_MS = 60 * 60_000;

/** @param line the README's. The other packages with "-" stay out to save time */
function installation(line: string): string {
  return `set -e
printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d
export DEBIAN_FRONTEND=noninteractive
apt-get install -qq --no-install-recommends dbus firewalld socat >/dev/null
mkdir dist; mv /opt/given/*.deb dist
${line} -qq qemu-system-gui- qemu-block-extra- >/dev/null
unshare --net sh -ex /opt/given/session.sh`;
}

/** Without udev's rule, the guest agent is as idle as one that cloud-init has just installed. */
const COPY_IMAGE = `qemu-img convert -O raw "$1" raw
  rule=/lib/udev/rules.d/60-qemu-guest-agent.rules
  debugfs -R "cat /usr$rule" 'raw?offset=1048576' | grep -q qemu-guest-agent
  debugfs -w -R "rm /usr$rule" 'raw?offset=1048576'
  qemu-img convert -f raw -O qcow2 raw image; rm raw`;

/** The new root is not booted, so the lab's systemctl starts the units. It has no network but the mirror. */
const BOOT = `
ip link set lo up
mount -t sysfs sysfs /sys
ip netns add workstation
ip link add eth0 up type veth peer name eth0 netns workstation
ip address add ${HOST}/24 dev eth0
ip -n workstation address add ${WORKSTATION}/24 dev eth0; ip -n workstation link set eth0 up
mkdir -p /run/dbus; dbus-daemon --system; firewalld
for _ in $(seq 100); do ! firewall-cmd --state || break; sleep 1; done
firewall-cmd --state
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

/** Each line shows its own result. Then the browser has its turn, through a socket in $shared. */
const USE = `
set +e
echo 'echo "shell of $(whoami) on $(hostname), sudo as $(sudo whoami)"' | virtx vm ssh debian1
ssh -n -oProxyCommand='virtx vm port-forward %h %p --stdio' debian@debian1 echo through a tunnel
virtx vm ssh debian1 <<'END'
for _ in $(seq 100); do
  systemctl -q is-active qemu-guest-agent && ip -6 address show scope global | grep -q inet6 && break
  sleep 3
done
echo "agent $(systemctl is-active qemu-guest-agent)"; ip -6 address show scope global
END
virtxd doctor
ip netns exec workstation socat UNIX-LISTEN:$shared/https,fork TCP:${HOST}:8080 &
virtx ui >$shared/new; mv $shared/new $shared/link
while [ -e $shared/link ]; do sleep 1; done
virtx cluster test; echo "cluster test: $?"
`;

/** Follows the login link, and types at the guest's serial console. */
async function useConsole(link: string, socket: string): Promise<void> {
  await using relay = createServer((client) => pipeline(client, connect(socket), client, () => {}));
  await once(relay.listen(0, "127.0.0.1"), "listening");
  const origin = `https://127.0.0.1:${(relay.address() as AddressInfo).port}`;
  await using browser = await Browser.start();
  const page = await (await browser.person(origin)).newPage();
  await page.goto(`/ui/${new URL(link).hash}`);
  await page.locator('a[href="/ui/vms"]').first().click();
  await page.getByRole("link", { name: "debian1" }).first().click();
  await sees(page, /It is emulated/);
  await page.goto(`${page.url()}/serial`);
  await sees(page.locator(".xterm-rows"), /debian1 login:|Cloud-init/);
  await page.locator(".xterm").click();
  await page.keyboard.press("Enter");
  await sees(page.locator(".xterm-rows"), /debian1 login:/);
  await page.keyboard.type("debian\n");
  await sees(page.locator(".xterm-rows"), /Password:/);
  browser.assertBlameless();
}

Deno.test("on a new Debian with firewalld and no Serf, the README leads to a shell and a console", async (t) => {
  await ensurePackages(silentProgress, FRESH_ROOT_PACKAGES);
  const [, install, lines] = /^(apt-get install .*?) +#.*\n(virtxd install\b.*\nvirtx launch debian\b.*)/m
    .exec(await Deno.readTextFile(`${ROOT}/README.md`)) ?? [];
  assert.ok(install && lines, "the README has the three lines");
  await using given = await TempDir.create();
  await using held = new AsyncDisposableStack();
  const shared = await Deno.makeTempDir({ dir: "/dev/shm" }); // the new root has this machine's /dev
  held.defer(() => Deno.remove(shared, { recursive: true }));
  await packageIn(given.path);
  await must(["sh", "-ec", COPY_IMAGE, "sh", await cloudImage(IMAGE_CACHE)], {
    cwd: given.path,
    timeoutMs: PATIENCE_MS,
  });
  await Deno.writeTextFile(given.at("session.sh"), `shared=${shared}${BOOT}${lines}${USE}`);
  await Deno.chmod(given.path, 0o755);
  let hasEnded = false;
  const session = inFreshRoot(
    { suite: "trixie", isWithoutNode: true, packages: ["busybox"], given: given.path },
    installation(install),
  ).finally(() => hasEnded = true);

  await t.step("the web UI is reached through firewalld, and has the guest's console", async () => {
    const read = async () => hasEnded ? "" : await readIfAny(`${shared}/link`);
    const link = await until("a login link", read, PATIENCE_MS, 1_000);
    assert.ok(link, "the session has ended early");
    try {
      await useConsole(link, `${shared}/https`);
    } finally {
      await Deno.remove(`${shared}/link`); // lets the session go on
    }
  });

  const { code, output, end } = await session;
  assert.equal(code, 0, end);
  const expected = [
    /^https:\/\/198\.18\.0\.1:8080\/ui\/#login=/m,
    /^Log in with: virtx vm ssh debian1$/m,
    /^shell of debian on debian1, sudo as root$/m,
    /^through a tunnel$/m,
    /^agent active$/m,
    /^ +inet6 fd\S+ scope global/m,
    /^fresh is healthy\.$/m,
    /^cluster test: 0$/m,
  ];
  assert.deepEqual(expected.filter((line) => !line.test(output)), []);
});
