// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "../../wire/zod.ts";
import type { HostKey, VmKey } from "../../cluster/inventory/inventory.ts";
import type { HostQuery, Sort, VmQuery } from "../../cluster/inventory/search.ts";
import { HostState, Runstate } from "../../model/enums.ts";
import { INT16_MAX, INT32_MAX, VLAN_MAX } from "../../model/limits.ts";
import type { DefinitionPermissions } from "../../model/vm.ts";
import { Uuid } from "../../wire/fields.ts";

/**
 * The query parameters of lists: paging, and the filters of protocol.md §1 "List filters". An entry must
 * match all given filters.
 */

/** The largest page. Without a limit the whole list is one page. */
const LIMIT_MAX = 10_000;

const VM_KEYS = ["name", "host", "runstate", "vlanid", "ts", "uuid"] as const satisfies readonly VmKey[];
const HOST_KEYS = [
  "name",
  "cstate",
  "memoryavailable",
  "hpavailable",
  "osid",
  "ts",
  "uuid",
] as const satisfies readonly HostKey[];

function filter(description: string) {
  return z.string().optional().openapi({ description });
}

export function integer(description: string, minimum: number, maximum: number) {
  return z.string().transform((digits, context) => {
    const value = /^\d{1,16}$/.test(digits) ? Number(digits) : NaN;
    if (value >= minimum && value <= maximum) return value;
    context.addIssue(`must be an integer from ${minimum} to ${maximum}`);
    return z.NEVER;
  }).optional().openapi({ type: "integer", minimum, maximum, description });
}

/** A value of an enumeration, by name or number: `runstate=running`, `runstate=4`. */
function enumerated<E extends Readonly<Record<string, number>>>(values: E, description: string) {
  const byText = new Map<string, E[keyof E]>();
  for (const [word, value] of Object.entries(values) as [string, E[keyof E]][]) {
    byText.set(word, value).set(String(value), value);
  }
  const texts = [...byText.keys()];
  return z.string().transform((text, context) => {
    const value = byText.get(text);
    if (value !== undefined) return value;
    context.addIssue(`must be one of ${texts.join(", ")}`);
    return z.NEVER;
  }).optional().openapi({ type: "string", enum: texts, description: `${description}, by name or number` });
}

function paging<K extends string>(keys: readonly K[]) {
  const sorts = keys.flatMap((key) => [key, `-${key}` as const]) as Sort<K>[];
  return {
    sort: z.enum(sorts).optional().openapi({
      description: 'What to sort by, name by default; a leading "-": descending',
    }),
    limit: integer("Maximum number of entries. By default all", 1, LIMIT_MAX),
    cursor: z.string().optional().openapi({
      pattern: "^[A-Za-z0-9_-]+$",
      description: "The `next` of the previous page, with the same sort",
    }),
  };
}

const notNewer = integer("Only entries up to this time, UTC milliseconds", 0, Number.MAX_SAFE_INTEGER);

const view = Uuid.optional().openapi({
  description:
    "The queried host, so that the views of all hosts can be compared. By default the one that is asked",
});

/** The query parameter of Ready. */
export const ViewQuery = z.strictObject({ view });

/** The query parameter of lists and events that show VMs. */
export const VmFieldsParameter = z.enum(["full"]).optional().openapi({
  description: "full: each VM has `customs` as well",
});

export const VmListQuery = z.strictObject({
  fields: VmFieldsParameter,
  addresses: z.enum(["true", "false"]).optional().openapi({
    description: "true: each VM has `addresses` as well. Its host is asked for them, which can take seconds",
  }),
  name: filter("Part of the name"),
  host: Uuid.optional().openapi({ description: "UUID of the host" }),
  runstate: enumerated(Runstate, "State"),
  lastrunstate: enumerated(Runstate, "What its host said last"),
  cstate: enumerated(HostState, "State of its host"),
  vlanid: integer("VLAN id, or 0 for VMs without one", 0, VLAN_MAX),
  "custom.name": filter("Name of one of its custom fields"),
  "custom.value": filter("The value of that field"),
  ts: notNewer,
  view,
  ...paging(VM_KEYS),
}).refine(
  (query) => query["custom.value"] === undefined || query["custom.name"] !== undefined,
  { path: ["custom.value"], error: "needs custom.name as well" },
);

