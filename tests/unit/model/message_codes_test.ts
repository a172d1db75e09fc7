// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { errorDetail, VirtxError } from "../../../lib/model/error.ts";
import { joined, mention, messageAt, msg, safe, withFields } from "../../../lib/model/message.ts";
import { coded, hasCode, headingOf, withoutHeading } from "../../../lib/model/message_codes.ts";

Deno.test("a message's code survives any wording, embedding and the way through JSON", async () => {
  await fc.assert(
    fc.property(fc.string(), (words) => {
      const error = VirtxError.wrap(new VirtxError("refused", coded("migration_given_up", words)), "No");
      const sent = JSON.stringify(withFields("reason", safe(joined(["a", errorDetail(error)], "; "))));
      assert.ok(hasCode(messageAt(JSON.parse(sent), "reason"), "migration_given_up"));
    }),
    { seed: 1, numRuns: 100 },
  );
});

Deno.test("a flag is a code if the template suggests it, and not if a name repeats it", () => {
  assert.deepEqual(msg`it stays (--shutdown); see [virtx vm migrate --copy-disks]`.codes, [
    "--shutdown",
    "--copy-disks",
  ]);
  assert.ok(!hasCode(msg`VM "${"a --force b"}" is off`, "--force"));
  assert.ok(!hasCode(msg`use --force-eject`, "--force"));
});

Deno.test("hasCode takes no code from the words of a text", () => {
  assert.ok(!hasCode('Cannot migrate VM "a": given up: too fast', "migration_given_up"));
  assert.ok(!hasCode("it may not be shut down (--shutdown)", "--shutdown"));
});

Deno.test("a heading ends at the template's colon, whatever a name contains", () => {
  const cannot = msg`Cannot start VM "${mention.vm("a: b")}"`;
  const message = messageAt(withFields("detail", msg`${cannot}: it is locked: wait`), "detail");
  assert.equal(headingOf(message), 'Cannot start VM "a: b"');
  assert.equal(withoutHeading(message).text, "it is locked: wait");
  assert.equal(headingOf(msg`it is locked: wait`), "");
});
