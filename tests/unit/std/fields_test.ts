// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Fields, looseFields } from "../../../lib/std/fields.ts";

function strict(value: unknown): Fields {
  return new Fields(value, "the answer", (what, field = "-", expected) => {
    throw new Error(`${what}: ${field}: ${expected}`);
  });
}

Deno.test("fields are read with their types, and unknown fields are ignored", () => {
  const fields = strict({ a: "x", b: 0, c: false, d: ["y"], e: [{ a: "z" }], f: null, later: {} });
  assert.deepEqual(
    [fields.text("a"), fields.number("b"), fields.flag("c"), fields.texts("d")],
    ["x", 0, false, ["y"]],
  );
  assert.deepEqual(fields.list("e").map((item) => item.text("a")), ["z"]);
  assert.deepEqual(fields.list("f"), [], "programs in Go send null for an empty list");
});

Deno.test("a missing field or a wrong type is refused, and the error names the field", () => {
  const wrong: [read: () => unknown, message: string][] = [
    [() => strict([]), "the answer: -: an object"],
    [() => strict(null), "the answer: -: an object"],
    [() => strict({ a: 1 }).text("a"), "the answer: a: text"],
    [() => strict({}).text("a"), "the answer: a: text"],
    [() => strict({ a: ["x", 1] }).texts("a"), "the answer: a: a list of texts"],
    [() => strict({}).list("a"), "the answer: a: a list"],
    [() => strict({ a: { b: "x" } }).object("a").flag("b"), "the answer, a: b: true or false"],
    [() => strict({ a: [{}, 1] }).list("a"), "the answer, a[1]: -: an object"],
  ];
  for (const [read, message] of wrong) assert.throws(read, { message });
});

Deno.test("in an object that may be anything, fields of the wrong type count as missing", () => {
  const fields = looseFields({ a: "x", b: "y", c: [{ a: "z" }, 7] });
  assert.deepEqual([fields.text("a"), fields.number("b"), fields.flag("none")], ["x", undefined, undefined]);
  assert.deepEqual(fields.list("c").map((item) => item.text("a")), ["z", undefined]);
  assert.deepEqual([fields.list("a"), fields.object("a").object("b").text("c")], [[], undefined]);
  for (const value of [undefined, null, "text", 7, []]) {
    assert.equal(looseFields(value).text("length"), undefined);
  }
});