export const HostListQuery = z.strictObject({
  name: filter("Part of the name"),
  arch: filter("Architecture: x86_64 or aarch64"),
  vendor: filter("Vendor of the CPU"),
  model: filter("CPU model"),
  nodes: integer("Minimum number of NUMA nodes", 0, INT16_MAX),
  sockets: integer("Minimum number of sockets in each node", 0, INT16_MAX),
  cores: integer("Minimum number of cores in each socket", 0, INT16_MAX),
  threads: integer("Minimum number of threads of each core", 0, INT16_MAX),
  cstate: enumerated(HostState, "State in the cluster"),
  memoryavailable: integer("At least so much memory for further VMs, MiB", 0, INT32_MAX),
  hpavailable: integer("At least so much in hugepages for further VMs, MiB", 0, INT32_MAX),
  osid: filter("ID of os-release(5)"),
  osv: filter("VERSION_ID of os-release(5)"),
  ts: notNewer,
  view,
  ...paging(HOST_KEYS),
});

/** Converts the parameters of VmList for the search in the inventory. */
export function toVmQuery(
  { cursor, view: _answering, fields: _shown, addresses: _asked, ...query }: z.output<typeof VmListQuery>,
): VmQuery {
  const { "custom.name": name, "custom.value": value, ...rest } = query;
  return { ...rest, after: cursor, custom: name === undefined ? undefined : { name, value } };
}

/** Converts the parameters of HostList for the search in the inventory. */
export function toHostQuery(
  { cursor, view: _answering, ...query }: z.output<typeof HostListQuery>,
): HostQuery {
  return { ...query, after: cursor };
}

function dryRun(description: string) {
  return z.object({
    dry_run: z.enum(["true", "false"]).optional().openapi({ description: `true: ${description}` }),
  });
}

/** The query parameter of HostDomains. */
export const DomainNameQuery = z.strictObject({
  name: z.string().min(1).openapi({ description: "The whole name in libvirt" }),
});

/** The query parameter of VmMigrate. */
export const MigrateQuerySchema = dryRun("only say whether and where it would be possible");

/** The query parameter of TrashUndo. */
export const TrashUndoQuery = dryRun("only check it, and say what would replace what");

/** The query parameter of StorageTrash. */
export const StorageTrashQuery = dryRun("only list what would be moved, and change nothing").strict();

/** The query parameter of VmRestart. */
export const RestartQuerySchema = dryRun("only check it and list its steps").strict();

/** The query parameter of VmBatch. */
export const BatchQuerySchema = dryRun("send each request as a dry run").strict();

/** The query parameter of VmModernize. */
export const ModernizeQuerySchema = dryRun(
  "only list the steps and what is in their way, and change nothing",
);

/** The query parameters of VmCreate and VmUpdate. */
export const DefinitionQuerySchema = dryRun("only list what would prevent it, and change nothing").extend({
  duplicate_name: z.enum(["allow"]).optional().openapi({
    description: "allow: accept the name of another VM, which is refused otherwise (409)",
  }),
});

export const CreationQuerySchema = DefinitionQuerySchema.extend({
  replaces: Uuid.optional().openapi({
    description: "With dry_run: check it as if this VM had been deleted with its storage",
  }),
});

/** What the client permits by these parameters. */
export function permissionsOf(
  { duplicate_name }: z.output<typeof DefinitionQuerySchema>,
): DefinitionPermissions {
  return { duplicateName: duplicate_name === "allow" };
}
