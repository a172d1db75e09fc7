// SPDX-License-Identifier: GPL-2.0-or-later
import { KIND_SCHEMAS } from "../apply/schema.gen.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";

/** `schema`. Draft 7 is what editors support. */
export async function run({ printer }: Context): Promise<ExitCode> {
  const object = {
    type: "object",
    anyOf: [{ required: ["name"] }, { minProperties: 1, propertyNames: { pattern: "^x-" } }],
    properties: { kind: { enum: Object.keys(KIND_SCHEMAS), default: "vm" }, name: { type: "string" } },
    allOf: Object.entries(KIND_SCHEMAS).map(([kind, schema]) => ({
      if: { properties: { kind: { const: kind } }, required: kind === "vm" ? [] : ["kind"] },
      then: {
        ...schema,
        properties: { $schema: {}, kind: {}, name: {}, ...schema.properties },
        patternProperties: { "^x-": {} },
      },
    })),
  };
  const one = { $ref: "#/definitions/object" };
  const schema = {
    $schema: "http://json-schema.org/draft-07/schema#",
    title: "A file for virtx apply",
    if: { type: "array" },
    then: { items: one },
    else: one,
    definitions: { object },
  };
  await printer.one(
    { name: () => "apply", record: (all) => all },
    schema,
    () => `${JSON.stringify(schema, null, 2)}\n`,
  );
  return ExitCode.ok;
}
