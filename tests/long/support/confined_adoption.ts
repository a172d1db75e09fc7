// SPDX-License-Identifier: GPL-2.0-or-later
/** Adoption on a host whose guests AppArmor confines. Each step needs what the previous one has left. */
import assert from "node:assert/strict";
import { unpackedPackages } from "../../../scripts/kernel_guest/image.ts";
import { JOBS } from "../../lab/support/matrix/jobs.ts";
import type { Site } from "../../lab/support/matrix/site.ts";
import { DISK_MIB, emptyDisk, Subject } from "../../lab/support/matrix/subject.ts";
import { type KernelHost, VIRTXD } from "./kernel_hosts.ts";
import { SYSTEMCTL } from "./kernel_service.ts";

const IMAGES = "/var/lib/libvirt/images";

/** Debian's policy for guests. The host is a chroot at /root, and its QEMU is behind a script. */
const withAppArmor = (tree: string): string => `
cp -a ${tree}/etc/apparmor ${tree}/etc/apparmor.d /etc
cp ${tree}/usr/sbin/apparmor_parser /usr/sbin
cp -a ${tree}/usr/share/apparmor-features /usr/share
mountpoint -q /sys/kernel/security || mount -t securityfs none /sys/kernel/security
echo Optimize=no-expr-simplify >>/etc/apparmor/parser.conf
cd /etc/apparmor.d
echo 'alias / -> /root/,' >tunables/alias
mkdir -p local/abstractions
echo '/usr/{local/bin/qemu-system-x86_64,bin/dash,bin/sed,bin/nice} rmix,' >local/abstractions/libvirt-qemu
echo 'profile libvirtd {}' | apparmor_parser --replace # libvirt looks for this name
sed -i '/^security_driver/s/none/apparmor/' /etc/libvirt/qemu.conf
pid=$(cat /run/libvirtd.pid); kill $pid; while kill -0 $pid; do sleep 1; done
PATH=/usr/local/bin:$PATH libvirtd --daemon --listen`;

/** A VM that {@link ADOPTION_STEPS} defines. Its disk is read where its backing files have their paths. */
export function oldVm(site: Site, { name, guest }: KernelHost): Subject {
  const onImage: Site["onImage"] = (_, source, script) => guest.must(script(source));
  return Object.assign(new Subject({ ...site, onImage }, crypto.randomUUID(), [emptyDisk()]), { host: name });
}

async function assertConfined(vm: Subject, { guest }: KernelHost): Promise<void> {
  await vm.write();
  await vm.verify();
  const label = await guest.must("cat /proc/$(cat /run/libvirt/qemu/old.pid)/attr/current");
  assert.equal(label.trim(), `libvirt-${vm.uuid} (enforce)`);
}

async function mergeSnapshots(vm: Subject, { guest }: KernelHost): Promise<void> {
  for (const name of vm.snapshots.keys()) await vm.virtx(`snapshot delete VM ${name} --yes`);
  vm.snapshots.clear();
  assert.equal(await guest.must(`ls ${IMAGES}`), "old.qcow2\n");
}

export const ADOPTION_STEPS: Readonly<Record<string, (vm: Subject, host: KernelHost) => Promise<void>>> = {
  async "libvirt runs a guest under AppArmor"(vm, host) {
    const tree = await Deno.realPath(await unpackedPackages(["apparmor", "libvirt-daemon-system"]));
    await host.guest.must(`${SYSTEMCTL} stop virtxd
      mkdir -p /san/images ${IMAGES}; mount --bind /san/images ${IMAGES}
      qemu-img create -f qcow2 ${IMAGES}/old.qcow2 ${DISK_MIB}M
      ${withAppArmor(tree)}`);
    const xml = `<domain type='qemu'><name>old</name><uuid>${vm.uuid}</uuid><memory unit='MiB'>64</memory>
      <os><type arch='x86_64' machine='pc'>hvm</type></os>
      <devices><disk type='file' device='disk'><driver name='qemu' type='qcow2' cache='none'/>
      <source file='${IMAGES}/old.qcow2'/><target dev='vda' bus='virtio'/></disk></devices></domain>`;
    await vm.site.shell(vm.host, `echo "${xml}" | virsh define /dev/stdin; virsh start old`);
    vm.isRunning = true;
    await assertConfined(vm, host);
  },

  async "it is adopted without a restart"(vm, host) {
    // Only a user's systemd runs here, which mounts nothing. Without systemd, virtxd mounts by itself.
    await host.guest.must(
      `rm -r /run/systemd/system; ${VIRTXD.replace("*", "\\*")} >/share/virtxd.log 2>&1 &`,
    );
    await host.untilReady();
    const id = await vm.site.shell(vm.host, "virsh domid old");
    await vm.virtx(`storage adopt ${IMAGES} --host ${host.name} --yes`);
    await vm.virtx("vm import VM --yes");
    assert.deepEqual(await vm.paths(), ["/vms/ds/images/old.qcow2"]);
    assert.equal(await vm.site.shell(vm.host, "virsh domid old"), id);
  },

  async "it grows, and snapshots merge into the file that it has open by its former path"(vm, host) {
    await vm.snapshot();
    await vm.snapshot();
    await JOBS["Grow a disk"](vm);
    await vm.virtx("vm backup VM");
    await mergeSnapshots(vm, host);
    await assertConfined(vm, host);
  },

  async "it starts from the pool, and merges a snapshot from before"(vm, host) {
    await vm.snapshot();
    await vm.setRunning(false);
    await vm.setRunning(true);
    await mergeSnapshots(vm, host);
    await assertConfined(vm, host);
  },

  async "after the undo, virsh starts it as before"(vm, host) {
    await vm.virtx("vm kill VM --yes");
    await vm.virtx(`storage adopt ${IMAGES} --host ${host.name} --undo --yes`);
    assert.ok((await vm.site.shell(vm.host, "virsh start old; virsh domblklist old")).includes(IMAGES));
    await assertConfined(vm, host);
  },
};
