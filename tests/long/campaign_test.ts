// SPDX-License-Identifier: GPL-2.0-or-later
import { Campaign } from "../campaign/support/campaign.ts";
import { IS_LONG } from "../support/walk_length.ts";

/** One of the campaigns of tests/campaign, and shorter. */
const MS = IS_LONG ? 120_000 : 60_000;
const SEED = Number(Deno.env.get("VIRTX_TEST_SEED") ?? 1);

Deno.test("whatever all hosts, other tools and failures do, nothing is lost", async () => {
  await using campaign = await Campaign.up({ seed: SEED, ms: MS });
  await campaign.run();
});
