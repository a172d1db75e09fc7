// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { reconnectedNets } from "../../../../../../lib/features/backups/cli/restored_nets.ts";
import { withoutMissingNetworks } from "../../../../../../lib/features/backups/model/restore/networks.ts";
import { validateVmdef } from "../../../../../../lib/model/definition/validate.ts";
import { NetModel, NetType } from "../../../../../../lib/model/enums.ts";
import type { DefinitionVerdict, Net, Vmdef } from "../../../../../../lib/model/vm.ts";
import { SMALL_VMDEF } from "../../../../../support/vmdef_examples.ts";

const nic = (number: number, name: string, settings: Partial<Net> = {}): Net => ({
  name,
  nettype: NetType.bridge,
  model: NetModel.virtio,
  mac: `52:54:00:00:00:0${number}`,
  ...settings,
});
const MANAGED = nic(1, "vtx.lan", {
  ip: "10.0.0.5",
  extra_ips: ["10.0.0.6"],
  firewall: ["web"],
  bandwidth: 9,
});
const TAGGED = nic(2, "br0", { vlan: 20, trunk: [30], mtu: 9_000 });
const DEF: Vmdef = { ...SMALL_VMDEF, nets: [MANAGED, TAGGED] };

Deno.test("a restored NIC keeps its address on another network, and the settings that apply there", () => {
  const cases: readonly (readonly [flag: string, position: number, expected: Net])[] = [
    ["from=lan,bridge=br1", 0, nic(1, "br1", { bandwidth: 9 })],
    ["from=lan,managed=dr", 0, nic(1, "vtx.dr", { firewall: ["web"], bandwidth: 9 })],
    [
      "from=lan,managed=lan,firewall=none",
      0,
      nic(1, "vtx.lan", { ip: "10.0.0.5", extra_ips: ["10.0.0.6"], bandwidth: 9 }),
    ],
    ["dr", 0, nic(1, "vtx.dr", { firewall: ["web"], bandwidth: 9 })],
    ["from=br0,managed=dr", 1, nic(2, "vtx.dr")],
    ["from=br0,bridge=br1", 1, { ...TAGGED, name: "br1" }],
    [`mac=${TAGGED.mac},bridge=br1,vlan=21`, 1, { ...TAGGED, name: "br1", vlan: 21 }],
  ];
  for (const [flag, position, expected] of cases) {
    const nets = reconnectedNets(DEF, [flag], []);
    assert.deepEqual(nets, DEF.nets.with(position, expected), flag);
    assert.deepEqual(validateVmdef({ ...DEF, nets }), [], flag);
  }
  const tagged = { ...SMALL_VMDEF, vlanid: 20, nets: [nic(1, "br0")] };
  assert.deepEqual(validateVmdef({ ...tagged, nets: reconnectedNets(tagged, ["managed=dr"], []) }), []);
});

Deno.test("a restore in isolation leaves out the NICs that the host cannot connect, also from the boot order", async () => {
  const fitted = (vmdef: Vmdef, obstacles: readonly string[], warnings: readonly string[]) => {
    const issues = (fields: readonly string[]) => fields.map((field) => ({ field, message: "" }));
    const verdict = {
      obstacles: issues(obstacles),
      warnings: issues(warnings),
    } as unknown as DefinitionVerdict;
    return withoutMissingNetworks({ vmdef, notes: [] }, () => Promise.resolve(verdict));
  };
  const ordered = await fitted({ ...DEF, boot_order: ["net1", "net0", "disk0"] }, ["vmdef.nets[0]"], []);
  assert.deepEqual([ordered.vmdef.nets, ordered.vmdef.boot_order], [[TAGGED], ["net0", "disk0"]]);
  assert.match(ordered.notes.join(), /^the NIC 52:54:00:00:00:01 on lan is left out/);
  const none = await fitted({ ...DEF, network_boot: "first" }, ["vmdef.nets[0]"], ["vmdef.nets[1].name"]);
  assert.deepEqual([none.vmdef.nets, validateVmdef(none.vmdef)], [[], []]);
  // A MAC address that is in use may mean that the VM still exists.
  assert.equal((await fitted(DEF, ["vmdef.nets[0].mac"], [])).vmdef, DEF);
});
