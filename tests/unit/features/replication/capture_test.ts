// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Site } from "../../../../lib/features/replication/server/common/site.ts";
import { capture } from "../../../../lib/features/replication/server/source/capture.ts";
import { sourceDisks } from "../../../../lib/features/replication/server/source/disks.ts";
import { run } from "../../../support/run.ts";
import { stoppedSite } from "../backups/server/stopped_site.ts";

Deno.test("replication gives a stopped VM's file with internal snapshots no bitmap, and finds a revert", async () => {
  await using stopped = await stoppedSite();
  const { vm, file, host } = stopped;
  const parts = await host.vms.backupService.parts();
  const site = { ...parts, hooks: {}, replications: { of: () => undefined } } as unknown as Site;
  const request = { vm, disks: await sourceDisks(site, vm), partial: [], isScheduled: false };
  let replica: { bases: Record<string, string>; knownStamp: string | undefined } = {
    bases: {},
    knownStamp: undefined,
  };
  /** What a cycle sends, and how many bitmaps it leaves. */
  const cycle = async () => {
    await using held = new AsyncDisposableStack();
    const control = { held, signal: new AbortController().signal, beforeComparison() {} };
    const { changes: [disk], bases, instant } = await capture(site, { ...request, ...replica, ...control });
    replica = { bases, knownStamp: instant?.stamp };
    return [disk ? disk.pieces ? "changes" : "comparison" : "nothing", ...await stopped.bitmapCounts()];
  };
  assert.deepEqual(await cycle(), ["comparison", 1]);
  // As a file has it that came from another disk.
  await run("qemu-img", "bitmap", "--add", file, `virtxd-replica-${crypto.randomUUID()}`);
  await run("qemu-img", "snapshot", "-c", "clean", file);
  await stopped.fill(1, 0, 512);
  assert.deepEqual(await cycle(), ["changes", 2]);
  assert.deepEqual(await cycle(), ["nothing", 0]);
  await run("qemu-img", "snapshot", "-a", "clean", file);
  assert.deepEqual(await cycle(), ["comparison", 0]);
  assert.deepEqual(await cycle(), ["nothing", 0]);
  await run("qemu-img", "snapshot", "-d", "clean", file);
  assert.deepEqual(await cycle(), ["comparison", 1]);
});
