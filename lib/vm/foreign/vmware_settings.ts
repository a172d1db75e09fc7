// SPDX-License-Identifier: GPL-2.0-or-later
/** The settings that a VMX file and the ExtraConfig of an OVF descriptor have under the same keys. */
import { GIANT_PAGE_MIB } from "../../model/hardware.ts";
import type { Hardware } from "../../model/vm_fields.ts";
import { given } from "../../std/given.ts";
import { cpuPin, cpuQuota, weightOfShares } from "./cpu_limits.ts";

/** Converts the value of a key, which is given in lower case. Only a converted value counts as read. */
export type TakeSetting = <T>(key: string, convert: (text: string) => T | undefined) => T | undefined;

export interface VmwareSettings {
  readonly hardware: Hardware;
  /** See SourceFacts. */
  readonly cpuLimitMHz: number | undefined;
  readonly threads: number | undefined;
}

export function positiveNumber(text: string): number | undefined {
  return /^\d{1,9}$/.test(text) && Number(text) > 0 ? Number(text) : undefined;
}

export function readVmwareSettings(take: TakeSetting, vcpus: number, coresPerSocket: number): VmwareSettings {
  const limit = take("sched.cpu.max", positiveNumber);
  const isInPercent = take("sched.cpu.units", (units) => /^pct$/i.test(units));
  const plainText = (text: string): string | undefined => /^\w[\w ,.-]{0,63}$/.exec(text)?.[0];
  const smbios = given({ serial: take("serialnumber", plainText), product: take("hw.model", plainText) });
  const hasGiantPages = take("sched.mem.lpage.enable1gpage", (text) => /^(true|yes|1)$/i.test(text));
  const threads = (text: string): number | undefined =>
    [positiveNumber(text)].find((count) => count && coresPerSocket % count === 0);
  return {
    hardware: given({
      cpu_pin: take("sched.cpu.affinity", cpuPin),
      cpu_shares: take("sched.cpu.shares", (shares) => weightOfShares(shares, vcpus)),
      cpu_quota: limit && isInPercent ? cpuQuota(limit / 100) : undefined,
      hugepage_size: hasGiantPages ? GIANT_PAGE_MIB : undefined,
      smbios: Object.keys(smbios).length > 0 ? smbios : undefined,
    }),
    cpuLimitMHz: isInPercent ? undefined : limit,
    threads: take("cpuid.numsmt", threads) ?? take("simultaneousthreads", threads),
  };
}

/** VMware counts the threads of a socket as its cores. */
export function withThreads(
  { sockets, cores }: { readonly sockets: number; readonly cores: number },
  threads: number = 1,
): { readonly sockets: number; readonly cores: number; readonly threads?: number } {
  return threads > 1 ? { sockets, cores: cores / threads, threads } : { sockets, cores };
}
