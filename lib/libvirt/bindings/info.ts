// SPDX-License-Identifier: GPL-2.0-or-later
import type { Connection } from "./connection.ts";

/** What libvirt knows about a domain without asking its QEMU, and without waiting for others who do. */
export interface DomainInfo {
  /** The maximum that the guest can have. */
  readonly memoryKiB: number;
  readonly vcpus: number;
  /** CPU time that QEMU as a whole has used since the start. 0 if the guest does not run. */
  readonly cpuTimeNs: number;
}

// struct _virDomainInfo { unsigned char state; unsigned long maxMem, memory; unsigned short nrVirtCpu;
// unsigned long long cpuTime; }
const SIZE = 40, MEMORY_OFFSET = 8, VCPUS_OFFSET = 24, CPU_TIME_OFFSET = 32;

/** virDomainGetInfo */
export async function domainInfo(connection: Connection, domain: Deno.PointerValue): Promise<DomainInfo> {
  const info = new Uint8Array(SIZE);
  await connection.int(() => connection.libvirt.virDomainGetInfo(domain, info));
  const view = new DataView(info.buffer);
  return {
    memoryKiB: Number(view.getBigUint64(MEMORY_OFFSET, true)),
    vcpus: view.getUint16(VCPUS_OFFSET, true),
    cpuTimeNs: Number(view.getBigUint64(CPU_TIME_OFFSET, true)),
  };
}
