// SPDX-License-Identifier: GPL-2.0-or-later
/** 1,000 VMs on 10 hosts, on a virtual clock. VIRTX_TEST_SEED chooses another year. */
import assert from "node:assert/strict";
import { simulate } from "../../support/simulation/year.ts";

const SEED = Number(Deno.env.get("VIRTX_TEST_SEED") ?? 1);
const EXPECTED = {
  backup: 60_000,
  cycle: 20_000,
  upload: 7_000,
  snapshot: 3_500,
  fold: 4_000,
  verification: 1_000,
  drill: 150,
  migration: 600,
  "restart of a daemon": 80,
  "rebalancing during a copy": 10,
  "reported failure": 1_000,
  late: 1_000,
};

Deno.test("the schedulers starve no work in a simulated year, and report all that is late", async () => {
  const { violations, counts } = await simulate(365, SEED);
  assert.deepEqual(Object.fromEntries(violations), {}, `seed ${SEED}`);
  // The year has to be a busy one, or it would prove nothing.
  for (const [what, least] of Object.entries(EXPECTED)) {
    assert.ok((counts[what] ?? 0) >= least, `${what}: ${JSON.stringify(counts)}`);
  }
});
