// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { ansibleInventory, type InventoryVm } from "../../../lib/cli/views/ansible_inventory.ts";
import { Runstate } from "../../../lib/model/enums.ts";
import { numberedUuid } from "../../support/vm_info.ts";

function inventoryOf(...vms: readonly Partial<InventoryVm>[]) {
  const usual = { name: "web1", runstate: Runstate.running, hostName: "virt-1", customs: [], addresses: [] };
  return JSON.parse(
    JSON.stringify(ansibleInventory(vms.map((vm, at) => ({ ...usual, uuid: numberedUuid(at), ...vm })))),
  );
}

Deno.test("a VM is in the groups of its host, its state and its custom fields, and has its first address", () => {
  const { _meta, ...groups } = inventoryOf({
    customs: [{ name: "team", value: "a b" }],
    addresses: ["10.0.0.7", "fd00::7"],
  });
  const hosts = ["web1"];
  assert.deepEqual(groups, { host_virt_1: { hosts }, state_running: { hosts }, custom_team_a_b: { hosts } });
  assert.deepEqual(_meta.hostvars.web1.ansible_host, { __ansible_unsafe: "10.0.0.7" });
});

Deno.test("a VM appears by its UUID if its name would mean something else", () => {
  const names = [
    "twin",
    "twin",
    "localhost",
    "all",
    "10.0.0.1",
    "state_running",
    "a:b",
    "{{ 1 }}",
    "-oProxyCommand",
  ];
  const { state_running } = inventoryOf(...names.map((name) => ({ name })));
  assert.deepEqual(state_running.hosts, names.map((_, at) => numberedUuid(at)));
});
