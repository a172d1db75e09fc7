// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { defaultAioModes } from "../../../lib/host/aio_modes.ts";
import { distributionFamily, installCommand } from "../../../lib/posix/distribution.ts";
import { versionNumber } from "../../../lib/model/version_number.ts";
import { missingProxy } from "../../../lib/setup/libvirt_setup.ts";
import { NEEDRESTART_RULE } from "../../../lib/setup/needrestart.ts";
import { oldLibvirtAdvice, selinuxAdvice } from "../../../lib/setup/platform_advice.ts";
import { labelAdvice, leaseLabelAdvice } from "../../../lib/setup/selinux_labels.ts";
import { isOutdatedUnit, serviceUnit } from "../../../lib/setup/service_unit.ts";
import type { Systemd } from "../../../lib/setup/systemd.ts";
import { must } from "../../../scripts/command.ts";
import { TempDir } from "../../support/temp_dir.ts";

Deno.test("packages have the names of the distribution", () => {
  for (
    const [release, command] of Object.entries({
      "ID=ubuntu\nID_LIKE=debian": "apt-get install qemu-utils lvm2",
      'ID="rocky"\nID_LIKE="rhel centos fedora"': "dnf install qemu-img lvm2",
      'NAME="SLES"\nID="sles"': "zypper install qemu-tools lvm2",
      'ID="opensuse-leap"': "zypper install qemu-tools lvm2",
      "VARIANT_ID=fedora": "apt-get install qemu-utils lvm2",
    })
  ) assert.equal(installCommand(["qemu-utils", "lvm2"], distributionFamily(release)), command);
});

Deno.test("only SELinux booleans that are needed, off and enforced are named", () => {
  const todo = (enforce: string, type: string, hasLeases: boolean) => {
    const files: Record<string, string> = {
      "/sys/fs/selinux/enforce": enforce,
      "/sys/fs/selinux/booleans/virt_use_nfs": "0 1",
      "/sys/fs/selinux/booleans/virt_use_sanlock": "1 1",
      "/sys/fs/selinux/booleans/sanlock_use_nfs": "0 0",
      "/sys/fs/selinux/booleans/virt_use_fusefs": "0 0",
      "/sys/fs/selinux/booleans/sanlock_use_fusefs": "0 0",
      "/sys/fs/selinux/booleans/virt_use_samba": "0 0",
      "/proc/self/mountinfo": `9 1 0:5 / /vms rw - ${type} filer:/vms rw`,
    };
    return selinuxAdvice({ findKernelFile: (path) => files[path] }, hasLeases)[0]?.todo;
  };
  assert.equal(todo("1", "nfs4", true), "setsebool -P virt_use_nfs=on sanlock_use_nfs=on");
  assert.equal(todo("1", "nfs4", false), "setsebool -P virt_use_nfs=on");
  assert.equal(todo("1", "fuse.ceph-fuse", true), "setsebool -P virt_use_fusefs=on sanlock_use_fusefs=on");
  assert.equal(todo("1", "cifs", false), "setsebool -P virt_use_samba=on");
  assert.equal(todo("1", "xfs", true), undefined);
  assert.equal(todo("0", "nfs4", true), undefined);
});

Deno.test("a unit that only lacks the order after virtqemud is not outdated", () => {
  assert.ok(!isOutdatedUnit(serviceUnit("/usr/bin/virtxd").replace(" virtqemud.service", "")));
});

Deno.test("guestfish comes from libguestfs on RHEL", () => {
  assert.equal(installCommand(["guestfish"], "rhel"), "dnf install libguestfs");
});

Deno.test("the storage is advised a label under SELinux, unless it has one or is on NFS", async () => {
  const todo = async (enforce: string | undefined, type: string, fileSystem = "xfs") => {
    const files: Record<string, string | undefined> = {
      "/sys/fs/selinux/enforce": enforce,
      "/proc/self/mountinfo": `9 1 0:5 / /vms rw - ${fileSystem} source rw`,
    };
    const attribute = () => Promise.resolve(`system_u:object_r:${type}:s0\0`);
    return (await labelAdvice({ findKernelFile: (path) => files[path], attribute }, "virtqemud"))[0]?.todo;
  };
  assert.equal(
    await todo("0", "root_t"),
    "semanage fcontext -a -t virt_image_t '/vms(/.*)?' && restorecon -R /vms && systemctl try-restart virtqemud",
  );
  assert.equal(await todo("1", "virt_image_t"), undefined);
  assert.equal(await todo("1", "root_t", "nfs4"), undefined);
  assert.equal(await todo(undefined, "root_t"), undefined);
});

Deno.test("io_uring is no default under SELinux", async () => {
  const files: Record<string, string> = {
    "/sys/fs/selinux/enforce": "1",
    "/proc/sys/fs/aio-max-nr": "1048576",
  };
  assert.deepEqual(await defaultAioModes({ findKernelFile: (path) => files[path] }), ["native"]);
});

Deno.test("the leases are advised a label that sanlock may use", async () => {
  const todo = async (type: string) => {
    const findKernelFile = (path: string) => path === "/sys/fs/selinux/enforce" ? "1" : undefined;
    const attribute = () => Promise.resolve(`system_u:object_r:${type}:s0\0`);
    return (await leaseLabelAdvice({ findKernelFile, attribute }))[0]?.todo;
  };
  assert.equal(
    await todo("virt_image_t"),
    "semanage fcontext -a -t virt_var_lib_t '/vms(/lock(/.*)?)?' && restorecon -R /vms",
  );
  assert.equal(await todo("virt_var_lib_t"), undefined);
  assert.equal(await todo("cephfs_t"), undefined);
});

Deno.test("a libvirt before 9.0 is named", () => {
  assert.match(oldLibvirtAdvice(versionNumber("8.0"))[0]?.what ?? "", /^libvirt 8\.0\.0 is too old/);
  assert.deepEqual(oldLibvirtAdvice(versionNumber("9.0")), []);
});

Deno.test("virtproxyd is required where virtqemud is in use", async () => {
  await using units = await TempDir.create();
  const systemd = (isModular: boolean) =>
    ({ isActive: () => Promise.resolve(isModular) }) as unknown as Systemd;
  await Deno.writeTextFile(`${units.path}/virtqemud.socket`, "");
  assert.match((await missingProxy(systemd(true), units.path))[0]?.todo ?? "", /libvirt-daemon-proxy$/);
  assert.deepEqual(await missingProxy(systemd(false), units.path), []);
  await Deno.writeTextFile(`${units.path}/virtproxyd.socket`, "");
  assert.deepEqual(await missingProxy(systemd(true), units.path), []);
});

Deno.test("needrestart's rule is Perl that exempts just the services of leases and GFS2", async () => {
  const script = `my %nrconf; ${NEEDRESTART_RULE}
    for my $unit (@ARGV) { print "$unit " if grep { $unit =~ /$_/ } keys %{$nrconf{override_rc}} }`;
  const units = ["sanlock", "wdmd", "corosync", "corosync-qnetd", "dlm", "ssh"].map((name) =>
    `${name}.service`
  );
  assert.equal(
    await must(["perl", "-e", script, ...units]),
    "sanlock.service wdmd.service corosync.service dlm.service ",
  );
});
