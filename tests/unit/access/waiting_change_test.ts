// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { withRightCheck } from "../../../lib/access/waiting_change.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { AccessHosts } from "./support/access_hosts.ts";
import { VmQueue } from "../../../lib/vm/queue/queue.ts";
import { systemTimers } from "../../../lib/std/timers.ts";
import { VmBusy } from "../../../lib/vm/queue/errors.ts";
import { withConfirmedRight } from "../../../lib/vm/queue/waiting.ts";

function scene() {
  const queue = new VmQueue({ timers: systemTimers });
  const state = { hasRight: true, steps: [] as string[] };
  return {
    state,
    check() {
      if (!state.hasRight) throw new VirtxError("denied", "your login has ended");
    },
    locked: (task: () => unknown, isDryRun = false) =>
      queue.run(
        "vm",
        { kind: "change", origin: "user" },
        () => withConfirmedRight(async () => await task(), isDryRun),
      ),
  };
}

Deno.test("a change that waits for its VM's lock is refused if its right ends meanwhile", async () => {
  const { state, check, locked } = scene();
  const { promise: released, resolve: release } = Promise.withResolvers<void>();
  const ahead = locked(() => released);
  const waiting = withRightCheck(check, () => locked(() => state.steps.push("changed")));
  state.hasRight = false;
  release();
  await assert.rejects(waiting, { kind: "denied" });
  await ahead;
  assert.deepEqual(state.steps, []);
});

Deno.test("a change is checked after a dry run and after a backup has blocked it, but not once it has acted", async () => {
  const { state, check, locked } = scene();
  const busy = new VmBusy("vm_busy", "it is being backed up", { blocker: {} as never, reason: "copy" });
  await withRightCheck(check, async () => {
    await locked(() => {}, true);
    await assert.rejects(locked(() => Promise.reject(busy)), VmBusy);
    state.hasRight = false;
    await assert.rejects(locked(() => state.steps.push("too late")), { kind: "denied" });
    state.hasRight = true;
    await locked(() => state.steps.push("stop"));
    state.hasRight = false;
    await locked(() => state.steps.push("start again"));
  });
  assert.deepEqual(state.steps, ["stop", "start again"]);
});

Deno.test("a change of the access list is judged by the list that it would replace", async () => {
  await using hosts = await AccessHosts.create();
  await using slow = await hosts.open({ isSigner: true, readMs: 3_600_000 });
  await using other = await hosts.open({ isSigner: true, name: "virt2" });
  const grant = { role: "admin", expires: Date.now() + 60_000, by: "local" } as const;
  const { text } = await slow.access.createToken({ ...grant, name: "gone" });
  await other.access.revokeToken("gone");
  const check = () => {
    if (!slow.access.userOf(text)) throw new VirtxError("denied", "your login has ended");
  };
  check();
  await assert.rejects(withRightCheck(check, () => slow.access.createToken({ ...grant, name: "new" })), {
    kind: "denied",
  });
  assert.deepEqual(slow.access.tokens, []);
});

Deno.test("a host takes a later signed list from another host, and no earlier or altered one", async () => {
  await using hosts = await AccessHosts.create();
  await using signer = await hosts.open({ isSigner: true });
  const { text } = await signer.access.createToken({
    name: "gone",
    role: "admin",
    expires: 2e12,
    by: "local",
  });
  const earlier = signer.access.list.signedText ?? "";
  await using slow = await hosts.open({ name: "virt2", readMs: 3_600_000 });
  await slow.access.refresh();
  await signer.access.revokeToken("gone");
  const later = signer.access.list.signedText ?? "";
  await slow.access.list.offer(later.replace("revoked", "Revoked"));
  assert.ok(slow.access.userOf(text));
  await slow.access.list.offer(later);
  await slow.access.list.offer(earlier);
  assert.equal(slow.access.userOf(text), undefined);
});
