// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { kindsOf } from "../../../../lib/cli/apply/kinds.ts";
import { KIND_SCHEMAS } from "../../../../lib/cli/apply/schema.gen.ts";
import { definitionTree } from "../../../../lib/cli/definition/print.ts";
import { readDefinition } from "../../../../lib/cli/definition/read.ts";
import { CLI_FEATURES } from "../../../../lib/features/cli.ts";
import { dataSourcesFor } from "../../../../lib/features/opentofu/cli/data_sources.ts";
import {
  DynamicValue,
  UNKNOWN,
  ValueCodec,
  type Values,
} from "../../../../lib/features/opentofu/cli/protocol/values.ts";
import { ResourceType } from "../../../../lib/features/opentofu/cli/resources/resource_type.ts";
import { type Block, pathOfField } from "../../../../lib/features/opentofu/cli/schema/block.ts";
import {
  fromFields,
  fromStoredState,
  toFields,
} from "../../../../lib/features/opentofu/cli/schema/fields.ts";
import { mistakesIn } from "../../../../lib/features/opentofu/cli/schema/inspect.ts";

const TYPES = (await kindsOf(CLI_FEATURES)).map((kind) => new ResourceType(kind));
const typeNamed = (name: string) => TYPES.find((type) => type.name === name) ?? assert.fail(name);
const VM = typeNamed("virtx_vm");
/** The language's own arguments of a resource. */
const RESERVED = ["connection", "count", "depends_on", "for_each", "lifecycle", "provider", "provisioner"];

Deno.test("every field of every kind is an attribute or a block, with a name that the language allows", () => {
  const check = ({ attributes, blocks }: Block, where: string) => {
    const names = [...attributes, ...blocks].map(({ name }) => name);
    assert.deepEqual(names, [...new Set(names)], where);
    for (const name of names) {
      assert.ok(/^[a-z][a-z0-9_]*$/.test(name) && !RESERVED.includes(name), `${where}.${name}`);
    }
    for (const block of blocks) check(block, `${where}.${block.name}`);
  };
  const sources = dataSourcesFor(TYPES);
  assert.equal(new Set(sources.map(({ name }) => name)).size, sources.length);
  for (const { name, block } of [...TYPES, ...sources]) check(block, name);
  for (const { kind, fieldsBlock: { attributes, blocks } } of TYPES) {
    const fields = [...attributes.map(({ name }) => name), ...blocks.map(({ field }) => field)];
    assert.deepEqual(fields.sort(), Object.keys(KIND_SCHEMAS[kind.name]?.properties ?? {}).sort());
  }
});

Deno.test("an imported VM reads back as the same definition", () => {
  const def = readDefinition({
    name: "web",
    cpus: { model: "maximum", cores: 2 },
    memory: "2GiB",
    firmware: "uefi",
    tpm: true,
    disks: [{ name: "root", size: "10GiB", iops: 500 }, "/vms/ds/install.iso"],
    nets: [{ managed: "lan", firewall: ["web"], link: "down" }, { bridge: "br0", vlan: 7 }],
    cloud_init: { user: "admin", packages: ["git"] },
    cpu_pin: "2-3",
    custom: { team: "blue" },
  }, "a file");
  const values = fromFields(VM.block, { ...definitionTree(def), ha: false });
  assert.deepEqual(mistakesIn(VM.block, values), []);
  assert.deepEqual(readDefinition(VM.fieldsOf(values, null), "the state"), def);
});

Deno.test("host only counts when it is new, and a removed ha block disables HA", () => {
  const values = (fields: object) => fromFields(VM.block, { name: "web", ...fields });
  const prior = values({ host: "virt1", ha: true });
  assert.deepEqual(VM.fieldsOf(prior, null), { name: "web", host: "virt1", ha: {} });
  assert.deepEqual(VM.fieldsOf(values({ host: "virt1" }), prior), { name: "web", ha: false });
  assert.deepEqual(VM.fieldsOf(values({}), values({})), { name: "web" });
});

Deno.test("a file's field leads to its attribute, or to the closest block", () => {
  assert.deepEqual(pathOfField(VM.block, "disks[1].size"), ["disk", 1, "size"]);
  assert.deepEqual(pathOfField(VM.block, "nets[0].nettype"), ["net", 0]);
  assert.deepEqual(pathOfField(VM.block, "custom[2].name"), ["custom"]);
  assert.deepEqual(pathOfField(VM.block, ""), []);
});

Deno.test("a state of another release gains and loses attributes, and keeps its dynamic values", () => {
  const { block, fieldsBlock } = typeNamed("virtx_preset");
  const flags = { type: ["object", { cpus: "number" }], value: { cpus: 2 } };
  const state = fromStoredState(block, { name: "small", flags, future: true });
  assert.deepEqual(Object.keys(state), block.attributes.map(({ name }) => name));
  assert.deepEqual(toFields(fieldsBlock, state), { flags: { cpus: 2 } });
  assert.deepEqual(fromStoredState(VM.block, {}).disk, []);
});

Deno.test("values survive their encoding, unknown and dynamic ones too", async () => {
  const codec = new ValueCodec();
  const { object } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      fc.constantFrom(null, true, UNKNOWN),
      fc.string({ unit: "grapheme" }),
      fc.integer(),
      fc.string().map((text) => new DynamicValue("string", text)),
      fc.array(tie("value"), { maxLength: 3 }),
      tie("object"),
    ),
    object: fc.dictionary(fc.oneof(fc.string(), fc.constant("__proto__")), tie("value"), {
      maxKeys: 3,
      noNullPrototype: true,
    }),
  }));
  await fc.assert(
    fc.property(object, (values) => assert.deepEqual(codec.decode(codec.encode(values as Values)), values)),
    { seed: 1, numRuns: 200 },
  );
  // {"a": an unknown value that is not null}
  const refined = Uint8Array.of(0x81, 0xa1, 0x61, 0xc7, 3, 12, 0x81, 1, 0xc2);
  assert.deepEqual(codec.decode({ msgpack: refined }), { a: UNKNOWN });
});
