// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { ApiClient } from "../../lib/http/client.ts";
import { delay } from "../../lib/std/delay.ts";
import { until } from "../../scripts/lab/until.ts";
import { print } from "../../scripts/progress.ts";
import { EXECUTABLE } from "../../scripts/executable.ts";
import { residentMiB } from "../support/resident_memory.ts";
import { SecuredDaemon } from "../support/secured_daemon.ts";
import { IS_LONG } from "../support/walk_length.ts";
import { BackgroundProgram } from "./support/background_program.ts";
import { CROWD, type CrowdTally, type CrowdTarget } from "./support/crowd.ts";
import { type Experience, GoodClient, percentile } from "./support/good_client.ts";

const PROGRAM = new URL("support/crowd.ts", import.meta.url);
/** How long the whole crowd stays connected. */
const CROWDED_MS = IS_LONG ? 120_000 : 20_000;
/** The time limits for the crowd to connect, and for virtxd to recover afterwards. */
const PATIENCE_MS = 90_000;
const READ_PAUSE_MS = 20;
/** Each pause and resume makes six events for those who follow them. */
const CHANGE_PAUSE_MS = 10;
const P99_MS = 500;
/** For 1,600 connections by TLS. What is there in the second half must not be much more than in the first. */
const PEAK_MIB = 500, GROWTH_MIB = 64;

Deno.test("a crowd of slow headers, clients and readers asleep leaves a secured host quick, and its memory bounded", async () => {
  await using host = await SecuredDaemon.start({ executable: EXECUTABLE });
  const { pid } = host.daemon;
  const local = { address: `unix:${host.socket}` };
  const token = await host.createToken("crowd", "viewer");
  const remote = {
    address: host.url,
    authorities: host.authority.certificate,
    headers: { authorization: `Bearer ${await host.createToken("good", "viewer")}` },
  };
  using api = new ApiClient(local);
  const { body } = await api.request("GET", "/vms");
  const [vm = ""] = (body as { items: { uuid: string }[] }).items.map(({ uuid }) => uuid);
  const atRestMiB = await residentMiB(pid);

  const port = Number(new URL(host.url).port);
  const target: CrowdTarget = { port, authority: host.authority.certificate, token };
  const program = [Deno.execPath(), "run", "--allow-all", "--no-check", PROGRAM.href, JSON.stringify(target)];
  await using crowd = new BackgroundProgram<CrowdTally>(program);
  // Some are always about to come back, as slow headers are thrown out after 10 s.
  const expected = 0.9 * (CROWD.slowHeaders + CROWD.clients + CROWD.sleepers);
  let most = 0;
  await until("the crowd to be there", async () => {
    most = Math.max(most, await countSockets(pid));
    return most >= expected || undefined;
  }, PATIENCE_MS).catch((cause) => {
    throw new Error(`${most} of ${expected} connections`, { cause });
  });

  const over = AbortSignal.timeout(CROWDED_MS);
  using overSocket = new GoodClient(local);
  using overTls = new GoodClient(remote);
  using changes = new GoodClient(local);
  const sizes: number[] = [];
  const again = async (pauseMs: number, task: () => Promise<unknown>) => {
    while (!over.aborted) {
      await task();
      await delay(pauseMs);
    }
  };
  const reads = ["/vms", "/hosts", `/vms/${vm}/runstate`];
  const read = (client: GoodClient) => {
    let count = 0;
    return again(READ_PAUSE_MS, () => client.ask("GET", reads[count++ % reads.length] ?? ""));
  };
  await Promise.all([
    read(overSocket),
    read(overTls),
    again(CHANGE_PAUSE_MS, async () => {
      await changes.ask("POST", `/vms/${vm}/runstate/pause`, null);
      await changes.ask("DELETE", `/vms/${vm}/runstate/pause`, null);
    }),
    again(1_000, async () => sizes.push(await residentMiB(pid))),
  ]);
  const tally = await crowd.end();
  await until("virtxd to be well", async () => {
    const { body } = await api.request("GET", "/readyz");
    return (body as { degraded: readonly string[] }).degraded.length === 0 || undefined;
  }, PATIENCE_MS);

  const halves = [sizes.slice(0, sizes.length / 2), sizes.slice(sizes.length / 2)];
  const [early = NaN, late = NaN] = halves.map((half) => Math.round(Math.max(...half)));
  const clients = { overSocket, overTls, changes };
  const seen = Object.entries(clients).map(([name, { experience }]) => [name, summary(experience)]);
  print(
    `${
      JSON.stringify({
        tally,
        ...Object.fromEntries(seen),
        MiB: { atRest: Math.round(atRestMiB), early, late },
      })
    }\n`,
  );
  for (const [name, { experience: { ms, failures } }] of Object.entries(clients)) {
    assert.deepEqual(failures, [], name);
    assert.ok(percentile(ms, 99) < P99_MS, `${name}: p99 ${percentile(ms, 99)} ms`);
  }
  // The short form ends before the heap has settled, so it can only check the bound.
  const lateMaxMiB = IS_LONG ? early + GROWTH_MIB : PEAK_MIB;
  assert.ok(early < PEAK_MIB && late < lateMaxMiB, `${early} MiB, then ${late} MiB`);
  assert.ok(tally.answers > CROWD.clients, JSON.stringify(tally));
  assert.equal(tally.lostClients, 0); // although the host gets a new certificate meanwhile
  assert.deepEqual(host.daemon.lines.filter(({ msg }) => msg === "unexpected error"), []);
  host.daemon.kill("SIGTERM");
  assert.equal(await host.daemon.ended(), 0);
});

function summary({ ms, failures }: Experience) {
  return { answers: ms.length, failures: failures.length, p50: percentile(ms, 50), p99: percentile(ms, 99) };
}

/** The number of sockets that a process has open. */
async function countSockets(pid: number): Promise<number> {
  const directory = `/proc/${pid}/fd`;
  const entries = await Array.fromAsync(Deno.readDir(directory));
  const targets = await Promise.all(
    entries.map(({ name }) => Deno.readLink(`${directory}/${name}`).catch(() => "")),
  );
  return targets.filter((target) => target.startsWith("socket:")).length;
}
