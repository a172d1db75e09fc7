// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Random schedules of overlapping faults on real hosts. Each guest writes a sequence of markers to its LUN,
 * and notices a second writer. A schedule takes a minute. VIRTX_TEST_ROUNDS changes their number, and
 * VIRTX_TEST_SEED their course.
 */
import { deadAfterS } from "../../../../lib/model/lease.ts";
import { delay } from "../../../../lib/std/delay.ts";
import { losePackets } from "../../../../scripts/lab/faults/packets.ts";
import { freeze, kill } from "../../../../scripts/lab/faults/processes.ts";
import { print } from "../../../../scripts/progress.ts";
import { seededRandom } from "../../../support/virtual_time.ts";
import { cutOff } from "../../support/ha_cases.ts";
import { HaLab } from "../../support/ha_lab.ts";
import { walkLength } from "../../../support/walk_length.ts";

const ROUNDS = walkLength("VIRTX_TEST_ROUNDS", 20);
const SEED = Number(Deno.env.get("VIRTX_TEST_SEED") ?? 1);
const HOSTS = [1, 2, 3];

/** Begins a fault on a host. What it returns ends the fault; the others last until the lab is repaired. */
type Fault = (ha: HaLab, n: number) => Promise<Disposable | AsyncDisposable | void> | Disposable;

const FAULTS: Readonly<Record<string, Fault>> = {
  "power cut": (ha, n) => ha.host(n).crash(),
  "storage hangs": (ha, n) => ha.hang(n),
  "network cut": cutOff,
  "network cut one way": (ha, n) =>
    losePackets({ from: [ha.host(n)], to: HOSTS.filter((each) => each !== n).map((each) => ha.host(each)) }),
  "virtxd killed": (ha, n) => ha.cluster.killDaemon(n),
  "virtxd hangs": (ha, n) => ha.cluster.freezeDaemon(n),
  "sanlock killed": (ha, n) => kill(ha.host(n), "sanlock"),
  "sanlock hangs": (ha, n) => freeze(ha.host(n), "sanlock"),
  "libvirtd killed": (ha, n) => kill(ha.host(n), "libvirtd"),
  "Serf killed": (ha, n) => kill(ha.host(n), "serf"),
  async "QEMU killed"(ha, n) {
    for (const { uuid } of ha.writers) {
      if ((await ha.runsOn(uuid)).includes(n)) await kill(ha.host(n), { guest: uuid });
    }
  },
};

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
  for (let round = 1; round <= ROUNDS; round++) {
    // Faults end before, around and after the time at which others take over.
    const schedule = Array.from({ length: 2 + Math.floor(random() * 3) }, () => ({
      fault: pick(Object.keys(FAULTS)),
      host: pick(HOSTS),
      afterMs: Math.round(random() * deadMs / 2),
      forMs: Math.round((0.2 + 1.3 * random()) * deadMs),
    }));
    const before = await starts();
    print(`Seed ${SEED}, round ${round}: ${JSON.stringify(schedule)}\n`);
    await Promise.all(schedule.map(async ({ fault, host, afterMs, forMs }) => {
      await delay(afterMs);
      // An earlier fault may have taken the victim away.
      const begun = await Promise.try(() => FAULTS[fault]?.(ha, host)).catch(() => undefined);
      await using _fault = begun ?? undefined;
      await delay(forMs);
    }));
    await ha.heal();
    print(`Round ${round} has passed, with ${await starts() - before} restarts\n`);
    await ha.forgetTroubles();
  }
});
