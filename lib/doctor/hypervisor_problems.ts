// SPDX-License-Identifier: GPL-2.0-or-later
import type { Config } from "../daemon/settings.ts";
import { silentLogger } from "../diagnostics/log.ts";
import { parseCapabilities } from "../domain_xml/host/capabilities.ts";
import { domainTypeOf } from "../host/local_host.ts";
import { Hypervisor } from "../libvirt/hypervisor.ts";
import { hasDefect } from "../model/engine_defects.ts";
import { VirtxError } from "../model/error.ts";
import { installCommand } from "../posix/distribution.ts";
import type { Libc } from "../posix/libc.ts";
import type { Problem } from "../setup/problems.ts";
import { autostartProblems } from "./autostart_problems.ts";
import { cpuProblems } from "./cpu_problems.ts";
import { enableKvm } from "../host/emulation.ts";
import { learnOffer } from "../libvirt/host_offers.ts";
import { hardwareLacks } from "../model/definition/host_offer.ts";

/**
 * What libvirt and QEMU cannot do on this host, or should not. That libvirt is away is reported elsewhere.
 * @param isShared whether there are other hosts
 * @param more further checks that need libvirt
 */
export async function hypervisorProblems(
  libc: Libc,
  { libvirtUri: uri, domainType }: Config,
  isShared: boolean,
  more: (hypervisor: Hypervisor) => Promise<readonly Problem[]>,
): Promise<readonly Problem[]> {
  try {
    await using hypervisor = await Hypervisor.open({ uri, log: silentLogger });
    return [
      ...isShared ? await autostartProblems(hypervisor) : [],
      ...await more(hypervisor),
      ...await capabilityProblems(hypervisor, libc, domainType),
      ...await cpuProblems(hypervisor, domainType),
    ];
  } catch (error) {
    if (error instanceof VirtxError && !error.isDefect) return [];
    throw error;
  }
}

/** What this host lacks to run VMs fast, and with each firmware. */
export async function capabilityProblems(
  hypervisor: Pick<Hypervisor, "driver" | "capabilities" | "domainCapabilities" | "hypervisorVersion">,
  libc: Pick<Libc, "findKernelFile">,
  domainType: Config["domainType"],
): Promise<readonly Problem[]> {
  const capabilities = parseCapabilities(await hypervisor.capabilities());
  const { arch } = capabilities.host;
  const virttype = domainTypeOf(hypervisor.driver, capabilities, domainType);
  const problems: Problem[] = [];
  if (virttype === "qemu" && domainType === "auto") {
    const canCrash = hasDefect("qemu_emulated_migration", await hypervisor.hypervisorVersion());
    const risk = canCrash ? " and can crash after a live migration" : "";
    problems.push({
      what: `VMs are emulated, which is slow${risk}: this host has no /dev/kvm`,
      todo: enableKvm(libc, arch),
    });
  }
  const needs = { arch, emulator: "", machine: "", parts: ["firmware:efi"] };
  if (hardwareLacks(needs, await learnOffer(hypervisor)).length > 0) {
    problems.push({
      what: "VMs with UEFI cannot be created here: the firmware is missing",
      todo: installCommand(["ovmf"]),
    });
  }
  return problems;
}
