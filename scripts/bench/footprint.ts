// SPDX-License-Identifier: GPL-2.0-or-later
import { ApiClient } from "../../lib/http/client.ts";
import { delay } from "../../lib/std/delay.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { type MemoryKind, residentMiB } from "../../tests/support/resident_memory.ts";
import { installVirtxd } from "../lab/bare_host.ts";
import type { LabHost } from "../lab/host.ts";
import { HostProcess } from "../lab/host_process.ts";
import { until } from "../lab/until.ts";
import { atMost, type Bench, type BenchRow } from "./row.ts";
import { findRuntime, spawnRuntime } from "./support/bare_runtime.ts";
import { sendLoad } from "./support/contest.ts";
import { isBuilt } from "./support/executable.ts";
import { percentile } from "./support/stall.ts";
import { TestBed } from "./support/test_bed.ts";

const SOCKET = "/run/virtxd/virtxd.sock";
const FEW = 10;
const MANY = 1_000;
const MINUTE_MS = 60_000;
const SAMPLE_MS = 2_000;
/** The daemon has done most of the work of its start by then. */
const AT_REST_MS = MINUTE_MS + 5_000;
const QUIET_MS = 15_000, QUIET_SHARE = 0.06;
/** The unit of CPU times in proc_pid_stat(5). */
const TICKS_PER_SECOND = 100;
const ROUNDS = 5;
const ROUND_MS = 1_000;

/**
 * What the built executable takes from a host when it listens at its unix socket alone, beside the runtime
 * without a program. The domains are defined in a real libvirt, and are off.
 */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0 || !await isBuilt()) {
    skip("the footprint", Deno.uid() === 0 ? "run deno task build first" : "a lab needs root");
    return [];
  }
  await using lab = await TestLab.up({ hosts: 1, certified: false }); // a secured host has more listeners
  const host = lab.host();
  await installVirtxd(host);
  await host.exec(["virtxd", "--version"]); // unpacks the runtime
  await using floor = await spawnRuntime(host, await findRuntime(host));
  const rows: BenchRow[] = [];
  {
    await define(host, FEW);
    await using daemon = await startAndRest(host, FEW);
    const [memoryRows, cpuRow] = await Promise.all([
      memory(daemon, floor, "10 domains", 50),
      idleCpu(daemon, floor, "10 domains"),
    ]);
    rows.push(...memoryRows, cpuRow);
  }
  await define(host, MANY - FEW);
  await using daemon = await startAndRest(host, MANY);
  return [...rows, ...await memory(daemon, floor, "1,000 domains", 65), await lists(host, "1,000 domains")];
};
export default bench;

async function define(host: LabHost, count: number): Promise<void> {
  await using bed = await TestBed.open(host, "qemu+unix:///system");
  await bed.define(count);
}

/** Starts the daemon, and waits until it lists all domains and is at rest. */
async function startAndRest(host: LabHost, domains: number): Promise<HostProcess> {
  await using starting = new AsyncDisposableStack();
  const daemon = starting.use(await HostProcess.spawn(host, ["virtxd", "--domain-type", "qemu"]));
  using api = new ApiClient({ address: `unix:${await host.path(SOCKET)}` });
  await until(
    `virtxd to list ${domains} VMs`,
    async () => {
      if (daemon.pid === undefined) throw new Error(`virtxd ended:\n${daemon.output}`);
      const answer = await api.request("GET", "/vms").catch(() => undefined); // It may not listen yet.
      return (answer?.body as { items: unknown[] } | undefined)?.items.length === domains || undefined;
    },
    MINUTE_MS,
    500,
  );
  await delay(AT_REST_MS);
  // A first start records all VMs on the storage. On a busy machine, that takes minutes.
  await until("virtxd to come to rest", async () => await isQuiet(daemon) || undefined, 10 * MINUTE_MS);
  starting.move();
  return daemon;
}

