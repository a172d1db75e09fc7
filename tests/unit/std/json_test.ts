// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import * as fc from "fast-check";
import { isSameData } from "../../../lib/std/json.ts";

Deno.test("plain data is compared as Node does it", async () => {
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      fc.constantFrom(0, 1, "", null, undefined),
      fc.array(tie("value"), { maxLength: 2 }),
      fc.dictionary(fc.constantFrom("0", "a"), tie("value"), { noNullPrototype: true }),
    ),
  }));
  await fc.assert(
    fc.property(value, value, (one, other) => {
      assert.equal(isSameData(one, other), isDeepStrictEqual(one, other));
      assert.ok(isSameData(one, structuredClone(one)));
    }),
    { numRuns: 2_000 },
  );
});
