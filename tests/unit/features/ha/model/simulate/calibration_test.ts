// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { readScenario } from "../../../../../../lib/features/ha/cli/simulation/read_scenario.ts";
import { simulate } from "../../../../../../lib/features/ha/model/simulate/simulate.ts";

/** Seconds that `deno task bench sanlock.ts` has measured with sanlock 3.8.5 and 3.9.5, and their wdmd. */
const MEASURED = [
  { io: 2, fire: 60, join: [5], guestEnded: [14, 13.4], reset: [64, 72.2], leaseFree: [75, 79.2, 79.3] },
  {
    io: 10,
    fire: 60,
    join: [21],
    guestEnded: [71, 77.6],
    reset: [121, 130, 136],
    leaseFree: [140, 152, 160],
  },
  { io: 2, fire: 10, join: [5], guestEnded: [14], reset: [21], leaseFree: [27] },
];

for (const { io, fire, join, guestEnded, reset, leaseFree } of MEASURED) {
  /** The times from a fault to a line of the timeline, for each moment between two renewals. */
  const times = (fault: string, line: RegExp) =>
    ["a", "b", "c"].flatMap((host) =>
      Array.from({ length: 2 * io }, (_, offset) => {
        const atS = 100 + offset;
        const text = `{io_timeout: ${io}, watchdog_fire_timeout: ${fire}, hosts: [a, b, c], ` +
          `vms: [{name: vm, host: ${host}}], events: [{at: ${atS}, host: ${host}, what: ${fault}}]}`;
        const { timeline } = simulate(readScenario(text, "the test"));
        // The hosts see a lease end at different times, and the first one is in the timeline.
        return (timeline.find(({ text }) => line.test(text))?.atS ?? NaN) - atS;
      })
    );
  const covers = (
    model: readonly number[],
    measured: readonly number[],
    earlierS: number,
    laterS: number,
  ) => {
    const [min, max] = [Math.min(...model), Math.max(...model)];
    for (const time of measured) {
      assert.ok(time >= min - earlierS && time <= max + laterS, `${time} s is far from ${min} to ${max} s`);
    }
  };

  Deno.test(`the model of sanlock has the measured times (io_timeout ${io} s, watchdog ${fire} s)`, () => {
    covers(times("storage-cut", /sanlock ends/), guestEnded, 0, 0);
    covers(times("storage-cut, for: 200", /^joins/).map((time) => time - 200), join, 0, 0);
    // wdmd looks every 10 s. The model takes the latest moment, which is the dangerous one.
    covers(times("sanlock-killed", /is reset/), reset, 10, 0.5);
    // A measuring host can be the last one that sees it, a renewal after the first one.
    covers(times("power-cut", /^is dead/), leaseFree, 0, 2 * io);
  });
}
