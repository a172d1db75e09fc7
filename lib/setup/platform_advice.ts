// SPDX-License-Identifier: GPL-2.0-or-later
import type { Libc } from "../posix/libc.ts";
import { isNfs, type Mount, mountOf, MOUNTS_FILE, mountsIn } from "../posix/mounts.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { vmDaemon } from "./libvirt_setup.ts";
import { needrestartAdvice } from "./needrestart.ts";
import type { Problem } from "./problems.ts";
import { labelAdvice, leaseLabelAdvice } from "./selinux_labels.ts";
import { UNIT_PATH } from "./service_unit.ts";
import { Systemd } from "./systemd.ts";
import { ConfigError, loadConfig } from "../daemon/config.ts";
import { silentLogger } from "../diagnostics/log.ts";
import { parseCapabilities } from "../domain_xml/host/capabilities.ts";
import { enableKvm } from "../host/emulation.ts";
import { domainTypeOf } from "../host/local_host.ts";
import { Hypervisor } from "../libvirt/hypervisor.ts";
import { copyOnWriteAdvice } from "../storage/btrfs_flaws.ts";
import { VirtxError } from "../model/error.ts";
import { dotted, versionNumber } from "../model/version_number.ts";

const OLDEST_LIBVIRT = "9.0";
const PORTS = "{4789/udp,7946/udp,7946/tcp,8080/tcp,8443/tcp,8443/udp,16514/tcp,49152-49215/tcp}";

/**
 * Defaults of the distribution that may get in the way. They are advice, not problems: a local SELinux module
 * or a trusted firewall zone can make them harmless.
 */
export async function platformAdvice(libc: Libc): Promise<readonly Problem[]> {
  const systemd = await Systemd.find();
  if (systemd === undefined) return [];
  const hasLeases = await systemd.isActive("sanlock");
  const advice = [
    ...selinuxAdvice(libc, hasLeases),
    ...await labelAdvice(libc, await vmDaemon(systemd)),
    ...hasLeases ? await leaseLabelAdvice(libc) : [],
    ...await needrestartAdvice(systemd),
    ...await copyOnWriteAdvice(),
  ];
  const isAlone = (await readIfAny(UNIT_PATH))?.includes("--serf-rpc none") ?? false;
  if (isAlone && await systemd.isActive("serf")) {
    advice.push({
      what: "A single host does not need the Serf agent, which by default listens on port 7946 without a key",
      todo: "systemctl disable --now serf",
    });
  }
  if (!isAlone && await systemd.isActive("firewalld")) {
    advice.push({
      what: "firewalld is running. Open the cluster's ports if you have not yet",
      todo: `firewall-cmd --permanent --add-port=${PORTS} && firewall-cmd --reload`,
    });
  }
  return advice;
}

/** Only advice, since a host that was set up before must stay usable. @param version as libvirt encodes it */
export function oldLibvirtAdvice(version: number): readonly Problem[] {
  if (version >= versionNumber(OLDEST_LIBVIRT)) return [];
  return [{
    what: `libvirt ${dotted(version)} is too old: virtxd needs ${OLDEST_LIBVIRT} or later`,
    todo: "upgrade this host, for example to Debian 12, Ubuntu 24.04, RHEL 9.2 or Leap 15.6",
  }];
}

/**
 * Whether libvirt is too old, or new VMs would be emulated unasked. Faults of libvirt and the settings are
 * reported elsewhere.
 */
export async function hypervisorAdvice(libc: Libc): Promise<readonly Problem[]> {
  try {
    const { libvirtUri: uri, domainType } = (await loadConfig({ values: new Map() }, {})).values;
    await using hypervisor = await Hypervisor.open({ uri, log: silentLogger });
    const advice = oldLibvirtAdvice(hypervisor.libvirtVersion);
    if (domainType !== "auto") return advice;
    const capabilities = parseCapabilities(await hypervisor.capabilities());
    if (domainTypeOf(hypervisor.driver, capabilities, domainType) !== "qemu") return advice;
    return [...advice, {
      what: "This host has no KVM, so VMs will be emulated, which is very slow",
      todo: enableKvm(libc),
    }];
  } catch (error) {
    if (error instanceof ConfigError || error instanceof VirtxError && !error.isDefect) return [];
    throw error;
  }
}

/** The SELinux booleans that this host's storage needs, if they are off and enforced. */
export function selinuxAdvice(libc: Pick<Libc, "findKernelFile">, hasLeases: boolean): readonly Problem[] {
  if (libc.findKernelFile("/sys/fs/selinux/enforce")?.trim() !== "1") return [];
  const mounts = mountsIn(libc.findKernelFile(MOUNTS_FILE) ?? "");
  const storage = [mountOf("/vms", mounts), ...mounts.filter(({ path }) => path.startsWith("/vms/"))];
  const kinds = [...new Set(storage.flatMap((mount) => mount && booleanSuffix(mount) || []))];
  const needed = [
    ...kinds.map((kind) => `virt_use_${kind}`),
    ...hasLeases ? ["virt_use_sanlock", ...kinds.map((kind) => `sanlock_use_${kind}`)] : [],
  ];
  // Each file has the current value, then the pending one.
  const off = needed.filter((name) =>
    libc.findKernelFile(`/sys/fs/selinux/booleans/${name}`)?.startsWith("0")
  );
  if (off.length === 0) return [];
  const todo = `setsebool -P ${off.map((name) => `${name}=on`).join(" ")}`;
  return [{ what: "SELinux may deny guests their disks or leases", todo }];
}

/** How the booleans call a file system that stores no labels. */
function booleanSuffix(mount: Mount): string | undefined {
  if (isNfs(mount)) return "nfs";
  if (["cifs", "smb3"].includes(mount.type)) return "samba";
  return mount.type.startsWith("fuse") ? "fusefs" : undefined;
}
