// SPDX-License-Identifier: GPL-2.0-or-later
import { delay } from "../../lib/std/delay.ts";
import { LabDaemon } from "../../tests/lab/support/lab_daemon.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { residentMiB } from "../../tests/support/resident_memory.ts";
import type { LabHost } from "../lab/host.ts";
import { HostProcess } from "../lab/host_process.ts";
import { until } from "../lab/until.ts";
import type { Bench, BenchRow } from "./row.ts";
import { findRuntime, spawnRuntime } from "./support/bare_runtime.ts";
import { isBuilt } from "./support/executable.ts";
import { percentile } from "./support/stall.ts";
import { TestBed } from "./support/test_bed.ts";

const PORT = 8080;
const DEFINED = 1000;
const STARTS = 5;
/** After this time, the daemon has freed the memory that only its start needed. */
const SETTLED_MS = 65_000;
const BETWEEN_STARTS_MS = 3_000;

/**
 * The built executable on a lab host: the time from its start until it is ready, and its memory.
 */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0 || !await isBuilt()) {
    skip("start and memory", Deno.uid() === 0 ? "run deno task build first" : "a lab needs root");
    return [];
  }
  await using lab = await TestLab.up({ hosts: 1, certified: false }); // the daemon is started --insecure
  const host = lab.host();
  {
    await using _first = await LabDaemon.start(host); // Unpacks the runtime, which is done once on a host.
  }
  const empty = await measure((restMs) => startDaemon(host, restMs));
  {
    await using bed = await TestBed.open(host, "qemu+unix:///system");
    await bed.define(DEFINED);
  }
  const full = await measure((restMs) => startDaemon(host, restMs));
  const bare = await measure((restMs) => startRuntime(host, restMs));
  return [
    row("start to ready, 1,000 domains", full.ms, "ms", "the empty daemon", empty.ms, 500),
    row("start to ready, no domains", empty.ms, "ms", "the bare runtime", bare.ms),
    row("resident memory, 1,000 domains", full.rssMiB, "MiB", "the empty daemon", empty.rssMiB, 90),
    row("resident memory, no domains", empty.rssMiB, "MiB", "the bare runtime", bare.rssMiB),
  ];
};
export default bench;

interface Start {
  readonly ms: number;
  readonly rssMiB: number;
}

function row(
  name: string,
  value: number,
  unit: string,
  comparedTo: string,
  other: number,
  most?: number,
): BenchRow {
  const target = most === undefined ? {} : { target: `≤ ${most} ${unit}`, ok: value <= most };
  return { name, value, unit, comparedTo, comparedValue: other, ratio: value / other, ...target };
}

/** The median time of all starts, and the memory of the last, which is left to settle. */
async function measure(start: (restMs: number) => Promise<Start>): Promise<Start> {
  const starts: Start[] = [];
  for (let n = 1; n < STARTS; n++) starts.push(await start(BETWEEN_STARTS_MS));
  const last = await start(SETTLED_MS);
  return { ms: percentile([...starts, last].map(({ ms }) => ms), 0.5), rssMiB: last.rssMiB };
}

async function startDaemon(host: LabHost, restMs: number): Promise<Start> {
  const argv = ["/usr/local/bin/virtxd", "--domain-type", "qemu"];
  const began = performance.now();
  await using process = await HostProcess.spawn(host, [
    ...argv,
    "--listen",
    `${host.address}:${PORT}`,
    "--insecure",
  ]);
  await until(
    `virtxd to be ready`,
    async () => {
      if (process.pid === undefined) throw new Error(`virtxd ended:\n${process.output}`);
      return await isReady(`http://${host.address}:${PORT}/readyz`) || undefined;
    },
    20_000,
    2,
  );
  return await settled(process, began, restMs);
}

async function isReady(url: string): Promise<boolean> {
  try {
    const response = await fetch(url);
    await response.body?.cancel();
    return response.ok;
  } catch {
    return false; // It does not listen yet.
  }
}

/** The runtime that the executable carries, with a program that does nothing. */
async function startRuntime(host: LabHost, restMs: number): Promise<Start> {
  const runtime = await findRuntime(host);
  const began = performance.now();
  await using process = await spawnRuntime(host, runtime);
  await until("the runtime to start", () => Promise.resolve(process.output !== "" || undefined), 20_000, 2);
  return await settled(process, began, restMs);
}

async function settled({ pid }: HostProcess, began: number, restMs: number): Promise<Start> {
  const ms = performance.now() - began;
  await delay(restMs);
  return { ms, rssMiB: await residentMiB(pid) };
}
