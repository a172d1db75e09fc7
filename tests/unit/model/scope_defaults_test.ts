// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { grantedFirewalls } from "../../../lib/model/access/network_grant.ts";
import { explicitScope, storedScope } from "../../../lib/model/access/scope_defaults.ts";
import type { VmScope } from "../../../lib/model/access/vm_scope.ts";

const name = "web*";

Deno.test("storedScope gives a new scope the least, and changes only what a request names", () => {
  const least = { name, private: true, networks: [], firewalls: [] };
  assert.deepEqual(storedScope({ name }, "operator"), least);
  assert.deepEqual(storedScope({ name, private: true }, "viewer"), least);
  assert.deepEqual(storedScope({ hosts: ["a"] }, "viewer"), { hosts: ["a"] });
  assert.deepEqual(storedScope({ private: false }, "operator", least), { name, networks: [], firewalls: [] });
  assert.deepEqual(storedScope({ networks: ["*"] }, "operator", least), {
    name,
    private: true,
    firewalls: [],
  });
  assert.deepEqual(storedScope({ limits: { vms: 1 } }, "operator", { name }), { name, limits: { vms: 1 } });
  assert.throws(() => storedScope({ name, networks: ["*", "lan"] }, "operator"), /any beside others/);
  assert.throws(() => storedScope({ name, firewalls: ["*"] }, "operator"), /has to list its firewall groups/);
});

Deno.test("a stored scope keeps its reach when it is exported and applied", async () => {
  const grants = fc.constantFrom([], ["lan"]);
  const scopes = fc.record(
    { private: fc.constant(true), networks: grants, firewalls: grants },
    { requiredKeys: [] },
  );
  const reach = (scope: VmScope) => [scope.private, scope.networks, grantedFirewalls(scope)];
  await fc.assert(
    fc.property(scopes, (stored) => {
      assert.deepEqual(reach(storedScope(explicitScope(stored, "operator"), "operator")), reach(stored));
    }),
    { seed: 1 },
  );
});
