// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { type Rights, ssoWidenings, widenings } from "../../../../lib/model/access/widening.ts";
import type { VmScope } from "../../../../lib/model/access/vm_scope.ts";
import { effectSentences, parseEffects, privateEffects } from "../../../../lib/model/effect.ts";

const custom = { name: "team", value: "red" };
const operator = (scope?: VmScope): Rights => ({ role: "operator", scope: scope && { custom, ...scope } });
const viewer = (scope?: VmScope): Rights => ({ role: "viewer", scope });

Deno.test("widenings names each right that a change adds, and none that it takes", () => {
  const cases: readonly (readonly [Rights | undefined, Rights | undefined, string])[] = [
    [operator({ networks: ["bridge=br0"] }), operator({}), "network:"],
    [operator({ networks: ["a"] }), operator({ networks: ["b", "a"] }), "network:b"],
    [operator({}), operator({ networks: ["bridge=br0", "lan"] }), "network:lan"],
    [operator({ networks: ["a"] }), operator({ networks: [] }), ""],
    [operator({ private: true, networks: [] }), operator({ private: true }), "network: firewall-group:"],
    [operator({ private: true, networks: [] }), operator({ networks: [] }), "view: firewall-group:"],
    [operator({ firewalls: ["a"] }), operator({ firewalls: ["a", "b"] }), "firewall-group:b"],
    [operator({ limits: { vms: 1, disk: 9 } }), operator({ limits: { vms: 2 } }), "vms-quota:2 disk-quota:"],
    [operator({ limits: { vms: 2 } }), operator({ limits: { vms: 0, disk: 9 } }), ""],
    [operator({ hosts: ["a"] }), operator({}), "hosts:"],
    [operator({ hosts: ["a"] }), operator({ hosts: ["a", "b"] }), "more-hosts:"],
    [operator({ name: "web*" }), operator({}), "vms:team=red"],
    [operator({ name: "web*" }), operator({ name: "web-1*" }), ""],
    [operator({}), operator({ file_restore: true }), "file-restore:"],
    [operator({}), operator(), "vms:"],
    [operator(), operator({ networks: ["lan"], file_restore: true }), ""],
    [operator({}), { role: "admin" }, "role:admin"],
    [{ role: "admin" }, operator(), ""],
    [viewer(), operator(), "role:operator vms:"],
    [operator({ private: true, limits: { vms: 1 } }), viewer(), "view:"],
    [viewer({ name: "a", private: true }), viewer({ name: "b", private: true }), "view:name b"],
    [undefined, operator(), "vms:"],
    [undefined, operator({}), "network:"],
    [undefined, operator({ networks: ["lan"] }), ""],
    [undefined, viewer(), ""],
    [operator({}), undefined, ""],
  ];
  for (const [before, after, expected] of cases) {
    const found = widenings("team:red", before, after);
    const title = JSON.stringify([before, after]);
    assert.equal(found.map(({ kind, name }) => `${kind}:${name}`).join(" "), expected, title);
    assert.deepEqual(parseEffects(JSON.parse(JSON.stringify(found))), found, title);
    assert.deepEqual(privateEffects(found), [], title);
    assert.doesNotMatch(effectSentences(found).join(), /of the kind|not known/, title);
  }
});

Deno.test("ssoWidenings follows a group from a scope to a role for all VMs", () => {
  const roles = { viewer: [], operator: [], admin: [] };
  const before = { roles, groups: [{ name: "dev", ...operator({ limits: { memory: 1024 } }) }] };
  assert.deepEqual(ssoWidenings(before, before), []);
  assert.deepEqual(
    effectSentences(ssoWidenings(before, { roles: { ...roles, operator: ["dev"], admin: ["it"] } })),
    [
      'SSO group "dev" may change VMs of any name and tag',
      'SSO group "dev" no longer has a memory quota',
      'SSO group "it" gets the role admin',
    ],
  );
});
