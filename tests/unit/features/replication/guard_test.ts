// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Site } from "../../../../lib/features/replication/server/common/site.ts";
import { Remotes } from "../../../../lib/features/replication/server/remotes/remotes.ts";
import { requireRightToStart } from "../../../../lib/features/replication/server/source/guard.ts";
import { VirtxError } from "../../../../lib/model/error.ts";

const HUNG = new VirtxError("storage_unavailable", "/vms does not answer");

/** Starts a VM whose remote was confirmed to be down, while no record can be written. */
async function startWith(call: () => Promise<unknown>, role = "source"): Promise<void> {
  const remote = { id: "1", name: "munich", downUntil: 2 };
  const record = { vm: "web1", remote: remote.id, role, generation: 1, isArmed: true };
  const change = () => Promise.reject(HUNG);
  const site = {
    clock: () => 1,
    remotes: { cached: new Map([[remote.name, remote]]), change },
    replications: { find: () => Promise.resolve({ spec: record }), change },
  } as unknown as Site;
  using remotes = Object.assign(new Remotes(site), {
    withId: () => Promise.resolve(remote),
    link: () => Promise.resolve({ call }),
  });
  await requireRightToStart(site, remotes, record.vm, "Cannot start web1");
}

Deno.test("confirm-down lets a VM start while its remote is silent", async () => {
  await assert.doesNotReject(startWith(() => Promise.reject(new VirtxError("unreachable", "no route"))));
});

Deno.test("a remote that answers is not taken for down because its answer cannot be stored", async () => {
  for (const [role, generation] of [["promoting", 1], ["source", 2]]) {
    const answer = () => Promise.resolve({ role, generation, hasVm: true, isRunning: true });
    await assert.rejects(startWith(answer), { code: "storage_unavailable" });
  }
});

Deno.test("a start right after a promotion is refused for good, and one during it for now", async () => {
  const answering = (role: string, generation: number) => () => Promise.resolve({ role, generation });
  const silent = () => Promise.reject(new VirtxError("unreachable", "no route"));
  await assert.rejects(startWith(answering("source", 2), "yielded"), { code: "vm_on_other_host" });
  for (const call of [answering("promoting", 1), answering("replica", 1), silent]) {
    await assert.rejects(startWith(call, "yielded"), { code: "unavailable" });
  }
});

Deno.test("a released VM is superseded as soon as the remote says so, unlike one that was switched over", async () => {
  for (const [point, role] of [[undefined, "superseded"], ["last", "yielded"]]) {
    let record = { vm: "web1", role: "yielded", generation: 1, promise: { id: "1", point } };
    const change = (_vm: string, edit: <T>(now: T) => T) => Promise.resolve(record = edit(record));
    const site = { remotes: { cached: new Map() }, replications: { change }, log: { warn() {} } };
    using remotes = new Remotes(site as never);
    await remotes.recordAnswer(record as never, {
      role: "source",
      generation: 2,
      hasVm: true,
      isRunning: false,
    });
    assert.equal(record.role, role);
  }
});
