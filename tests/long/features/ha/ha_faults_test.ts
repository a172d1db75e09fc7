// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Random schedules of overlapping faults on real hosts. Each guest writes a sequence of markers to its LUN,
 * and notices a second writer. A schedule takes a minute. VIRTX_TEST_ROUNDS changes their number, and
 * VIRTX_TEST_SEED their course.
 */
import assert from "node:assert/strict";
import { errorMessage } from "../../../../lib/model/error.ts";
import { deadAfterS } from "../../../../lib/model/lease.ts";
import { delay } from "../../../../lib/std/delay.ts";
import { losePackets } from "../../../../scripts/lab/faults/packets.ts";
import { freeze, kill } from "../../../../scripts/lab/faults/processes.ts";
import { print } from "../../../../scripts/progress.ts";
import { seededRandom } from "../../../support/virtual_time.ts";
import { cutOff } from "../../support/ha_cases.ts";
import { HaLab } from "../../support/ha_lab.ts";
import { walkLength } from "../../../support/walk_length.ts";

const ROUNDS = walkLength("VIRTX_TEST_ROUNDS", { short: 2, long: 20 });
const SEED = Number(Deno.env.get("VIRTX_TEST_SEED") ?? 1);
const HOSTS = [1, 2, 3];
const HEAD_START_MS = 2_000;

/** Begins a fault on a host. What it returns ends the fault; the others last until the lab is repaired. */
type Fault = (ha: HaLab, n: number) => Promise<Disposable | AsyncDisposable | void> | Disposable;

const FAULTS: Readonly<Record<string, Fault>> = {
  async "power cut"(ha, n) {
    assert.ok(await ha.host(n).isUp(), "the host is off");
    await ha.host(n).crash();
  },
  "storage hangs": (ha, n) => ha.hang(n),
  "network cut": cutOff,
  "network cut one way": (ha, n) =>
    losePackets({ from: [ha.host(n)], to: HOSTS.filter((each) => each !== n).map((each) => ha.host(each)) }),
  "virtxd killed": (ha, n) => withDaemon(ha, n).killDaemon(n),
  "virtxd hangs": (ha, n) => withDaemon(ha, n).freezeDaemon(n),
  "sanlock killed": (ha, n) => kill(ha.host(n), "sanlock"),
  "sanlock hangs": (ha, n) => freeze(ha.host(n), "sanlock"),
  "libvirtd killed": (ha, n) => kill(ha.host(n), "libvirtd"),
  "Serf killed": (ha, n) => kill(ha.host(n), "serf"),
  async "QEMU killed"(ha, n) {
    const guests = [];
    for (const { uuid } of ha.writers) if ((await ha.runsOn(uuid)).includes(n)) guests.push(uuid);
    assert.ok(guests.length > 0, "the host has no guest");
    for (const guest of guests) await kill(ha.host(n), { guest });
  },
};

/** A signal to a daemon that has ended would count as a fault, and be none. */
function withDaemon({ cluster }: HaLab, n: number): HaLab["cluster"] {
  assert.ok(cluster.daemon(n).process.pid !== undefined, "virtxd has ended");
  return cluster;
}

/** These end the guests of their host, whatever else happens. */
const FATAL = ["power cut", "QEMU killed"];

interface ScheduledFault {
  readonly fault: string;
  readonly host: number;
  readonly afterMs: number;
  readonly forMs: number;
}

/**
 * Returns the faults that were injected. One may fail only if another has begun on a host that it needs, and
 * so may have taken its victim away.
 */
async function inject(ha: HaLab, schedule: readonly ScheduledFault[]): Promise<readonly string[]> {
  const injected: string[] = [];
  const begun = new Set<ScheduledFault>();
  const outcomes = await Promise.allSettled(schedule.map(async (scheduled) => {
    const { fault, host, afterMs, forMs } = scheduled;
    const begin = FAULTS[fault] ?? assert.fail(fault);
    await delay(afterMs);
    begun.add(scheduled);
    await using held = new AsyncDisposableStack();
    try {
      held.use(await begin(ha, host) ?? undefined);
    } catch (error) {
      const needsAllHosts = fault.startsWith("network");
      if (!begun.values().some((other) => other !== scheduled && (needsAllHosts || other.host === host))) {
        throw error;
      }
      print(`Not injected: ${fault} on host ${host}: ${errorMessage(error)}\n`);
      return;
    }
    injected.push(fault);
    await delay(forMs);
  }));
  for (const outcome of outcomes) if (outcome.status === "rejected") throw outcome.reason;
  return injected;
}

Deno.test("under random faults no two guests ever write to one disk, and all VMs run again", async () => {
  await using ha = await HaLab.up({ hosts: HOSTS.length, writers: HOSTS });
  const random = seededRandom(SEED);
  const pick = <T>(items: readonly T[]) => items[Math.floor(random() * items.length)] as T;
  const deadMs = 1_000 * deadAfterS(ha.timing);
  const starts = async () =>
    (await Promise.all(ha.writers.map(({ written }) => written.marker()))).reduce(
      (sum, { starts }) => sum + starts,
      0,
    );
  let scheduledCount = 0;
  let injectedCount = 0;
  const hasEnough = (): boolean => injectedCount > 0 && injectedCount >= scheduledCount / 2;
  // In few rounds, many faults can lose their victim by chance.
  for (let round = 1; round <= ROUNDS + (hasEnough() ? 0 : 2); round++) {
    const hostsWithGuests = await Promise.all(ha.writers.map((writer) => ha.hostOf(writer)));
    const mustRestart = round % 2 === 1;
    // The first fault has a head start, and hits a host with a guest. In odd rounds it ends that guest.
    const schedule = Array.from({ length: 2 + Math.floor(random() * 3) }, (_, index) => {
      const isFirst = index === 0;
      const fault = pick(isFirst && mustRestart ? FATAL : Object.keys(FAULTS));
      return {
        fault,
        host: pick(isFirst || fault === "QEMU killed" ? hostsWithGuests : HOSTS),
        afterMs: isFirst ? 0 : HEAD_START_MS + Math.round(random() * deadMs / 2),
        // Faults end before, around and after the time at which others take over.
        forMs: Math.round((0.2 + 1.3 * random()) * deadMs),
      };
    });
    const before = await starts();
    print(`Seed ${SEED}, round ${round}: ${JSON.stringify(schedule)}\n`);
    const injected = await inject(ha, schedule);
    await ha.heal();
    const restarts = await starts() - before;
    assert.ok(injected.includes(schedule[0]?.fault ?? ""), "the first fault was not injected");
    assert.ok(restarts > 0 || !mustRestart, "no VM was restarted");
    print(`Round ${round} has passed, with ${injected.length} faults and ${restarts} restarts\n`);
    scheduledCount += schedule.length;
    injectedCount += injected.length;
    await ha.forgetTroubles();
  }
  assert.ok(hasEnough(), `only ${injectedCount} of ${scheduledCount} faults were injected`);
});
