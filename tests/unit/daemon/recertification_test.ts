// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Inventory } from "../../../lib/cluster/inventory/inventory.ts";
import type { HostMember } from "../../../lib/cluster/members/members.ts";
import { othersOf } from "../../../lib/daemon/recertification.ts";
import { HostState } from "../../../lib/model/enums.ts";
import { CurrentCredentials } from "../../../lib/pki/current_credentials.ts";
import { hostEntry, numberedUuid } from "../../support/vm_info.ts";
import { HOST, securedHost } from "../pki/support/credentials.ts";

Deno.test("every host takes part in a new authority, also one that Serf has forgotten, but none that was removed", async () => {
  const credentials = new CurrentCredentials((await securedHost()).credentials);
  const inventory = new Inventory();
  const member = (number: number, cstate: HostState): HostMember => {
    const uuid = numberedUuid(number);
    return {
      peer: {
        uuid,
        name: `virt${number}`,
        address: "192.0.2.1",
        port: 8080,
        prototype: false,
        capabilities: new Set<string>(),
      },
      cstate,
    };
  };
  const members = [member(2, HostState.active), member(3, HostState.failed), member(5, HostState.active)];
  for (const number of [2, 4, 5]) {
    const def = { ...hostEntry().def, name: `virt${number}` };
    inventory.putHost(hostEntry({ uuid: numberedUuid(number), def }));
  }
  inventory.putHost(hostEntry({ uuid: HOST }));
  credentials.revoke(new Map([[numberedUuid(5), Date.now()]]));
  const others = othersOf({ hostUuid: HOST, inventory, cluster: { hosts: () => members }, credentials });
  assert.deepEqual(
    others.toSorted((a, b) => a.name < b.name ? -1 : 1).map(({ name, peer }) => [name, peer?.uuid]),
    [["virt2", numberedUuid(2)], ["virt3", undefined], ["virt4", undefined]],
  );
});
