// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { requireOnAllHosts } from "../../../lib/api/upgraded_hosts.ts";
import { Inventory } from "../../../lib/cluster/inventory/inventory.ts";
import type { Peer } from "../../../lib/cluster/members/ports.ts";
import { hostEntry } from "../../support/vm_info.ts";

Deno.test("requireOnAllHosts waits for a host that lacks a capability, but not for the prototype", () => {
  const inventory = new Inventory();
  const host = hostEntry();
  inventory.putHost(host);
  const beside = (peer: Pick<Peer, "capabilities" | "prototype"> | undefined) =>
    requireOnAllHosts({ inventory, peerOf: () => peer as Peer | undefined }, "new_feature", "use it");
  assert.throws(() => beside({ capabilities: new Set(["other"]), prototype: false }), {
    code: "conflict",
    message: `Cannot use it until host "${host.def.name}" is upgraded`,
  });
  assert.doesNotThrow(() => beside({ capabilities: new Set(["new_feature"]), prototype: false }));
  assert.doesNotThrow(() => beside({ capabilities: new Set(), prototype: true }));
  assert.doesNotThrow(() => beside(undefined));
});
