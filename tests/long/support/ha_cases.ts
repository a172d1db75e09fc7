// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { errorMessage } from "../../../lib/model/error.ts";
import { deadAfterS, HOLD_PORT } from "../../../lib/model/lease.ts";
import { delay } from "../../../lib/std/delay.ts";
import { partition } from "../../../scripts/lab/faults/packets.ts";
import { kill } from "../../../scripts/lab/faults/processes.ts";
import { until } from "../../../scripts/lab/until.ts";
import { resets } from "../../../scripts/lab/watchdog.ts";
import { print } from "../../../scripts/progress.ts";
import { HA_PATIENCE_MS, untilShown } from "../../lab/support/ha_status.ts";
import { heldLeases, untilHeld } from "../../lab/support/leased_lab.ts";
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

  async "storage of all away until the leases have expired"(ha, n) {
    const before = await resets(ha.host(n));
    const leases = await heldLeases(ha.host(n));
    await runsOn(ha, async () => {
      {
        using _hung = await holdGuests(ha, n);
        // The hold needs no virtxd.
        await ha.cluster.killDaemon(other(n));
        await (IS_LONG ? delay(600_000) : pastDeath(ha));
      }
      const back = performance.now();
      await untilHeld(ha.host(n), leases);
      print(`The guest had its leases ${Math.round(performance.now() - back)} ms after the storage\n`);
      await untilReported(ha, n, /1 guest was held for \d+ (s|min) during an outage of \/vms"/);
    });
    assert.equal(await resets(ha.host(n)), before);
    return undefined;
  },

  /** The time counts from the return of the storage. */
  async "storage of all away, and back for the other host only"(ha, n) {
    const before = await resets(ha.host(n));
    using _hung = await holdGuests(ha, n);
    const back = await restarts(ha, () => ha.hang(other(n))[Symbol.dispose]());
    assert.deepEqual([await ha.hostOf(), await resets(ha.host(n))], [other(n), before]);
    return back;
  },

  /** The release and the host's leaving reach the storage, so the VM looks free while its guest writes. */
  async "storage of all away, and the hold service hangs"(ha, n) {
    const before = await resets(ha.host(n));
    const { uuid } = ha.writer;
    using hung = await holdGuests(ha, n);
    await ha.cluster.killDaemon(n);
    const hasLeft = async () =>
      !/^s \S+ *$/m.test(await ha.host(n).exec(["sanlock", "client", "gets"])) || undefined;
    await until("the lockspace to fail", hasLeft, 30_000);
    const back = await restarts(ha, async () => {
      await signalHoldService(ha, n, "STOP");
      hung.dispose();
      const { cluster } = ha;
      await untilShown(cluster, other(n), uuid, { state: "waiting", why: /may have kept it running/ });
      assert.deepEqual(await ha.runsOn(uuid), [n]);
      await kill(ha.host(n), "serf");
      // Other guards refuse first, until the host has been silent for a while.
      const register = () =>
        cluster.daemon(other(n)).json("PUT", `/vms/${uuid}/register`, { host: cluster.uuid(other(n)) })
          .then(
            () => assert.fail("it was taken over"),
            (error) => /had the lease last/.test(errorMessage(error)) || undefined,
          );
      await until("the promise to refuse a take-over", register, 60_000, 2_000);
    });
    assert.equal(await resets(ha.host(n)), before + 1);
    return back;
  },

  /** Nobody can move the expiry of the process that has died. */
  async "storage of all away, and the hold service killed"(ha, n) {
    const before = await resets(ha.host(n));
    using hung = await holdGuests(ha, n);
    return await restarts(ha, async () => {
      await signalHoldService(ha, n, "KILL");
      const isKilled = async () => (await ha.runsOn(ha.writer.uuid)).length === 0 || undefined;
      await until("its successor to kill the guest", isKilled, 30_000);
      assert.equal(await resets(ha.host(n)), before);
      await until(
        "the reset",
        async () => await resets(ha.host(n)) > before || undefined,
        HA_PATIENCE_MS,
        1_000,
      );
      hung.dispose();
    });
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

/** Hangs the storage of all hosts until the result is disposed, and waits until a host holds its guests. */
async function holdGuests(ha: HaLab, n: number): Promise<DisposableStack> {
  for (const each of ha.cluster.numbers) {
    const runs = async () =>
      (await ha.host(each).exec(["ss", "-lun"])).includes(`:${HOLD_PORT} `) || undefined;
    await until("the hold service", runs, 60_000, 500);
  }
  using hung = new DisposableStack();
  for (const each of ha.cluster.numbers) hung.use(ha.hang(each));
  await untilReported(ha, n, /guests_held|hold their guests/);
  return hung.move();
}

async function signalHoldService(ha: HaLab, n: number, signal: string): Promise<void> {
  const { service } = JSON.parse(await ha.host(n).exec(["cat", "/run/virtxd/hold-state.json"]));
  await ha.host(n).exec(["sh", "-c", `kill -${signal} ${service.pid}`]);
}

async function untilReported(ha: HaLab, n: number, condition: RegExp): Promise<void> {
  const isReported = async () =>
    condition.test(await (await ha.cluster.daemon(n).fetch("/problems")).text()) || undefined;
  await until(`${condition} to be reported`, isReported, 60_000, 500);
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
