// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { capacity, deviceKind, identifier, lunNumbers } from "../../../lib/iscsi/scsi.ts";

const NAA_6 = "600a098038303053453f463045727a4f", NAA_3 = "3000000100000001", EUI = "0025385b71b07e2f";

/** A page 0x83. @param designators the byte with association and type, and the value, both in hex */
function page(...designators: readonly (readonly [kind: string, value: string])[]): Uint8Array {
  const hex = (count: number, digits: number) => count.toString(16).padStart(digits, "0");
  const body = designators.map(([kind, value]) => `01${kind}00${hex(value.length / 2, 2)}${value}`).join("");
  return Uint8Array.fromHex(`0083${hex(body.length / 2, 4)}${body}`);
}

Deno.test("a LUN has the designator that Linux prefers, and never that of its port", () => {
  assert.equal(identifier(page(["03", NAA_3], ["02", EUI], ["03", NAA_6])), `naa.${NAA_6}`);
  assert.equal(identifier(page(["03", NAA_3], ["02", EUI])), `eui.${EUI}`);
  assert.equal(identifier(page(["13", NAA_6], ["23", NAA_6], ["03", NAA_3])), `naa.${NAA_3}`);
  assert.equal(identifier(page(["01", "4945542020202020"])), "");
  assert.equal(identifier(page(["03", NAA_6]).subarray(0, 20)), "");
});

Deno.test("sizes and numbers that no disk has are refused", () => {
  const size = (last: string, block: string) => capacity(Uint8Array.fromHex(last + block));
  assert.equal(size("00000000000007ff", "00001000"), 8 << 20);
  assert.equal(size("00000000000007ff", "00000000"), undefined);
  assert.equal(size("ffffffffffffffff", "00000200"), undefined);
  const luns = "ffffffff00000000" + "0002000000000000" + "0001000100000000" + "4100000000000000";
  assert.deepEqual(lunNumbers(Uint8Array.fromHex(luns)), [2, 0x4100]);
  assert.deepEqual([0, 5, 0x20, 0x7f].map((first) => deviceKind(Uint8Array.of(first))), [
    "disk",
    "other",
    "none",
    "none",
  ]);
});

Deno.test("no answer of a target makes the parsers throw", async () => {
  await fc.assert(fc.property(fc.uint8Array({ minLength: 32, maxLength: 300 }), (answer) => {
    answer[1] = 0x83;
    assert.match(identifier(answer), /^((naa|eui)\.[0-9a-f]{16,32})?$/);
    assert.ok(lunNumbers(answer).length < answer.length / 8);
    assert.ok((capacity(answer) ?? 1) > 0);
  }));
});
