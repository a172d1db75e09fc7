// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { withMark } from "../../../../lib/domain_xml/marks.ts";
import { carriedStart } from "../../../../lib/vm/guest/uptime.ts";

const marked = (text?: string) => withMark("<domain><name>web</name></domain>", "started", text);

Deno.test("a start time only counts if the guest has not inherited it from its definition", () => {
  assert.equal(carriedStart(marked("17"), marked()), 17);
  assert.equal(carriedStart(marked("17"), marked("5")), 17);
  for (const text of [undefined, "5", "soon", "-1", "9".repeat(30)]) {
    assert.equal(carriedStart(marked(text), marked("5")), undefined);
  }
});
