// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Contact } from "../../../../lib/features/replication/server/remotes/contact.ts";
import { msg } from "../../../../lib/model/message.ts";

Deno.test("a silent remote is a warning after two minutes, and critical once no reboot explains it", () => {
  let now = 0;
  const contact = new Contact(() => now);
  const minutes = (count: number, isHeard = false) => {
    for (let minute = 0; minute < count; minute++) {
      if (isHeard) contact.heard("b", ["first_switchover"]);
      contact.failed("b", msg`no answer`);
      now += 60_000;
    }
    return [...contact.faults([{ id: "b", name: "berlin" }]).values()].map(({ severity, subject }) =>
      `${severity} ${subject}`
    );
  };
  assert.deepEqual(minutes(30, true), [], "it calls here, although it cannot be called");
  assert.deepEqual(minutes(1), ["warning object:remotes/berlin"]);
  assert.deepEqual(minutes(12), ["warning object:remotes/berlin"]);
  assert.deepEqual(minutes(1), ["critical object:remotes/berlin"]);
  assert.equal(contact.faults([]).size, 0, "it was deleted");
});
