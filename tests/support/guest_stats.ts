// SPDX-License-Identifier: GPL-2.0-or-later
import type { DomainStats } from "../../lib/libvirt/bindings/stats.ts";

/** What libvirt tells of a guest with two disks and two interfaces, each of which has moved so many bytes. */
export function guestStats(uuid: string, bytes: number): DomainStats {
  const [count, ns] = [Math.floor(bytes / 4096), bytes * 7];
  const packets = { all: count, errors: 0, dropped: 0 };
  const sizes = { capacity: 2 ** 35, allocation: 2 ** 33, physical: 2 ** 33 };
  const requests = { reads: count, writes: count, flushes: count, readNs: ns, writeNs: ns, flushNs: ns };
  const io = { readBytes: bytes, writtenBytes: bytes, ...requests };
  return {
    uuid,
    name: uuid,
    state: 1,
    reason: 1,
    cpuTimeNs: ns,
    balloon: { currentKiB: 2 ** 21, maximumKiB: 2 ** 21, rssKiB: 2 ** 20, guestUsedKiB: 2 ** 19 },
    net: ["vnet0", "vnet1"].map((name) => ({
      name,
      rxBytes: bytes,
      txBytes: bytes,
      packets: { rx: packets, tx: packets },
    })),
    block: ["vda", "vdb"].map((name) => ({ name, path: undefined, ...sizes, io })),
    otherImages: [],
  };
}
