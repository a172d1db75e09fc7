// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { isGated } from "../../../../lib/features/replication/model/version_gate.ts";
import { Remotes } from "../../../../lib/features/replication/server/remotes/remotes.ts";
import { ownCapabilities } from "../../../../lib/model/cluster/capabilities.ts";
import { isAway, VirtxError } from "../../../../lib/model/error.ts";

const CURRENT = [...ownCapabilities({ isSecured: true })];
const OLD = ["replication", "linked_servers", "vaults"];
const REMOTE = { id: "b", name: "berlin" };

/** A cluster whose remote greets with `other.capabilities`, or is silent without them. */
function siteWith(capabilities: readonly string[] | undefined, members: readonly string[][] = []) {
  const other = { capabilities, greetings: 0 };
  const remotes = new Remotes({
    remotes: { cached: new Map([["berlin", REMOTE]]), of: () => Promise.resolve(REMOTE) },
    inventory: { hosts: () => members.map((_, n) => ({ uuid: `${n}`, def: { name: `virt${n}` } })) },
    cluster: { member: (uuid: string) => ({ peer: { capabilities: new Set(members[Number(uuid)]) } }) },
    capabilities: new Set(CURRENT),
  } as never);
  const call = () => {
    other.greetings++;
    if (other.capabilities === undefined) throw new VirtxError("unreachable", "no answer");
    return Promise.resolve({ capabilities: other.capabilities });
  };
  remotes.link = () => Promise.resolve({ call } as never);
  const problems = () => [...remotes.contact.faults([REMOTE]).values()].map(({ reason }) => String(reason));
  return { remotes, other, problems };
}

Deno.test("an old remote is refused, but not taken for one that is down, until it is upgraded", async () => {
  const { remotes, other, problems } = siteWith(OLD);
  const refusal = await remotes.requireSupported("b").catch((error) => error);
  assert.match(
    refusal.message,
    /^remote "berlin" runs a virtxd older than 0\.7\.0; upgrade .* 0\.7\.0 first/,
  );
  assert.ok(!isAway(refusal));
  assert.deepEqual(problems(), [refusal.message]);
  await assert.rejects(remotes.requireSupportedCaller(REMOTE as never), /the calling cluster runs a virtxd/);

  other.capabilities = CURRENT;
  other.greetings = 0;
  await remotes.requireSupportedCaller(REMOTE as never);
  await remotes.requireSupported("b");
  assert.equal(other.greetings, 1);
  assert.deepEqual(problems(), []);
});

Deno.test("a remote that cannot be asked for its version waits for its own greeting", async () => {
  const { remotes } = siteWith(undefined);
  await assert.rejects(remotes.requireSupported("b"), { code: "unreachable" });
  await assert.rejects(remotes.requireSupportedCaller(REMOTE as never), { code: "unavailable" });
  remotes.contact.heard("b", undefined);
  await assert.rejects(remotes.requireSupportedCaller(REMOTE as never), { code: "conflict" });
  remotes.contact.heard("b", CURRENT);
  await remotes.requireSupportedCaller(REMOTE as never);
});

Deno.test("a host of openSUSE/virtx, or an old one that is gone, does not make this cluster look old", () => {
  assert.deepEqual(siteWith(CURRENT, [CURRENT, [], OLD]).remotes.greeting.capabilities, CURRENT);
});

Deno.test("what a start or a promotion asks is open to every version", () => {
  const open = ["/hello", "/states", "/vms/x/standing", "/vms/x/release", "/vms/x/last-cycle"];
  const gated = ["/contents", "/login", "/vms/x/begin", "/vms/{uuid}/check", "/vms/x/discard"];
  assert.deepEqual([...open, ...gated].filter(isGated), gated);
});
