// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Replication } from "../../../../lib/features/replication/schema/objects.ts";
import type { Site } from "../../../../lib/features/replication/server/common/site.ts";
import { fromRemote } from "../../../../lib/features/replication/server/remotes/link.ts";
import { faultsOf, replicaStatus } from "../../../../lib/features/replication/server/status.ts";
import { Message, type MessageLike, msg, withFields } from "../../../../lib/model/message.ts";
import { remediesFor, suggestionsIn } from "../../../../lib/model/remedies/suggestions.ts";
import { numberedUuid } from "../../../support/vm_info.ts";

function actionsIn(message: MessageLike): readonly string[] {
  return remediesFor("admin", suggestionsIn(message)).map(({ action }) => action);
}

Deno.test("a remote's refusal offers only the commands that are meant for this cluster", () => {
  const sent = msg`it is full; run [virtx trash empty], or [virtx vm replicate --keep 0]`;
  const received = fromRemote(sent);
  assert.deepEqual(suggestionsIn(received).map(({ isRemote }) => isRemote), [true, false]);
  assert.deepEqual(actionsIn(received), ["vm replicate"]);
  assert.equal(received.complete, false);
  const commands = sent.commands.map((command) => ({ ...command, args: ["trash", "empty"] }));
  assert.deepEqual(actionsIn(fromRemote(new Message(sent.text, { ...sent, commands }))), []);
});

Deno.test("the problems of a replica keep the remedies of its failure and of its obstacle", () => {
  const record = { vm: numberedUuid(1), name: "web", role: "replica" } as Replication;
  const status = {
    ...replicaStatus(record, undefined, msg`a network is missing; see [virtx network list]`, 0),
    ...withFields("error", msg`its pool is full; see [virtx storage list]`),
    late: true,
  };
  const faults = faultsOf({ clock: () => 0 } as Site, [status], []);
  assert.deepEqual(Array.from(faults.values(), ({ code, reason }) => [code, ...actionsIn(reason)]), [
    ["replica_late", "storage list"],
    ["replica_unfit", "network list"],
  ]);
  const [, unfit] = faults.values();
  assert.deepEqual(suggestionsIn(unfit?.remedy ?? "").map(({ isRemote }) => isRemote), [true]);
});
