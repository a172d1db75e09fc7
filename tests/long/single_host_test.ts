// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { allowNetworkAgent } from "../../scripts/lab/bare_host.ts";
import { ensureOnly } from "../../scripts/packages.ts";
import { silentProgress } from "../../scripts/progress.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { Desk } from "./support/desk.ts";

const SETTINGS = "/etc/virtxd/virtxd.toml";
const SMALL = "--memory 64MiB --disk size=1MiB";
const LAUNCH = "HOME=/var/tmp virtx launch debian"; // /root is read-only
const LINK = /^(https:\/\/[\d.]+:8080)\/ui\/#login=\S+$/m;

/** The host's own bus and network namespace. */
const FIREWALLD = `mkdir -p /run/dbus /etc/firewalld
  echo 'messagebus:x:990:990::/:/bin/false' >>/etc/passwd
  cat >/etc/protocols
  echo DefaultZone=public >/etc/firewalld/firewalld.conf
  dbus-daemon --system >/var/log/dbus.log 2>&1; firewalld >/var/log/firewalld.out 2>&1`;

/** A Btrfs root like openSUSE's, with the host's other directories in it. */
const BTRFS_ROOT = `truncate -s 2G /var/tmp/btrfs; mkfs.btrfs -q /var/tmp/btrfs
  mkdir /top /new; mount -o loop /var/tmp/btrfs /top; btrfs -q subvolume create /top/@
  device=$(findmnt -no SOURCE /top); mount -o subvol=@ $device /new
  echo "$device / btrfs defaults 0 0" >/etc/fstab
  for one in usr etc run var dev proc sys tmp root; do mkdir /new/$one; mount --rbind /$one /new/$one; done
  cp -a /bin /sbin /lib /lib64 /new
  ln -s /proc/self/mounts /etc/mtab
  mkdir -p /etc/snapper/configs; echo 'SNAPPER_CONFIGS=""' >/etc/default/snapper
  chroot /new snapper --no-dbus create-config /`;

