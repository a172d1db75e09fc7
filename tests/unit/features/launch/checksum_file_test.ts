// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { digestIn } from "../../../../lib/features/launch/model/checksum_file.ts";

Deno.test("a digest is found among any other lines, and only under the image's exact name", async () => {
  const digest = "ab".repeat(32);
  const files = { imageFile: "a.qcow2", checksumFile: "SUMS" };
  const entry = fc.constantFrom(`${digest}  a.qcow2`, `${digest} *a.qcow2`, `SHA256 (a.qcow2) = ${digest}`);
  await fc.assert(
    fc.property(fc.array(fc.string()), entry, fc.constantFrom("\n", "\r\n"), (noise, line, end) => {
      const text = [...noise, line, ...noise].join(end);
      assert.equal(digestIn(text, files), digest);
      assert.equal(digestIn(text.replace("a.qcow2", "a.qcow2.xz"), files), undefined);
    }),
    { seed: 1 },
  );
});
