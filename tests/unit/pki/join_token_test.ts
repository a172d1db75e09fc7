// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { formatJoinToken, parseJoinToken } from "../../../lib/pki/join_token.ts";

const part = fc.uint8Array({ minLength: 16, maxLength: 16 });

Deno.test("a join token is read as it was written, whatever is around it", async () => {
  await fc.assert(fc.property(part, part, (secret, fingerprint) => {
    const token = formatJoinToken({ secret, fingerprint });
    assert.match(token, /^vxj_[0-9a-z]{50}$/);
    assert.deepEqual(parseJoinToken(` ${token}\n`), { secret, fingerprint });
  }));
});

Deno.test("errors say what is wrong with a join token", () => {
  const token = formatJoinToken({ secret: new Uint8Array(16), fingerprint: new Uint8Array(16).fill(7) });
  const refusals: readonly (readonly [string, RegExp])[] = [
    [token.slice(0, 40), /cut off: it has 40 characters instead of 54/],
    [`${token}0`, /too long: it has 55/],
    [token.toUpperCase().replace("VXJ", "vxj"), /lower-case/],
    ["vxt_1_abc", /begins with vxj_/],
    ["", /begins with vxj_/],
    [`vxj_${"z".repeat(50)}`, /mistyped/],
  ];
  for (const [text, message] of refusals) {
    assert.throws(() => parseJoinToken(text), { code: "invalid", message }, text);
  }
});
