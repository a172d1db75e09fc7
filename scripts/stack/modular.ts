// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Reshapes the libvirt and QEMU of a new Debian as RHEL and SUSE package them. It changes /usr, so it must
 * only run in a stack's root.
 */
import { must } from "../command.ts";
import { compileDaemons } from "../lab/modular_libvirt.ts";
import {
  MODULAR_DAEMONS,
  MODULAR_UNITS,
  QEMU,
  QEMU_MODULES,
  REMOVED_MODULES,
  RHEL_QEMU,
  SOCKET_ACTIVATOR,
} from "../lab/packaging.ts";
import { DESCRIPTORS, overrideDescriptors, withoutTypes } from "../lab/reduced_qemu.ts";
import { ensureOnly } from "../packages.ts";
import { ROOT } from "../paths.ts";
import type { Progress } from "../progress.ts";

/** The devices that libvirt can ask for, and that x86_64-rh-devices.mak of RHEL 9 leaves out. */
const MISSING_DEVICES: readonly string[] = [
  ...["lsi53c895a", "mptsas1068", "megasas", "pvscsi", "am53c974", "dc390"],
  ...["ne2k_pci", "pcnet", "vmxnet3"],
  ...["AC97", "ES1370", "sb16", "usb-audio"],
  ...["pci-ohci", "vmware-svga"],
];

/** RHEL has no SPICE, and so no qxl. */
const MISSING_MODULES: readonly string[] = [
  "audio-spice",
  "chardev-spice",
  "hw-display-qxl",
  "ui-spice-app",
  "ui-spice-core",
];

export async function reshapeAsRhel(progress: Progress): Promise<void> {
  await ensureOnly(progress, ["qemu-system-modules-spice", "rpm"]);
  await progress.step("Replace libvirtd by the modular daemons", replaceLibvirtd);
  await progress.step("Reduce QEMU and its firmware to RHEL's", replaceQemu);
}

async function replaceLibvirtd(): Promise<void> {
  const work = await Deno.makeTempDir();
  await must(["cp", "--recursive", await compileDaemons(work, MODULAR_DAEMONS), "/usr"]);
  await Deno.remove(work, { recursive: true });
  await must(["gcc", "-Wall", "-Werror", "-o", SOCKET_ACTIVATOR, `${ROOT}/scripts/lab/socket_activator.c`]);
  await must(["install", `${ROOT}/scripts/lab/modular_units.sh`, MODULAR_UNITS]);
  // virtxd only checks that these units exist. modular_units.sh does their work.
  const script = `cd /usr/lib/systemd/system
    rm -f /usr/sbin/libvirtd libvirtd* libvirt-guests* /usr/lib/libvirt/libvirt-guests.sh
    for daemon; do touch "$daemon.service" "$daemon.socket"; done`;
  await must(["sh", "-ec", script, "sh", ...MODULAR_DAEMONS]);
}

async function replaceQemu(): Promise<void> {
  await Deno.writeFile(RHEL_QEMU, withoutTypes(await Deno.readFile(QEMU), MISSING_DEVICES), { mode: 0o755 });
  await must(["sh", "-ec", "rm -f /usr/bin/qemu-system-* /usr/bin/kvm /usr/libexec/qemu-system-*"]);
  await Deno.mkdir(REMOVED_MODULES);
  await must(["mv", ...MISSING_MODULES.map((name) => `${QEMU_MODULES}/${name}.so`), REMOVED_MODULES]);
  await overrideDescriptors(DESCRIPTORS, "q35");
}
