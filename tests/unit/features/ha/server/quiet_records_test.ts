// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { QuietRecords } from "../../../../../lib/features/ha/server/observe/quiet_records.ts";
import { HostState, Runstate } from "../../../../../lib/model/enums.ts";

Deno.test("a sweep reads 20 quiet records in turn, and all that gossip casts doubt on", () => {
  const running = { host: "other", ts: 1, cstate: HostState.active, lastrunstate: Runstate.running };
  const uuids = Array.from({ length: 1_000 }, (_, n) => String(n));
  const gossip = new Map<string, object>(uuids.map((uuid) => [uuid, running]));
  const known = new Map(uuids.map((uuid) => [uuid, { value: { host: "other", desired: "running" } }]));
  const quiet = new QuietRecords(
    {
      self: "self",
      records: { known },
      inventory: { vm: (uuid: string) => gossip.get(uuid), host: () => undefined },
      monitor: { domain: () => undefined },
    } as unknown as ConstructorParameters<typeof QuietRecords>[0],
  );
  const sweep = () => [...new Set(uuids).difference(quiet.pick())];
  assert.deepEqual(sweep(), uuids);
  assert.deepEqual(Array.from({ length: 50 }, sweep).flat().sort(), uuids.toSorted());

  const doubts = [
    { host: "third" },
    { cstate: HostState.failed },
    { lastrunstate: Runstate.crashed },
    { ts: 2 },
  ];
  doubts.forEach((doubt, n) => gossip.set(`99${n + 1}`, { ...running, ...doubt }));
  gossip.delete("990");
  assert.deepEqual(sweep().slice(20), ["990", "991", "992", "993", "994"]);
  assert.deepEqual(sweep().slice(20), ["990", "991", "992", "993"]);
});
