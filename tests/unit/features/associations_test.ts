// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Core, ServerFeature } from "../../../lib/daemon/feature.ts";
import { SERVER_FEATURES } from "../../../lib/features/server.ts";
import { INHERITANCE } from "../../../lib/model/definition/second_vm.ts";
import type { ObjectKind } from "../../../lib/registry/cluster_objects.ts";
import * as z from "../../../lib/wire/zod.ts";

const LIB = new URL("../../../lib/", import.meta.url);

/** The features that have nothing that a VM could lose, each with the reason. */
const WITHOUT_ASSOCIATIONS: Readonly<Record<string, string>> = {
  accounts: "the core lists the teams and scopes that have a VM",
  adoption: "an adopted disk is part of the definition",
  bottlenecks: "it only reads",
  cluster_test: "it only has VMs of its own",
  history: "it records every VM by its UUID, and has no settings",
  host_facts: "it only reads",
  imports: "it only creates VMs",
  isolation: "the mark is part of the domain's XML",
  launch: "it only creates VMs",
  nas: "it only mounts pools",
  notifications: "its targets select problems, not VMs",
  report: "it only reads",
  search: "it only reads",
  snapshot_files: "it only reads",
  snapshot_list: "it only reads",
  support_bundle: "it only reads",
  teams: "the core lists the teams and scopes that have a VM",
  tunnels: "a tunnel ends with its connection",
};

/** The fields by which an object names or selects VMs. */
const VM_FIELD = /"(vms?|vm_?(uu)?ids?|only|exclude|selectors?|tags)":/i;

/** The kinds of object that refer to VMs although no provider answers for them. */
function unaccounted(feature: Pick<ServerFeature, "associations" | "objectKinds">): readonly string[] {
  const core = { kinds: { of: (kind: ObjectKind<unknown>) => ({ kind }) } } as unknown as Core;
  const covered = feature.associations?.(core, {}).flatMap(({ objectKinds }) => objectKinds) ?? [];
  return (feature.objectKinds ?? []).filter(({ kind: { name, schema } }) =>
    !covered.includes(name) &&
    VM_FIELD.test(JSON.stringify(z.toJSONSchema(schema, { unrepresentable: "any" })))
  ).map(({ kind }) => kind.name);
}

function sourcesIn(directory: URL): readonly URL[] {
  return [...Deno.readDirSync(directory)].flatMap(({ name, isDirectory }) => {
    if (isDirectory) return sourcesIn(new URL(`${name}/`, directory));
    return name.endsWith(".ts") ? [new URL(name, directory)] : [];
  });
}

Deno.test("every feature says what it has for a VM, or is known to have nothing", async () => {
  const silent: string[] = [];
  for (const { href } of sourcesIn(new URL("features/", LIB))) {
    const name = /\/features\/(\w+)\/server\.ts$/.exec(href)?.[1];
    if (name === undefined) continue;
    const exported = Object.values(await import(href));
    if (!SERVER_FEATURES.find((feature) => exported.includes(feature))?.associations) silent.push(name);
  }
  assert.deepEqual(silent.sort(), Object.keys(WITHOUT_ASSOCIATIONS));
});

Deno.test("every kind of object that refers to VMs has a provider of associations", () => {
  // The filters of a notification target take the codes of problems. A vault selects VMs of another cluster.
  assert.deepEqual(SERVER_FEATURES.flatMap(unaccounted), ["notify", "vaults"]);
  const withoutProviders = SERVER_FEATURES.flatMap(({ objectKinds = [] }) => unaccounted({ objectKinds }));
  for (
    const kind of ["backup-jobs", "snapshot-jobs", "firewalls", "port-forwards", "remotes", "replications"]
  ) {
    assert.ok(withoutProviders.includes(kind), `${kind} would go unnoticed`);
  }
});

Deno.test("the table of what a copy inherits has one row for each custom field of virtxd", () => {
  const names = ["model/", "features/"].flatMap((directory) => sourcesIn(new URL(directory, LIB)))
    .flatMap((file) => Deno.readTextFileSync(file).match(/(?<=[:=] ")virtx\.[a-z-]+(?=")/g) ?? []);
  assert.ok(names.includes("virtx.autostart"));
  const rowsOf = (name: string): number =>
    INHERITANCE.filter(({ isField }) => isField?.({ name, value: "" })).length;
  assert.deepEqual(names.filter((name) => rowsOf(name) !== 1), []);
});