/**
 * The median memory of the next minute: all that is resident, and the part of it that the kernel cannot drop
 * and read again from a file. A single moment would depend on when the daemon last returned memory.
 */
async function memory(
  daemon: HostProcess,
  floor: HostProcess,
  what: string,
  most: number,
): Promise<BenchRow[]> {
  const both = async (kind: MemoryKind) => {
    const [value, comparedValue] = await Promise.all([medianMiB(daemon, kind), medianMiB(floor, kind)]);
    return { value, comparedTo: "the bare runtime", comparedValue, ratio: value / comparedValue };
  };
  const [resident, anonymous] = await Promise.all([both("VmRSS"), both("RssAnon")]);
  const name = `resident memory at rest, unix socket only, ${what}`;
  return [
    { ...atMost(name, resident.value, "MiB", most), ...resident },
    { name: `anonymous part of it, ${what}`, unit: "MiB", ...anonymous },
  ];
}

async function medianMiB({ pid }: HostProcess, kind: MemoryKind): Promise<number> {
  const samples: number[] = [];
  for (let waited = 0; waited < MINUTE_MS; waited += SAMPLE_MS) {
    samples.push(await residentMiB(pid, kind));
    await delay(SAMPLE_MS);
  }
  return percentile(samples, 0.5);
}

async function idleCpu(daemon: HostProcess, floor: HostProcess, what: string): Promise<BenchRow> {
  const [value, comparedValue] = await Promise.all([cpuInAMinute(daemon), cpuInAMinute(floor)]);
  return {
    ...atMost(`idle CPU in a minute, ${what}`, value, "s", 0.1),
    comparedTo: "the bare runtime",
    comparedValue,
  };
}

/** Whether a process uses at most {@link QUIET_SHARE} of a CPU in the next {@link QUIET_MS}. */
async function isQuiet(process: HostProcess): Promise<boolean> {
  const before = await cpuTicks(process);
  await delay(QUIET_MS);
  return (await cpuTicks(process) - before) / TICKS_PER_SECOND <= QUIET_SHARE * QUIET_MS / 1_000;
}

/** The CPU seconds that a process uses in the next minute. */
async function cpuInAMinute(process: HostProcess): Promise<number> {
  const before = await cpuTicks(process);
  await delay(MINUTE_MS);
  return (await cpuTicks(process) - before) / TICKS_PER_SECOND;
}

/** The CPU time of a process and of its children that have ended: fields 14 to 17 of proc_pid_stat(5). */
async function cpuTicks({ pid }: HostProcess): Promise<number> {
  const stat = await Deno.readTextFile(`/proc/${pid}/stat`);
  const fromThird = stat.slice(stat.lastIndexOf(")") + 2).split(" "); // The name may contain spaces.
  return fromThird.slice(14 - 3, 18 - 3).reduce((sum, ticks) => sum + Number(ticks), 0);
}

/** How many lists one client gets in a second while other programs want all cores, and while they do not. */
async function lists(host: LabHost, what: string): Promise<BenchRow> {
  const server = { socket: await host.path(SOCKET) };
  const rate = async () =>
    await sendLoad({ server, path: "/vms", connections: 1, durationMs: ROUND_MS }) * 1_000 / ROUND_MS;
  const [quiet, contended]: [number[], number[]] = [[], []];
  for (let round = 0; round < ROUNDS; round++) {
    quiet.push(await rate());
    await using rivals = new AsyncDisposableStack();
    for (let core = 0; core < navigator.hardwareConcurrency; core++) {
      rivals.use(await HostProcess.spawn(host, ["sh", "-c", "while :; do :; done"]));
    }
    contended.push(await rate());
  }
  const [value, comparedValue] = [percentile(contended, 0.5), percentile(quiet, 0.5)];
  return {
    name: `GET /vms while all cores are busy, ${what}`,
    value,
    unit: "requests/s",
    comparedTo: "without that load",
    comparedValue,
    ratio: value / comparedValue,
  };
}