Deno.test("single hosts are complete without Serf, under firewalld and on Btrfs", async (t) => {
  await ensureOnly(silentProgress, ["btrfs-progs", "firewalld", "snapper"]);
  await using lab = await TestLab.up({ hosts: 2, bare: true });
  const [one, two] = lab.lab.hosts.map((host) => new Desk(host));
  assert.ok(one && two);
  const refusal = (desk: Desk, line: string) => desk.must(`if ${line} 2>&1; then exit 1; fi`);
  for (const desk of [one, two]) {
    await desk.must("umount /vms && rmdir /vms && mount --bind /dev/null /usr/bin/serf");
  }
  await allowNetworkAgent(one.host);
  let token = "";
  const vmsAt = (address: string) =>
    two.must(`curl -sSk -m 60 -H 'Authorization: Bearer ${token}' https://${address}:8080/vms`);

  await t.step("without KVM, install warns, and VMs are shown as emulated", async () => {
    await one.must(`echo 'image-mirror = "http://127.0.0.1:1"' >${SETTINGS}
      test -e /dev/kvm || exit 0
      # libvirt counts on KVM for as long as it may write to that file.
      touch /run/no-kvm && mount --bind -o ro /run/no-kvm /dev/kvm
      systemctl restart libvirtd`);
    assert.match(await one.must("virtxd install 2>&1"), /has no KVM.*\n +-> (enable virt|modprobe)/);
    await one.must(`virtx vm create --name web1 ${SMALL}`);
    assert.match(await one.must("virtx vm get web1"), /^Emulated:? +yes/m);
    await one.shows("virtx problem list", /virt1 has no KVM/);
    assert.match(await refusal(one, "virtx ui"), /not set up.*virtxd install --web/);
  });

  await t.step("under firewalld, launch stops before the download, with a command that helps", async () => {
    await one.host.exec(["sh", "-ec", FIREWALLD], { stdin: await Deno.readTextFile("/etc/protocols") });
    await one.shows("firewall-cmd --state 2>&1", /^running/);
    const said = await refusal(one, LAUNCH);
    assert.match(said, /^Warning: this host has no KVM/m);
    const command = /firewalld .* drops guests' DHCP requests; run (.*) \(request /.exec(said)?.[1];
    assert.ok(command, said);
    assert.equal(await one.must("virtx network list -o name"), "");
    await one.must("virtx network create lan");
    assert.match(await refusal(one, LAUNCH), /drops guests' DHCP/);
    await one.must(command);
    assert.doesNotMatch(await refusal(one, LAUNCH), /firewalld/); // the mirror is down
    await one.must(
      "firewall-cmd --permanent --zone=trusted --remove-interface=vtx.+ && firewall-cmd --reload",
    );
  });

  await t.step("--web adds HTTPS to a host with VMs and networks, and opens firewalld for good", async () => {
    await one.must(`echo 'domain-type = "qemu"' >>${SETTINGS}`);
    const said = await one.must("virtxd install --web");
    assert.equal(LINK.exec(said)?.[1], `https://${one.host.address}:8080`);
    const [invite = ""] = /virtx user invite NAME.*/.exec(said) ?? [];
    assert.match(await one.must(invite.replace("NAME", "ann")), /^https:/m);
    token = (await one.must("virtx token create me --role admin")).trim();
    assert.match(await vmsAt(one.host.address), /web1/);
    await one.must("firewall-cmd --reload");
    assert.match(await vmsAt(one.host.address), /web1/);
    assert.match(await one.must("firewall-cmd --get-zone-of-interface=vtx.+"), /^trusted/);
    assert.doesNotMatch(await one.must("ss -ltnH"), /:(7373|7946|16514) /);
    assert.doesNotMatch(await one.must("virtxd install"), /^ {2}(wrote|started|opened)/m);
    assert.match(await one.must("virtx ui"), LINK);
    assert.match(await one.must("virtx network list"), /^lan /m);
    assert.match(await one.must("virtxd doctor"), /^virt1 is healthy/);
  });

  await t.step("on a Btrfs root, /vms becomes a subvolume that Snapper leaves out", async () => {
    await two.host.exec(["sh", "-ec", BTRFS_ROOT]);
    await two.must("mkdir -p /new/vms/ds && touch /new/vms/ds/old.qcow2");
    assert.match(
      await refusal(two, "chroot /new virtxd install --web"),
      /nothing was changed:\n.*snapper rollback/,
    );
    assert.match(await refusal(two, "chroot /new virtxd doctor"), /snapper rollback[^]*chattr \+C/);
    await two.must("rm /new/vms/ds/old.qcow2");
    assert.doesNotMatch(await two.must("chroot /new virtxd install --web 2>&1"), /Advice/);
    await two.must(`virtx vm create --name db1 ${SMALL} && chroot /new snapper --no-dbus create`);
    assert.match(await two.must("lsattr /new/vms/ds/db1*"), /^-+C-+ /);
    assert.equal(await two.must("find /new/.snapshots/1/snapshot/vms -type f"), "");
    assert.match(await two.must("cat /etc/fstab"), / \/vms btrfs subvol=\/@virtxd 0 0$/m);
    await two.must("mkdir /vms && mount --bind /new/vms /vms && virtx vm delete db1 --yes");
  });

  await t.step("tokens and VMs survive a new CA, a new address, and the step to a cluster", async () => {
    await one.must("virtx cluster recertify --now");
    await one.shows(
      "curl -s --unix-socket /run/virtxd/virtxd.sock http://localhost/cluster/recertification",
      /"phase":"none"/,
    );
    const address = one.host.address.replace(/\d+$/, "77");
    await one.must(
      `ip address add ${address}/24 dev $(ip -o address show to ${one.host.address} | cut -d' ' -f2)`,
    );
    await one.must(`virtxd install --web --address ${address}`);
    assert.match(await vmsAt(address), /web1/);
    await one.shows("openssl x509 -in /var/lib/virtxd/pki/host.pem -noout -ext subjectAltName", /\.77\b/);
    assert.match(await refusal(one, "virtx host invite"), /run virtxd init first/);
    await one.must("umount /usr/bin/serf && virtxd init --force && virtx host invite && virtx vm start web1");
    assert.match(await vmsAt(address), /web1/);
    assert.match(await refusal(one, "virtxd install --web"), /is in a cluster/);
  });

  await t.step("a single host gives up its CA only after a backup", async () => {
    assert.match(await refusal(two, "virtxd leave"), /virtx cluster backup/);
    await two.must("echo a-long-passphrase | virtx cluster backup /var/tmp/ca && virtxd leave");
    assert.match(await two.must("virtxd doctor -o json || true"), /"cluster": ?null/);
  });
});
