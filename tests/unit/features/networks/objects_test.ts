// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { parseRule } from "../../../../lib/features/networks/cli/firewall_rules.ts";
import { ruleset } from "../../../../lib/features/networks/server/agent/ruleset.ts";
import { EMPTY_PLAN } from "../../../../lib/features/networks/server/plan.ts";
import { Groups } from "../../../../lib/features/networks/server/groups.ts";
import type { NetworkObjects } from "../../../../lib/features/networks/server/options.ts";
import { readNeededObjects } from "../../../../lib/features/networks/server/needed_objects.ts";
import {
  ADDRESS_SETS,
  FIREWALLS,
  FORWARDS,
  NETWORKS,
} from "../../../../lib/features/networks/server/objects.ts";
import { LocalFiles } from "../../../../lib/posix/local_files.ts";
import { Tree } from "../../../../lib/posix/tree.ts";
import { ClusterObjects, type ObjectStore } from "../../../../lib/registry/cluster_objects.ts";
import { localTree } from "../../../support/local_tree.ts";
import { TempDir } from "../../../support/temp_dir.ts";

function objectsIn(store: ObjectStore): NetworkObjects {
  return {
    networks: new ClusterObjects(NETWORKS, store),
    firewalls: new Groups(new ClusterObjects(FIREWALLS, store)),
    sets: new ClusterObjects(ADDRESS_SETS, store),
    forwards: new ClusterObjects(FORWARDS, store),
  };
}

Deno.test("a start reads its VM's groups and sets, and none that it does not use", async () => {
  await using dir = await TempDir.create();
  let calls = 0;
  const files = new Proxy(new LocalFiles(), {
    get: (target, name) => (calls++, Reflect.get(target, name).bind(target)),
  });
  const here = objectsIn({ tree: new Tree(dir.path, files) });
  const other = objectsIn({ tree: localTree(dir.path) });
  const write = async (name: string, address: string): Promise<void> => {
    const rules = [`set:${name}`, address].map((
      remote,
    ) => ({ direction: "in", protocol: "any", remote } as const));
    await other.sets.change(name, () => ({ name, addresses: [address] }));
    await other.firewalls.change(name, () => ({ name, rules, tags: [`role=${name}`] }));
  };
  const start = async (): Promise<number> => {
    calls = 0;
    const nics = [{ network: "lan", mac: "", firewall: [] }];
    await readNeededObjects(here, { nics, custom: [{ name: "role", value: "web" }] });
    return calls;
  };
  for (const address of ["192.0.2.1", "192.0.2.2"]) {
    await write("web", address);
    await start();
    assert.deepEqual(here.sets.cachedOf("web")?.addresses, [address]);
    assert.equal(here.firewalls.cached.get("web")?.rules[1]?.remote, address);
  }
  const alone = await start();
  for (const name of ["a", "b", "c"]) await write(name, "192.0.2.3");
  assert.ok(await start() > alone, "new ones may have its tag");
  assert.equal(await start(), alone);
});

Deno.test("groups that earlier releases have stored are read whole, and written plainly", async () => {
  await using dir = await TempDir.create();
  const { firewalls } = objectsIn({ tree: localTree(dir.path) });
  const ssh = parseRule("in", "tcp:22");
  const web = parseRule("in", "tcp:80");
  const mail = parseRule("in", "tcp:25");
  const toOffice = parseRule("out", "any@set:office");
  const nothingOut = parseRule("out", "icmp@0.0.0.0/32");
  const all_rules = [ssh, web, toOffice];
  const store = (name: string, fields: object) =>
    firewalls.stored.change(name, () => ({ name, tags: [], rules: [], ...fields }));
  await store("_upgrade-needed", { rules: [] });
  await store("kept", { rules: [ssh, web, nothingOut], all_rules });
  await store("edited", { rules: [web, nothingOut, mail], all_rules });

  const read = Array.from(await firewalls.all(), ([name, { rules }]) => [name, rules]);
  assert.deepEqual(Object.fromEntries(read), { kept: all_rules, edited: [web, toOffice, mail] });
  assert.equal(await firewalls.find("_upgrade-needed"), undefined);

  await firewalls.change("kept", (now) => now && { ...now, rules: [toOffice] });
  const { stored } = await objectsIn({ tree: localTree(dir.path) }).firewalls.find("kept") ?? {};
  assert.deepEqual(stored, { name: "kept", tags: [], rules: [toOffice] });
});

Deno.test("the table that a stopping agent has left goes, unless the plan may allow more", () => {
  const deletion = /^delete table bridge virtxd-downgrade$/m;
  assert.match(ruleset(EMPTY_PLAN, [], undefined, false), deletion);
  assert.doesNotMatch(ruleset({ ...EMPTY_PLAN, forwards: undefined }, [], undefined, false), deletion);
});
