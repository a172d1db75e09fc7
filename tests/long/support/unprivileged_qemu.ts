// SPDX-License-Identifier: GPL-2.0-or-later
import type { LabHost } from "../../../scripts/lab/host.ts";
import { QEMU_CONF, startLibvirtd } from "../../../scripts/lab/services.ts";

/** Runs guests as libvirt-qemu, as distributions do. */
export async function useUnprivilegedQemu(host: LabHost): Promise<void> {
  // libvirt probes QEMU again at each call if KVM works for root but not for QEMU's user. So this host has
  // no KVM, and a cache of its own.
  const hideKvm = "install -m 600 /dev/null /run/no-kvm && mount --bind /run/no-kvm /dev/kvm";
  await host.exec(["sh", "-c", `[ ! -e /dev/kvm ] || { ${hideKvm}; }`]);
  await host.exec(["mount", "-t", "tmpfs", "own", "/var/cache/libvirt/qemu/capabilities"]);
  const stdin = QEMU_CONF.replace(/^(user|group|dynamic_ownership|remember_owner) .*$/gm, "");
  await host.exec(["tee", "/etc/libvirt/qemu.conf"], { stdin });
  await host.stopDaemon("libvirtd");
  await startLibvirtd(host);
}
