// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { deadAfterS } from "../../../lib/model/lease.ts";
import { delay } from "../../../lib/std/delay.ts";
import { partition } from "../../../scripts/lab/faults/packets.ts";
import { kill } from "../../../scripts/lab/faults/processes.ts";
import { until } from "../../../scripts/lab/until.ts";
import { resets } from "../../../scripts/lab/watchdog.ts";
import { print } from "../../../scripts/progress.ts";
import { HA_PATIENCE_MS, untilShown } from "../../lab/support/ha_status.ts";
import { IS_LONG } from "../../support/walk_length.ts";
import type { HaLab } from "./ha_lab.ts";

/**
 * The named faults of high availability, for tests and for the benchmark. Each hits the host of the lab's
 * first writer, checks what has to follow, and returns how many seconds the guest was down or away from its
 * usual work: undefined if it has run on.
 */
type HaCase = (ha: HaLab, n: number) => Promise<number | undefined>;

const HA_CASES = {
  async "power cut"(ha, n) {
    const back = await restarts(ha, () => ha.host(n).crash());
    const there = await ha.hostOf();
    await untilShown(ha.cluster, there, ha.cluster.uuid(n), { state: "dead", why: /lease expired/ });
    assert.match(ha.cluster.daemon(there).process.output, /high availability: claimed.*proof.{1,3}lease/);
    return back;
  },

  async "network only"(ha, n) {
    await using _cut = await cutOff(ha, n);
    await runsOn(ha, async () => {
      await untilShown(ha.cluster, other(n), ha.cluster.uuid(n), { state: "isolated" });
      await pastDeath(ha);
    });
    return undefined;
  },

  "storage only": loseStorage,

  async "network and storage"(ha, n) {
    await using _cut = await cutOff(ha, n);
    return await loseStorage(ha, n);
  },

  async "host frozen for 30 s"(ha, n) {
    return await restarts(ha, async () => {
      await using _frozen = await ha.freezeHost(n);
      await delay(30_000);
    });
  },

  async "virtxd killed"(ha, n) {
    await runsOn(ha, () => ha.cluster.killDaemon(n).then(() => pastDeath(ha)));
    return undefined;
  },

  async "virtxd hung"(ha, n) {
    using _hung = ha.cluster.freezeDaemon(n);
    await runsOn(ha, () => pastDeath(ha));
    return undefined;
  },

  async "sanlock killed"(ha, n) {
    const before = await resets(ha.host(n));
    const back = await restarts(ha, () => kill(ha.host(n), "sanlock"));
    assert.equal(await resets(ha.host(n)), before + 1);
    return back;
  },

  async "libvirtd killed"(ha, n) {
    await runsOn(ha, () => kill(ha.host(n), "libvirtd").then(() => pastDeath(ha)));
    return undefined;
  },

  async "QEMU killed"(ha, n) {
    const back = await restarts(ha, () => kill(ha.host(n), { guest: ha.writer.uuid }));
    assert.equal(await ha.hostOf(), n);
    return back;
  },

  async "Serf killed"(ha, n) {
    await runsOn(ha, () => kill(ha.host(n), "serf").then(() => pastDeath(ha)));
    return undefined;
  },

  async "storage of all away for 10 s"(ha) {
    await runsOn(ha, () => hangAll(ha, 10_000).then(() => pastDeath(ha)));
    return undefined;
  },

  /** The time counts from the return of the storage. */
  async "storage of all away until the leases have expired"(ha, n) {
    await hangAll(ha, IS_LONG ? 300_000 : 1_000 * (deadAfterS(ha.timing) + 45));
    const back = await restarts(ha, () => ha.repair());
    assert.equal(await ha.hostOf(), n);
    return back;
  },

  /** The time counts from the return of the power. */
  async "power cut of all"(ha, n) {
    await Promise.all(ha.cluster.numbers.map((each) => ha.host(each).crash()));
    const back = await restarts(ha, () => ha.repair());
    assert.equal(await ha.hostOf(), n);
    return back;
  },
} as const satisfies Record<string, HaCase>;

/** Runs a case, repairs the lab, and waits until all is as it should be. */
async function runCase(ha: HaLab, name: keyof typeof HA_CASES): Promise<number | undefined> {
  await ha.forgetTroubles();
  const n = await ha.hostOf();
  const others = ha.cluster.numbers.filter((each) => each !== n).map((each) => ha.host(each));
  const before = await Promise.all(others.map(resets));
  const seconds = await ha.explained<number | undefined>(() => HA_CASES[name](ha, n));
  if (!name.includes("of all")) {
    assert.deepEqual(await Promise.all(others.map(resets)), before, "a healthy host was reset");
  }
  await ha.heal();
  return seconds;
}

/** Runs cases one after the other in one lab, as steps of a test, and prints their times. */
export async function testCases(
  t: Deno.TestContext,
  ha: HaLab,
  names: readonly (keyof typeof HA_CASES)[],
): Promise<void> {
  for (const name of names) {
    const isPassed = await t.step(name, async () => {
      const seconds = await runCase(ha, name);
      print(
        `${name}: ${seconds === undefined ? "the guest runs on" : `back after ${seconds.toFixed(1)} s`}\n`,
      );
    });
    if (!isPassed) return;
  }
}

async function loseStorage(ha: HaLab, n: number): Promise<number> {
  using faults = new DisposableStack();
  const back = await restarts(ha, () => void faults.use(ha.hang(n)));
  assert.notEqual(await ha.hostOf(), n);
  return back;
}

/** Causes a fault, and returns the seconds until a new guest writes. */
export async function restarts(ha: HaLab, fault: () => Promise<void> | void): Promise<number> {
  const { written } = ha.writer;
  const { starts } = await written.marker();
  const began = performance.now();
  const isNew = async () => (await written.marker()).starts > starts ? performance.now() : undefined;
  const [, back] = await Promise.all([fault(), until("a new guest to write", isNew, HA_PATIENCE_MS, 200)]);
  return (back - began) / 1_000;
}

/** Checks that the same guest writes after a fault. */
export async function runsOn(ha: HaLab, fault: () => Promise<void>): Promise<void> {
  const { written } = ha.writer;
  const before = await written.marker();
  await fault();
  const after = await written.marker();
  assert.equal(after.starts, before.starts, "the guest was restarted");
  await until(
    "the guest to go on",
    async () => (await written.marker()).sequence > after.sequence || undefined,
    60_000,
  );
}

/** Waits for longer than a take-over would need. */
async function pastDeath({ timing }: HaLab): Promise<void> {
  await delay(1_000 * (deadAfterS(timing) + 15));
}

async function hangAll(ha: HaLab, ms: number): Promise<void> {
  using hung = new DisposableStack();
  for (const n of ha.cluster.numbers) hung.use(ha.hang(n));
  await delay(ms);
}

/** Separates a host from all others, until the result is disposed. */
export function cutOff(ha: HaLab, n: number): Promise<AsyncDisposable> {
  return partition(
    [ha.host(n)],
    ha.cluster.numbers.filter((each) => each !== n).map((each) => ha.host(each)),
  );
}

function other(n: number): number {
  return n === 1 ? 2 : 1;
}
