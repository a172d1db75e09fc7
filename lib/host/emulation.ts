// SPDX-License-Identifier: GPL-2.0-or-later
import type { Health } from "../diagnostics/health.ts";
import { mention, msg } from "../model/message.ts";
import { canUseKvm } from "../domain_xml/acceleration.ts";
import { Firmware } from "../model/enums.ts";
import type { Libc } from "../posix/libc.ts";
import { listed } from "../std/listed.ts";
import type { DomainTypeSetting } from "./local_host.ts";
import type { HostMonitor } from "./monitor.ts";

/** Identifies the fault in {@link Health}. */
const CAUSE = "emulation";

/** Whether new VMs are emulated although nobody has asked for that. */
export function lacksKvm(monitor: Pick<HostMonitor, "context">, setting: DomainTypeSetting): boolean {
  return setting === "auto" && monitor.context(Firmware.bios).domainType === "qemu";
}

/** What to do on a host without KVM. */
export function enableKvm(libc: Pick<Libc, "findKernelFile">, arch: string = Deno.build.arch): string {
  // KVM is built into arm64 kernels.
  if (arch === "aarch64") return "have the firmware or hypervisor of this machine start Linux at EL2";
  const [, flag] = /^flags\s*:.*\b(vmx|svm)\b/m.exec(libc.findKernelFile("/proc/cpuinfo") ?? "") ?? [];
  if (flag === undefined) return "enable virtualization in the firmware of this machine (VT-x or AMD-V)";
  return `modprobe ${flag === "vmx" ? "kvm_intel" : "kvm_amd"}`;
}

/** Reports a host without KVM, or else the VMs that still do without it. */
export function reportEmulation(
  monitor: Pick<HostMonitor, "context" | "domains">,
  setting: DomainTypeSetting,
  health: Health,
  hostName: string,
): void {
  const context = monitor.context(Firmware.bios);
  const emulated = [...monitor.domains()].filter(({ xml }) => canUseKvm(xml, context));
  const [first] = emulated;
  const names = emulated.map(({ summary }) => `VM "${summary.name}"`);
  if (lacksKvm(monitor, setting)) {
    const reason = msg`${hostName} has no KVM, so its VMs are emulated, which is very slow`;
    health.report(CAUSE, { code: "kvm_unavailable", reason });
  } else if (first !== undefined) {
    const vm = mention.vm(first.summary.name, first.uuid);
    health.report(CAUSE, {
      code: "vm_emulated",
      reason: msg`${hostName} has KVM, but emulates ${listed(names)}`,
      remedy: msg`Run [virtx vm modernize ${vm}], then stop and start VM "${vm}"`,
      causes: names.map((name) => ({ key: name, reason: msg`${hostName} has KVM, but emulates ${name}` })),
    });
  } else health.clear(CAUSE);
}
