// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { GroupReports } from "../../../lib/storage/drivers/lvm/group_reports.ts";
import type { GroupReport } from "../../../lib/storage/drivers/lvm/lvm.ts";

const REPORT: GroupReport = { bytes: 2, freeBytes: 1, volumes: [] };

Deno.test("callers share a report that is under way or recent, and no older one", async () => {
  let reads = 0;
  const reports = new GroupReports(() => Promise.resolve({ ...REPORT, bytes: ++reads }));
  const bytes = async (maxAgeMs: number) => (await reports.recent(maxAgeMs)).bytes;
  assert.deepEqual(await Promise.all([bytes(0), bytes(0)]), [1, 1]);
  assert.equal(await bytes(Infinity), 1);
  assert.equal(await bytes(0), 2);
});

Deno.test("a LUN that hangs holds up no prompt caller, and gets one command only", async () => {
  const read = Promise.withResolvers<GroupReport>();
  let reads = 0;
  const reports = new GroupReports(() => (reads++, read.promise), 5);
  for (let vm = 0; vm < 3; vm++) await assert.rejects(reports.prompt(0), { code: "storage_unavailable" });
  const patient = reports.recent(0);
  read.resolve(REPORT);
  assert.equal((await patient).bytes, 2);
  assert.equal((await reports.prompt(Infinity)).bytes, 2);
  assert.equal(reads, 1);
});
