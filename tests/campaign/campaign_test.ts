// SPDX-License-Identifier: GPL-2.0-or-later
import { print } from "../../scripts/progress.ts";
import { SEED } from "../support/drawn_seed.ts";
import { Campaign } from "./support/campaign.ts";

const MINUTES = Number(Deno.env.get("VIRTX_TEST_CAMPAIGN_MINUTES") ?? 10);
/** The path of the previous release's executable, which one of the hosts gets. */
const EARLIER = Deno.env.get("VIRTX_TEST_EARLIER");

Deno.test("whatever all hosts, other tools and failures do to the same VMs and disks, nothing is lost", async () => {
  if (EARLIER !== undefined) print(`  with ${EARLIER} on one host\n`);
  await using campaign = await Campaign.up({ seed: SEED, ms: MINUTES * 60_000, earlier: EARLIER });
  await campaign.run();
  print(JSON.stringify(campaign.tally, undefined, 2) + "\n");
});
