// SPDX-License-Identifier: GPL-2.0-or-later
import { type OpenApiDocument, referenceTo, resolved, type Schema } from "../../lib/api/docs/openapi.ts";
import { hyphenated } from "../../lib/model/words.ts";
import { code, page, table } from "./markdown.ts";

/** API fields that definition files spell differently. */
export const FILE_KEYS: Readonly<Record<string, string>> = {
  cpudef: "cpus",
  vlanid: "vlan",
  total: "size",
  hp: "hugepages",
  man: "management",
  prov: "provisioning",
  nettype: "type",
};

/** Shorthands and defaults of files, which the API's schema does not describe. */
const NOTES: Readonly<Record<string, string>> = {
  cpus: "`cpus: 4` is short for one socket with four cores. The default is one vCPU.",
  memory: "`memory: 2GiB` is short for `memory: {size: 2GiB}`.",
  disks: "A disk with a `size` is created and managed by virtxd; give it a `path`, a `pool` (the pool's " +
    "path) or neither. A disk without a size must exist, and can be written as just its path. " +
    "An `.iso` is a CD-ROM. Without `osdisk`, the first disk that is not a CD-ROM is the OS disk. " +
    "Files write `label` as `name`; see [Names and IDs](../vms/create.md#names-and-ids).",
  nets: "`managed: lan`, `bridge: br0` or `network: default` is short for `name` and `type`. Beside one of " +
    "them, `name` is the NIC's `label`. The default model is virtio.",
  custom: "Custom fields can also be one table: `custom: {team: web}`.",
};

const EXAMPLE = `name: web1
cpus: 2
memory: 4GiB
firmware: uefi
disks:
  - size: 20GiB
    discard: true
  - /vms/ds/install.iso
nets:
  - bridge: br0
    vlan: 10
custom:
  team: web`;

const KEPT = /\.? An update without this field keeps it/;

export function vmDefinitionPage(api: OpenApiDocument): string {
  const resolve = (schema: Schema): Schema => resolved(api, schema);
  const sections = (title: string, { properties = {} }: Schema): readonly string[] => {
    const fields = Object.entries(properties).map(([field, reference]) => {
      const schema = resolve(reference);
      return { field, key: FILE_KEYS[field] ?? field, schema, item: resolve(schema.items ?? schema) };
    });
    return [
      `## ${title}`,
      ...NOTES[title] ? [NOTES[title]] : [],
      table(
        ["Key", "Value", "Description"],
        fields.map(({ field, key, schema, item }) => [
          code(key) + (key === field ? "" : ` (API: ${code(field)})`),
          (schema.items ? "list: " : "") + valueText(key, item),
          description(schema) || description(item),
        ]),
      ),
      ...fields.flatMap(({ key, item }) => item.properties && key !== "osdisk" ? sections(key, item) : []),
    ];
  };
  return page("VM definition reference", [
    "`virtx vm create` and `virtx vm update` read a definition in YAML, JSON or TOML, and " +
    "`virtx vm export` prints one. It needs a name, memory and a disk, or " +
    "[a `preset` or `template`](../cluster/apply.md#shared-settings) that has them. Unknown keys are errors.",
    "```yaml\n" + EXAMPLE + "\n```",
    "Files write sizes with units (`512MiB`, `20GiB`) and choices as words. The API's `Vmdef` uses MiB, " +
    "and the numbers in parentheses. † marks fields that an API update keeps if it omits them.",
    ...sections("Top level", resolve({ $ref: referenceTo("Vmdef") })),
  ]);
}

function valueText(key: string, schema: Schema): string {
  if (schema.properties) return `[table](#${key === "osdisk" ? "disks" : key})`;
  const names = schema["x-enum-varnames"];
  const choices = schema.enum?.map((value, at) =>
    names?.[at] ? `${code(hyphenated(names[at]))} (${value})` : code(String(value))
  );
  return choices?.join(", ") ?? [schema.type].flat()[0] ?? "";
}

function description({ description = "", "x-enum-varnames": names }: Schema): string {
  return (names ? description.replace(/: \d+ [^:]*$/, "") : description).replace(KEPT, " †");
}
