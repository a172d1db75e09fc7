// SPDX-License-Identifier: GPL-2.0-or-later
import { cpuUsage } from "node:process";
import { Metrics, METRICS_TYPE } from "../../lib/diagnostics/metrics.ts";
import { readDefinition } from "../../lib/host/definition.ts";
import type { LocalDomain } from "../../lib/host/monitor.ts";
import { HostUsage } from "../../lib/host/usage.ts";
import { NO_FIGURES } from "../../lib/host/vm_figures.ts";
import { addVmMetrics } from "../../lib/host/vm_metrics.ts";
import { respondAndFree } from "../../lib/http/respond.ts";
import { Runstate } from "../../lib/model/enums.ts";
import { delay } from "../../lib/std/delay.ts";
import { guestStats } from "../../tests/support/guest_stats.ts";
import { numberedUuid } from "../../tests/support/vm_info.ts";
import { residentMiB } from "../../tests/support/resident_memory.ts";
import { RUNTIME_FLAGS } from "../build/runtime_flags.ts";
import { must } from "../command.ts";
import { print } from "../progress.ts";
import { atMost, type Bench, type BenchRow } from "./row.ts";
import { percentile, StallWatch } from "./support/stall.ts";

const [VMS, SCRAPES] = [1_000, 40];

/**
 * Writes the figures of 1,000 guests with two disks and two interfaces each. Their counters are made up: no
 * machine of a developer runs so many, and libvirt's test driver has none.
 */
async function measure(): Promise<readonly BenchRow[]> {
  const domains = new Map(
    Array.from({ length: VMS }, (_, n) => [numberedUuid(n), domain(numberedUuid(n), n)]),
  );
  const [usage, metrics] = [new HostUsage(Date.now, 15_000), new Metrics()];
  addVmMetrics(metrics, { domains: () => domains.values(), cpuSeconds: () => 123_456.789, usage }, []);
  const [wallMs, cpuMs, stallMs, sampleMs]: [number[], number[], number[], number[]] = [[], [], [], []];
  using stalls = new StallWatch();
  let bytes = 0;
  for (let round = 0; round < SCRAPES; round++) {
    const stats = Array.from(domains.keys(), (uuid, n) => guestStats(uuid, 1e10 + 4_099 * (n + 1) * round));
    const sampledAt = performance.now();
    usage.take({
      atMs: round * 15_000,
      host: { cpu: 0, memory: 0 },
      stats,
      domain: (uuid) => domains.get(uuid),
    });
    sampleMs.push(performance.now() - sampledAt);
  }
  (globalThis as { gc?: () => void }).gc?.();
  await delay(500);
  const restMiB = await residentMiB(Deno.pid, "RssAnon");
  let peakMiB = restMiB;
  for (let round = 0; round < SCRAPES; round++) {
    await delay(20);
    stalls.takeLongest();
    const [began, cpu] = [performance.now(), cpuUsage()];
    const body = await metrics.bytes();
    bytes = body.length;
    const { user, system } = cpuUsage(cpu);
    wallMs.push(performance.now() - began);
    cpuMs.push((user + system) / 1000);
    await respondAndFree(body, METRICS_TYPE).body?.pipeTo(new WritableStream());
    stallMs.push(stalls.takeLongest().ownMs);
    peakMiB = Math.max(peakMiB, await residentMiB(Deno.pid, "RssAnon"));
  }
  return [
    atMost("metrics of 1,000 guests: median time", percentile(wallMs, 0.5), "ms", 25),
    { name: "metrics of 1,000 guests: median CPU time", value: percentile(cpuMs, 0.5), unit: "ms" },
    atMost("metrics of 1,000 guests: longest stall", Math.max(...stallMs), "ms", 20),
    { name: "metrics of 1,000 guests: size", value: bytes / 1e6, unit: "MB" },
    { name: "keeping a sample of 1,000 guests: median time", value: percentile(sampleMs, 0.5), unit: "ms" },
    atMost("metrics of 1,000 guests: memory growth", peakMiB - restMiB, "MiB", 20),
  ];
}

/** Runs in a process with the daemon's settings for V8, which decide how much garbage piles up. */
const bench: Bench = async () => {
  const flags = RUNTIME_FLAGS.filter((flag) => flag.startsWith("--v8-flags"));
  return JSON.parse(await must([Deno.execPath(), "run", "--allow-all", ...flags, import.meta.url]));
};
export default bench;

if (import.meta.main) print(JSON.stringify(await measure()));

function domain(uuid: string, n: number): LocalDomain {
  const xml = `<domain type="kvm"><name>${uuid}</name><uuid>${uuid}</uuid><title>web${n}</title>
    <memory>2097152</memory><vcpu>2</vcpu></domain>`;
  const stats = { ...NO_FIGURES, memory_capacity: 2_048, memory_used: 1_024 + n };
  const { summary } = readDefinition(xml, uuid);
  return { uuid, summary, xml, flaw: undefined, runstate: Runstate.running, arriving: false, stats, ts: 0 };
}
