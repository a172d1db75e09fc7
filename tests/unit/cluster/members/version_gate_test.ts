// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Members } from "../../../../lib/cluster/members/members.ts";
import type { Member } from "../../../../lib/cluster/members/ports.ts";
import { type DaemonState, versionRefusal } from "../../../../lib/cluster/members/version_gate.ts";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { findOldHosts } from "../../../../lib/peers/old_hosts.ts";

function member(name: string, tags: Record<string, string>, status: Member["status"] = "alive"): Member {
  const all = new Map(Object.entries({ uuid: crypto.randomUUID(), ...tags }));
  return { name, address: "127.0.0.1", port: 7946, status, tags: all };
}

const OLD = { virtxd: "2", version: "0.6.0" };

Deno.test("only a live member whose old virtxd may run is in the way", () => {
  const cases: [Record<string, string>, Member["status"], DaemonState, string | undefined][] = [
    [OLD, "alive", "running", "0.6.0"],
    [OLD, "alive", "unknown", "0.6.0"],
    [OLD, "alive", "stopped", undefined],
    [OLD, "failed", "unknown", undefined],
    [OLD, "leaving", "unknown", undefined],
    [OLD, "left", "unknown", undefined],
    [{ virtxd: "2" }, "alive", "running", "before 0.7.0"],
    [{ virtxd: "1" }, "alive", "running", "before 0.7.0"],
    [{ virtxd: "1" }, "alive", "stopped", undefined],
    [{ virtxd: "1", version: "0.8.0" }, "alive", "running", "before 0.7.0"],
    [{ virtxd: "2", version: "0.7.0" }, "alive", "running", undefined],
    [{ virtxd: "2", version: "0.10.0" }, "alive", "running", undefined],
    [{}, "alive", "running", undefined], // openSUSE/virtx
  ];
  for (const [tags, status, state, version] of cases) {
    const members = new Members(silentLogger);
    members.replace([member("virt2", tags, status)]);
    const refusal = versionRefusal([...members.hosts()], new Map([["virt2", state]]));
    const label = JSON.stringify([tags, status, state]);
    assert.equal(refusal?.what, version && `virtxd is too old on virt2 (${version})`, label);
    if (refusal === undefined) continue;
    assert.match(refusal.todo, /^upgrade to 0\.7\.0 there first, or stop virtxd on all hosts/);
    assert.equal(refusal.todo.includes("restart Serf"), state === "unknown", label);
  }
});

Deno.test("findOldHosts tells stale tags from a daemon that runs, and ignores those of this host", async () => {
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const api = String(listener.addr.port);
  const own = member("virt1", { ...OLD, api });
  const old = member("virt2", { ...OLD, api });
  const agent = (...lists: Member[][]) => ({
    self: () => Promise.resolve(own),
    members: () => Promise.resolve([own, ...(lists.length > 1 ? lists.shift() : lists[0]) ?? []]),
  });
  try {
    assert.equal(await findOldHosts(agent([]), 0), undefined);
    assert.match((await findOldHosts(agent([old]), 0))?.what ?? "", /virt2 \(0\.6\.0\)/);
    const upgraded = member("virt2", { virtxd: "2", version: "0.8.0", api });
    assert.equal(await findOldHosts(agent([old], [upgraded])), undefined, "its new tags were on their way");
  } finally {
    listener.close();
  }
  assert.equal(await findOldHosts(agent([old]), 0), undefined);
  const withoutPort = member("virt2", { ...OLD, api: "0" });
  assert.match((await findOldHosts(agent([withoutPort]), 0))?.todo ?? "", /restart Serf/);
});
