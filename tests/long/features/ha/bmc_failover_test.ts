// SPDX-License-Identifier: GPL-2.0-or-later
/** Fencing by heartbeats, with sanlock's default timeouts and guests that notice a second writer. */
import assert from "node:assert/strict";
import { failingAfterS } from "../../../../lib/model/lease.ts";
import { delay } from "../../../../lib/std/delay.ts";
import { print } from "../../../../scripts/progress.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { IS_LONG } from "../../../support/walk_length.ts";
import { DEFAULT_TIMING, untilWatching, worstFailover } from "../../support/bmc_failover.ts";
import { cutOff, restarts, runsOn } from "../../support/ha_cases.ts";
import { HaLab } from "../../support/ha_lab.ts";
import { fenceAll } from "../../support/lab_bmc.ts";

/** The shortest time from a fault until the lease fails. */
const TOLERATED_S = failingAfterS(DEFAULT_TIMING) - 2 * DEFAULT_TIMING.ioTimeoutS;

Deno.test("a BMC fences a silent host long before its lease fails, and never a healthy one", async (t) => {
  const step = dependentSteps(t);
  await using ha = await HaLab.up({ hosts: 2, writers: [1, 2], timing: DEFAULT_TIMING });
  await using held = new AsyncDisposableStack();
  const cli = await CliHost.set(ha.cluster);
  await cli.shows("virtx ha status", /Failover:? +about 164 s: no fence device/);
  const bmcs = await fenceAll(held, ha);
  /** Runs a fault, and checks which hosts lost their power and that no disk had two writers. */
  const round = (name: string, cuts: 0 | 1, fault: (n: number) => Promise<void>): Promise<unknown> =>
    step(name, () =>
      ha.explained(async () => {
        await untilWatching();
        const n = await ha.hostOf();
        const expected = bmcs.map(({ resets }, at) => resets.length + (at === n - 1 ? cuts : 0));
        await fault(n);
        await ha.heal();
        assert.deepEqual(bmcs.map(({ resets }) => resets.length), expected);
      }));
  const requireEarly = (seconds: number): void => {
    print(`back after ${seconds.toFixed(1)} s\n`);
    assert.ok(seconds < TOLERATED_S, "it has waited for sanlock");
  };

  await round(
    "a partition, and then a storage outage that ends later for one host",
    0,
    (n) =>
      runsOn(ha, async () => {
        await cli.shows("virtx ha status", /Failover:? +about 30 s: fenced after 23 s/);
        assert.match((await cli.sh("virtxd doctor")).stdout, /^Failover takes about 30 s: /m);
        await using _cut = await cutOff(ha, n);
        await delay(35_000);
        using _late = ha.hang(n);
        {
          using _early = ha.hang(3 - n);
          await delay(8_000);
        }
        await delay(30_000);
      }),
  );

  await round("a host whose guests write on without the network and /vms", 1, async (n) => {
    await ha.forgetTroubles();
    await using _cut = await cutOff(ha, n);
    requireEarly(await restarts(ha, () => void ha.hang(n)));
  });

  // These only add the time limit to what ha_fencing_test.ts checks.
  if (IS_LONG) {
    await round("a hung host", 1, async () => requireEarly(await worstFailover(ha, "hung")));
    await round("a dead host", 0, async () => requireEarly(await worstFailover(ha, "dead")));
  }
});
