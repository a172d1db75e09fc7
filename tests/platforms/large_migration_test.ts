// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { CliHost } from "../lab/support/cli_host.ts";
import { MigrationCluster } from "../lab/support/migration_cluster.ts";
import { Scribbler } from "../long/support/scribbler.ts";

/** More than any connection carries before GnuTLS renews its keys: 2^24 records of a page each. */
const SENT_MIB = 72 * 1_024;

Deno.test("a guest survives a migration by TLS that sends more than 70 GiB", async () => {
  await using up = await MigrationCluster.up(2);
  const cli = await CliHost.set(up.cluster);
  // At this bandwidth, a pass over its memory takes several of its sweeps, so it never converges.
  const guest = await Scribbler.define(cli, "busy", { memoryMiB: 1_024, restTicks: 10 });
  await guest.start();
  await guest.worksOn(1);
  await guest.begin(2, { bandwidth: 700, convergence: [] });
  for (let sentMiB = 0; sentMiB < SENT_MIB;) {
    await delay(5_000);
    const info = await guest.info();
    assert.equal(info.te, 0, `it has ended too early: ${JSON.stringify(info)}`);
    sentMiB = info.progress.transferred;
  }
  await guest.letGo(1);
  await guest.arrivesOn(2);
});
