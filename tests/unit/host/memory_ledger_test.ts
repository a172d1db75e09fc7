// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { type KernelMemory, readKernelMemory } from "../../../lib/host/kernel_memory.ts";
import { type LedgerVm, MemoryLedger } from "../../../lib/host/memory_ledger.ts";
import type { HostSettings } from "../../../lib/model/cluster/host_settings.ts";

const TOTAL = 10_000;
const CALM = { availableMiB: 9_000, mergedMiB: 0, swappedMiB: 0 };

function vm(
  uuid: string,
  memoryMiB: number,
  residentMiB: number = 0,
  part: Partial<LedgerVm> = {},
): LedgerVm {
  const rest = { custom: [], vcpus: 1, mhzUsed: 0, hugepages: false, arriving: false };
  return { uuid, name: uuid, memoryMiB, residentMiB, active: residentMiB > 0, ...rest, ...part };
}

function ledgerOf(
  vms: readonly LedgerVm[],
  kernel: Partial<KernelMemory> = {},
  settings: HostSettings = {},
  now?: () => number,
): MemoryLedger {
  const ledger = new MemoryLedger(() => vms, now);
  ledger.policy = { settings: () => settings, willStart: (vm) => ({ "ha": true, "ha stopped": false })[vm] };
  ledger.measure(TOTAL, { ...CALM, ...kernel });
  return ledger;
}

Deno.test("of the VMs that are off, only those count that start by themselves", () => {
  const autostart = { custom: [{ name: "virtx.autostart", value: "yes" }] };
  const ledger = ledgerOf([
    vm("running", 2_000, 500),
    vm("autostart", 100, 0, autostart),
    vm("virsh", 20),
    vm("ha", 3),
    vm("ha stopped", 6_000, 0, autostart),
    vm("off", 6_000),
    vm("typo", 900_000, 0, autostart),
    vm("paged", 4_000, 0, { hugepages: true }),
  ], { availableMiB: 8_500 });
  ledger.libvirtAutostarts = new Set(["virsh"]);
  assert.deepEqual(ledger.budget(), {
    capacity: TOTAL,
    reserve: 100,
    headroom: 8_900 - 2_123,
    dormant: 12_000,
    available: 8_500,
  });
});

Deno.test("headroom stays the same while guests touch their memory, share it or are swapped out", async () => {
  const share = fc.integer({ min: 0, max: 1_000 });
  await fc.assert(
    fc.property(fc.integer({ min: 1_000, max: 3_000 }), share, share, (resident, mergedMiB, swappedMiB) => {
      const kernel = { availableMiB: 9_000 - 2 * resident + mergedMiB, mergedMiB, swappedMiB };
      assert.equal(
        ledgerOf([vm("a", 3_000, resident), vm("b", 3_000, resident)], kernel).budget().headroom,
        2_900,
      );
    }),
    { seed: 1 },
  );
});

Deno.test("QEMU's overhead is not given to guests, and a guest's memory is free as soon as it stops", () => {
  const vms = [vm("a", 1_000, 1_200), vm("paged", 4_000, 50, { hugepages: true })];
  const ledger = ledgerOf(vms, { availableMiB: 7_750 });
  assert.equal(ledger.budget().headroom, 7_650);
  vms[0] = vm("a", 1_000, 1_200, { active: false });
  assert.deepEqual([ledger.budget().headroom, ledger.budget().available], [8_650, 8_750]);
});

Deno.test("overcommit adds room until the guests really use the memory", () => {
  const limits = { memoryReserve: 1_000, memoryOvercommit: 2 };
  const headroom = (resident: number, swappedMiB: number = 0): number =>
    ledgerOf([vm("a", 9_000, resident)], { availableMiB: 9_000 - resident, swappedMiB }, limits).budget()
      .headroom;
  assert.deepEqual(
    [headroom(1_000), headroom(7_000), headroom(8_000), headroom(5_000, 3_000)],
    [7_000, 2_000, 0, 0],
  );
});

Deno.test("a migrating VM counts once, from its acceptance on, and not for ever if it never comes", () => {
  let now = 0;
  const vms: LedgerVm[] = [];
  const ledger = ledgerOf(vms, {}, {}, () => now);
  ledger.expect("a", 4_000);
  ledger.expect("never", 900);
  assert.deepEqual([ledger.budget().headroom, ledger.budget("a").headroom], [4_000, 8_000]);
  vms.push(vm("a", 4_000, 0, { active: true, arriving: true }));
  ledger.measure(TOTAL, { ...CALM, availableMiB: 6_000 });
  assert.equal(ledger.budget().headroom, 4_000);
  now += 30_000;
  assert.equal(ledger.budget().headroom, 4_900);
});

Deno.test("the kernel's figures include ZFS's cache above its minimum, KSM and swap", async () => {
  const meminfo =
    "MemFree: 1024 kB\nMemAvailable: 102400 kB\nSwapCached: 1024 kB\nSwapTotal: 8192 kB\nSwapFree: 2048 kB\n";
  const arcstats = `name  type data\nc_min  4    ${2 ** 30}\nhdr_size  4    5\nsize  4    ${2 ** 33}\n`;
  const findKernelFile = (path: string): string => path.endsWith("arcstats") ? arcstats : "32\n";
  assert.deepEqual(readKernelMemory({ pageBytes: 65_536, findKernelFile }, meminfo), {
    availableMiB: 100 + 7 * 1_024,
    mergedMiB: 2,
    swappedMiB: 5,
  });
  const text = fc.array(fc.oneof(fc.string(), fc.constantFrom(...(meminfo + arcstats).split("\n")))).map((
    lines,
  ) => lines.join("\n"));
  await fc.assert(
    fc.property(
      text,
      fc.option(text, { nil: undefined }),
      (meminfo, other) =>
        Object.values(readKernelMemory({
          pageBytes: 4_096,
          findKernelFile: () => other,
        }, meminfo)).every((mib) => Number.isInteger(mib) && mib >= 0),
    ),
    { seed: 1 },
  );
});
