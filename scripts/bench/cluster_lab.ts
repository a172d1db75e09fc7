// SPDX-License-Identifier: GPL-2.0-or-later
import { ApiClient } from "../../lib/http/client.ts";
import { delay } from "../../lib/std/delay.ts";
import { awaitedLater } from "../../lib/std/background.ts";
import { LabCluster } from "../../tests/lab/support/lab_cluster.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { disk, SMALL_VMDEF } from "../../tests/support/vmdef_examples.ts";
import { until } from "../lab/until.ts";
import type { Bench, BenchRow } from "./row.ts";
import { EventPath } from "./support/event_path.ts";
import { isBuilt } from "./support/executable.ts";
import { percentile } from "./support/stall.ts";
import { wallClock } from "./support/wall_clock.ts";

const SAMPLES = 100;
/** Serf gossips every 200 ms. Samples begin at different moments of this interval. */
const SPREAD_MS = 400;
const MOST = 1.3;
const PATIENCE_MS = 60_000;
const SOCKET = "/run/virtxd/virtxd.sock";

const VM = {
  ...SMALL_VMDEF,
  name: "bench",
  osdisk: disk("/vms/ds/bench.qcow2", { man: 1, prov: 1, size: 8 }),
};
const RUNNING = 4;
const PAUSED = 5;

/**
 * Three real hosts: how much later another host shows a change than the host of the VM, compared to the time
 * of a bare user event between the same agents. The two are measured in turns, in an insecure cluster and in
 * a secured one.
 */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0 || !await isBuilt()) {
    skip("news between hosts", Deno.uid() === 0 ? "run deno task build first" : "a lab needs root");
    return [];
  }
  return [...await insecure(), ...await secured()];
};
export default bench;

/** The clients of the host that has the VM, and of another one. */
type Clients = readonly [here: ApiClient, there: ApiClient];

async function insecure(): Promise<BenchRow[]> {
  await using lab = await TestLab.up({ hosts: 3, certified: false }); // to see what securing costs
  await using cluster = await LabCluster.start(lab);
  return await measure("another host", lab, [cluster.daemon(1).api, cluster.daemon(2).api]);
}

/** A cluster that `virtxd init` and `virtxd join` have made: records are signed, and gossip is encrypted. */
async function secured(): Promise<BenchRow[]> {
  await using lab = await TestLab.up({ hosts: 3, secure: true });
  using here = new ApiClient({ address: `unix:${await lab.host(1).path(SOCKET)}` });
  using there = new ApiClient({ address: `unix:${await lab.host(2).path(SOCKET)}` });
  return await measure("another secured host", lab, [here, there]);
}

async function measure(where: string, lab: TestLab, clients: Clients): Promise<BenchRow[]> {
  await using path = await EventPath.open(lab.host(1), lab.host(2));
  const uuid = await startVm(clients);
  const news: number[] = [];
  const events: number[] = [];
  for (let n = 0; n < SAMPLES; n++) {
    await pause();
    news.push(await measureChange(clients, uuid, n % 2 === 0 ? PAUSED : RUNNING));
    await pause();
    events.push(await path.measure());
  }
  return [row(`${where}, p50`, news, events, 0.5), row(`${where}, p99`, news, events, 0.99)];
}

/** Returns the UUID of a new VM, once the other host shows that it runs. */
async function startVm([here, there]: Clients): Promise<string> {
  const patient = { timeoutMs: PATIENCE_MS };
  const uuid = String((await here.request("POST", "/vms", { vmdef: VM, host: "" }, patient)).body);
  await here.request("POST", `/vms/${uuid}/runstate/boot`, undefined, patient);
  const runs = async () => await runstateOf(there, uuid).catch(() => undefined) === RUNNING || undefined;
  await until("the other host to know the VM", runs, PATIENCE_MS);
  return uuid;
}

async function pause(): Promise<void> {
  await delay(Math.random() * SPREAD_MS);
}

/** Changes a VM. Returns how much later the other host shows the change than the VM's host. */
async function measureChange(clients: Clients, uuid: string, runstate: number): Promise<number> {
  const shown = awaitedLater(Promise.all(clients.map((api) => whenShown(api, uuid, runstate))));
  const method = runstate === PAUSED ? "POST" : "DELETE";
  await clients[0].request(method, `/vms/${uuid}/runstate/pause`, undefined, { timeoutMs: PATIENCE_MS });
  const [here = NaN, there = NaN] = await shown;
  return there - here;
}

async function whenShown(api: ApiClient, uuid: string, runstate: number): Promise<number> {
  const shows = async () => await runstateOf(api, uuid) === runstate || undefined;
  await until(`run state ${runstate}`, shows, PATIENCE_MS, 2);
  return wallClock();
}

async function runstateOf(api: ApiClient, uuid: string): Promise<number> {
  return ((await api.request("GET", `/vms/${uuid}/runstate`)).body as { runstate: number }).runstate;
}

function row(name: string, news: readonly number[], events: readonly number[], share: number): BenchRow {
  const [value, comparedValue] = [percentile(news, share), percentile(events, share)];
  const ratio = value / comparedValue;
  return {
    name: `change readable on ${name}`,
    value,
    unit: "ms",
    comparedTo: "a bare user event",
    comparedValue,
    ratio,
    target: `≤ ${MOST} ×`,
    ok: ratio <= MOST,
  };
}
