// SPDX-License-Identifier: GPL-2.0-or-later
/** Derives the JSON Schema of each kind of `virtx apply` from the API's, with the spellings of files. */
import { type OpenApiDocument, referenceTo, resolved, type Schema } from "../../lib/api/docs/openapi.ts";
import { kindsOf } from "../../lib/cli/apply/kinds.ts";
import { hyphenated } from "../../lib/model/words.ts";
import { FILE_KEYS } from "./vm_definition.ts";
import { CLI_FEATURES } from "../../lib/features/cli.ts";

const KINDS = await kindsOf(CLI_FEATURES);

type Json = Readonly<Record<string, unknown>> & { readonly properties?: Readonly<Record<string, Json>> };

const VM_KEYS: Readonly<Record<string, string>> = {
  ...FILE_KEYS,
  maxrestarts: "max_restarts",
  maxhostlosses: "max_host_losses",
  nowatchdog: "accept_no_watchdog",
};

const text = (description: string): Json => ({ type: "string", description });
const or = (...types: string[]) => (schema: Json): Json => ({ ...schema, type: [schema.type, ...types] });
const plus = (more: Record<string, Json>) => (schema: Json): Json => ({
  ...schema,
  properties: { ...schema.properties, ...more },
});

/** Where files differ from the API, by the path of the field. */
const SHORTHANDS: readonly (readonly [RegExp, (schema: Json) => Json])[] = [
  [/^vm\..*(size|\.max|bandwidth|iops|mtu|queues|\]\.vlan)$/, or("string")],
  [/^vm\.(cpus|cpu_pin)$/, or("integer")],
  [/^vm\.memory$/, or("string", "integer")],
  [/^vm\.ha$/, or("boolean")],
  [
    /^vm\.(osdisk|disks\[\])$/,
    (disk) =>
      or("string")(plus({ name: text("A name of your choice"), pool: text("The path of a pool") })(disk)),
  ],
  [/^vm\..*\.bus$/, (bus) => ({ ...bus, enum: [bus.enum, "virtio"].flat() })],
  [
    /^vm\.nets\[\]$/,
    plus({
      bridge: text("A bridge of the host"),
      network: text("A libvirt network"),
      managed: text("A managed network"),
    }),
  ],
  [/^vm\.custom$/, (list) => ({ ...or("object")(list), additionalProperties: { type: ["string", "null"] } })],
  [
    /^vm$/,
    plus({
      state: { enum: ["running", "stopped"], description: "Without it, the run state is left alone" },
      host: text("The host on which it is created"),
      user_data_file: text("A local file with its user_data"),
      preset: text("The preset that provides what this definition leaves out"),
      template: text("The template that provides its disks, and what this definition leaves out"),
    }),
  ],
  [/^firewall\..*ports(\[\])?$/, (ports) => ({ ...ports, type: ["array", "string", "integer"] })],
  [
    /^firewall\.(rules|deny)\[\]\.remote$/,
    (remote) => ({ ...or("array")(remote), items: { type: "string" } }),
  ],
  [/^firewall\.(rules|deny)\[\]$/, (rule) => {
    const short = text("Such as tcp:80,443");
    return or("string")(plus({ allow: short, drop: short, reject: short })(rule));
  }],
  [/^(team|user)\.scope\.limits\.(memory|disk)$/, () => text("A size such as 64GiB")],
  [/^(team|user)\.scope\.hosts\[\]$/, () => text("The name of a host")],
  [/^port-forward\.ports$/, or("integer")],
  [/^port-forward\.vm$/, () => text("The name of a VM")],
  [/^firewall$/, (group) => {
    const list = (way: string): Json =>
      or("string")({ ...group.properties?.rules, description: `${way} rules` });
    return plus({ in: list("Inbound"), out: list("Outbound") })(group);
  }],
  [
    /^secret$/,
    plus({
      value: text("It cannot be read back. Without it or value_file, the secret must exist"),
      value_file: text("A local file with the value"),
      cloud_init: { enum: ["document", "password"], description: "What it is, if it is for cloud-init" },
      portal: text("For CHAP: the iSCSI portal"),
      target: text("For CHAP: the only target that it is for"),
      user: text("The CHAP name"),
    }),
  ],
  [
    /^pool$/,
    plus({
      lun: text("The world-wide name of the LUN of an LVM pool"),
      monitors: { type: ["array", "string"], items: text("HOST[:PORT] of a Ceph monitor") },
      user: text("The Ceph user of an RBD pool"),
      key_file: text("A local file with that user's key or keyring. It is only read to add the pool"),
      backups_only: {
        type: "boolean",
        description: "A file pool that takes no disks, and needs no shared locks",
      },
    }),
  ],
  [/^replication(-selector)?\.(every|verify|bandwidth)$/, or("string")],
  [/^replication-selector\.selector$/, () => text("A selector such as custom.tier=db")],
  [/^\w+-job\.selector$/, () => text("all, or a selector such as custom.tier=db")],
  [/^\w+-(job|selector)\.(exclude|only)\[\]$/, () => text("The name of a VM")],
];

export function applySchemaSource(api: OpenApiDocument): string {
  const convert = (reference: Schema, path: string): Json => {
    const { type, description, properties, items, minimum, maximum, ...rest } = resolved(api, reference);
    const words = rest["x-enum-varnames"]?.map(hyphenated);
    const fields = Object.entries(properties ?? {}).filter(([field]) =>
      field !== "name" || path.includes(".")
    )
      .map(([field, schema]) => {
        const key = path.startsWith("vm") ? VM_KEYS[field] ?? field : field;
        return [key, convert(schema, `${path}.${key}`)];
      });
    const schema: Json = {
      description: description?.replace(/\.? An update without this field keeps it|: \d+ [^:]*$/, ""),
      ...words ? { enum: words } : { type: [type].flat()[0], enum: rest.enum, minimum, maximum },
      ...properties && { properties: Object.fromEntries(fields), additionalProperties: false },
      ...items && { items: convert(items, `${path}[]`) },
    };
    return SHORTHANDS.reduce((result, [where, change]) => where.test(path) ? change(result) : result, schema);
  };
  const named = (name: string): Schema => ({ $ref: referenceTo(name) });
  const bodies: Readonly<Record<string, Schema>> = {
    vm: { allOf: [named("Vmdef")], properties: { ha: named("HaPolicy") } },
    team: { properties: { scope: named("TokenScope") } },
    user: named("UserInviteOptions"),
    image: named("ImageAddOptions"),
    "replication-selector": {
      allOf: [named("ReplicationSelectorOptions")],
      properties: { remote: { type: "string", description: "The name of the remote" } },
    },
  };
  const lines = [{ name: "stack", put: "" }, ...KINDS].map(({ name, put = "" }) => {
    const body = bodies[name] ?? api.paths[put]?.put?.requestBody?.content["application/json"]?.schema;
    return `  "${name}": ${JSON.stringify(convert(body ?? { properties: {} }, name))},\n`;
  });
  return `// SPDX-License-Identifier: GPL-2.0-or-later
// deno-fmt-ignore-file
// @generated from the API's schemas. Do not edit or merge by hand:
// UPDATE_GOLDEN=1 deno test --allow-all --no-check tests/unit/api/openapi_test.ts
export const KIND_SCHEMAS: Readonly<Record<string, { properties: object; [keyword: string]: unknown }>> = {
${lines.join("")}};
`;
}
