// SPDX-License-Identifier: GPL-2.0-or-later
/** The limits and small devices of a VM in an OVF descriptor, in CIM's, VMware's and VirtualBox's terms. */
import type { Vmdef } from "../../model/vm.ts";
import type { Hardware } from "../../model/vm_fields.ts";
import { given } from "../../std/given.ts";
import { cpuQuota, weightOfShares } from "./cpu_limits.ts";
import { all, type Node, type OvfElement, text, valueOf } from "./ovf_tree.ts";
import {
  positiveNumber,
  readVmwareSettings,
  type TakeSetting,
  type VmwareSettings,
} from "./vmware_settings.ts";

interface OvfMachine {
  /** The Config and ExtraConfig elements. */
  readonly configs: readonly OvfElement[];
  readonly cpu: Node;
  /** VirtualBox's own description of the hardware. */
  readonly vbox: Node;
  readonly hasWatchdog: boolean;
  readonly vcpus: number;
  readonly coresPerSocket: number;
}

/** Reads the text of a descendant only if `convert` has an equivalent for it. */
export function textAs<T>(root: Node, kind: string, convert: (text: string) => T | undefined): T | undefined {
  const result = convert(all(root, kind)[0]?.text ?? "");
  if (result !== undefined) text(root, kind);
  return result;
}

export function readOvfSettings(
  { configs, cpu, vbox, hasWatchdog, vcpus, coresPerSocket }: OvfMachine,
): VmwareSettings & { readonly hardware: Hardware & Pick<Vmdef, "watchdog"> } {
  const take: TakeSetting = (key, convert) => {
    const config = configs.find((one) => valueOf(one, "key").toLowerCase() === key);
    const result = config && convert(config.attributes.get("value") ?? "");
    if (result !== undefined) valueOf(config, "value");
    return result;
  };
  const vmware = readVmwareSettings(take, vcpus, coresPerSocket);
  const weigh = (shares: string): number | undefined => weightOfShares(shares, vcpus);
  const level = take("cpuallocation.shares.level", (shares) => shares === "custom" ? 0 : weigh(shares));
  // Other products write weights on scales of their own.
  const isInMHz = /^(hertz\*10\^6|m(ega)?h(ert)?z)$/i.test(text(cpu, "AllocationUnits").replaceAll(" ", ""));
  const weight = isInMHz ? textAs(cpu, "Weight", weigh) : undefined;
  const limitMHz = isInMHz ? textAs(cpu, "Limit", positiveNumber) : undefined;
  const percentOfEach = Number(valueOf(all(vbox, "CPU")[0], "executionCap"));
  const ports = all(all(vbox, "UART")[0], "Port").filter((port) => port.attributes.get("enabled") === "true")
    .map((port) => Number(valueOf(port, "slot")) + 1).filter((count) => count > 1 && count <= 4);
  return {
    ...vmware,
    cpuLimitMHz: limitMHz ?? vmware.cpuLimitMHz,
    hardware: {
      ...vmware.hardware,
      ...given({
        cpu_shares: weight ?? (level || undefined),
        cpu_quota: percentOfEach < 100 ? cpuQuota(vcpus * percentOfEach / 100) : undefined,
        serial_ports: ports.length > 0 ? Math.max(...ports) : undefined,
        watchdog: hasWatchdog ? "reset" as const : undefined,
      }),
    },
  };
}
