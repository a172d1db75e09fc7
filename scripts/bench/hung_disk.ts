// SPDX-License-Identifier: GPL-2.0-or-later
import { buildDomainXml } from "../../lib/domain_xml/mod.ts";
import { delay } from "../../lib/std/delay.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { WriterDisk } from "../../tests/lab/support/writer_guest.ts";
import { disk, SMALL_VMDEF } from "../../tests/support/vmdef_examples.ts";
import { IscsiTarget } from "../lab/iscsi_target.ts";
import type { Bench, BenchRow } from "./row.ts";
import { percentile } from "./support/stall.ts";
import { TestBed } from "./support/test_bed.ts";

const OTHERS = 3;
const CYCLES = 40;
const PAUSE_MS = 250;
/** Up to this ratio, two medians of a few milliseconds differ by chance. */
const SAME = 1.5;

/** The monitor of a host on which one guest waits for its iSCSI target. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("a hung disk", "a lab needs root");
    return [];
  }
  await using lab = await TestLab.up({ hosts: 1, certified: false }); // no virtxd runs here
  const host = lab.host();
  const target = await IscsiTarget.start(host, { luns: [{ number: 1, mib: 8 }] });
  const written = await WriterDisk.install(target.file(1));
  await using bed = await TestBed.open(host, "qemu+unix:///system");
  const { hypervisor, monitor } = bed;
  const others = await bed.define(OTHERS);
  for (const uuid of others) {
    await host.exec(["qemu-img", "create", "-q", "-f", "qcow2", `/vms/ds/${uuid}.qcow2`, "64M"]);
    await hypervisor.start(uuid);
  }
  const def = { ...SMALL_VMDEF, osdisk: disk(target.url(1)) };
  const before = await written.marker();
  await hypervisor.start(
    await hypervisor.define(buildDomainXml(crypto.randomUUID(), def, monitor.context(def.firmware))),
  );
  await written.writtenSince(before);

  const healthy = await cycles(bed, others);
  const rows: BenchRow[] = [];
  {
    await using _hole = await target.blackhole();
    rows.push(...compared("one iSCSI portal drops packets", await cycles(bed, others), healthy));
  }
  await target.kill();
  rows.push(...compared("one iSCSI target is gone", await cycles(bed, others), healthy));
  return rows;
};
export default bench;

interface Cycles {
  readonly ms: readonly number[];
  /** In how many of them another guest had no figures of its disk. */
  readonly lacking: number;
}

async function cycles({ hypervisor }: TestBed, others: readonly string[]): Promise<Cycles> {
  const ms: number[] = [];
  let lacking = 0;
  for (let cycle = 0; cycle < CYCLES; cycle++) {
    await delay(PAUSE_MS);
    const began = performance.now();
    const stats = await hypervisor.stats();
    ms.push(performance.now() - began);
    if (stats.some(({ uuid, block }) => others.includes(uuid) && block.length === 0)) lacking++;
  }
  return { ms, lacking };
}

function compared(what: string, { ms, lacking }: Cycles, healthy: Cycles): BenchRow[] {
  const [value, comparedValue] = [percentile(ms, 0.5), percentile(healthy.ms, 0.5)];
  const ratio = value / comparedValue;
  const comparedTo = "all disks answer";
  return [
    {
      name: `${what}: a cycle`,
      value,
      unit: "ms",
      comparedTo,
      comparedValue,
      ratio,
      target: `≤ ${SAME} ×`,
      ok: ratio <= SAME,
    },
    {
      name: `${what}: the longest cycle`,
      value: Math.max(...ms),
      unit: "ms",
      comparedTo,
      comparedValue: Math.max(...healthy.ms),
    },
    { name: `${what}: cycles without the figures of other guests`, value: lacking, unit: `of ${CYCLES}` },
  ];
}
