// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { NetModel, NetType } from "../../../../lib/model/enums.ts";
import { bridgeOf } from "../../../../lib/model/network.ts";
import type { SnapshotRecord, SnapshotTree } from "../../../../lib/model/storage/snapshot_tree.ts";
import type { Net } from "../../../../lib/model/vm.ts";
import { VmOwners, type VmOwnersOptions } from "../../../../lib/vm/ownership/vm_owners.ts";
import { planDisconnections, resumeDisconnected } from "../../../../lib/vm/snapshots/resumed_links.ts";
import { savedDefinition } from "../../../../lib/vm/snapshots/reverted_definition.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const OPEN: Net = {
  name: bridgeOf("lan"),
  nettype: NetType.bridge,
  model: NetModel.virtio,
  mac: "52:54:00:00:00:01",
};
const FILTERED: Net = { ...OPEN, firewall: ["db"] };
const DISCONNECTED: Net = { ...OPEN, link: "down" };

function reverted(then: readonly Net[], now: readonly Net[]): readonly Net[] {
  const snapshot = { layers: {} } as SnapshotRecord;
  const present = { ...SMALL_VMDEF, nets: now };
  const earlier = { ...SMALL_VMDEF, nets: then };
  return savedDefinition(present, earlier, {} as SnapshotTree, snapshot).def.nets;
}

Deno.test("a revert of the definition opens no NIC", () => {
  const cases: Readonly<Record<string, readonly [then: Net, now: Net, expected: Net]>> = {
    "filtered since": [{ ...OPEN, mtu: 1400 }, FILTERED, { ...FILTERED, mtu: 1400 }],
    "in another group since": [{ ...OPEN, firewall: ["any"] }, FILTERED, FILTERED],
    "opened since": [FILTERED, OPEN, FILTERED],
    "moved off a plain bridge, and filtered": [{ ...OPEN, name: "br0" }, FILTERED, FILTERED],
    "only moved": [{ ...OPEN, name: "br0" }, OPEN, { ...OPEN, name: "br0" }],
    "disconnected since": [OPEN, DISCONNECTED, DISCONNECTED],
    "connected since": [DISCONNECTED, OPEN, DISCONNECTED],
  };
  for (const [what, [then, now, expected]] of Object.entries(cases)) {
    assert.deepEqual(reverted([then], [now]), [expected], what);
  }
  assert.deepEqual(reverted([OPEN], []), [OPEN]);
  assert.deepEqual(reverted([], [FILTERED]), []);
});

Deno.test("saved memory connects no NIC that is disconnected, or would newly be unfiltered", async () => {
  const options: Partial<VmOwnersOptions> = { groupTags: () => Promise.resolve(new Set(["role=db"])) };
  const owners = new VmOwners(options as VmOwnersOptions);
  const plain = { ...OPEN, name: "br0" };
  const cases: Readonly<Record<string, readonly [role: string, then: Net, now: Net[], isCut: boolean]>> = {
    "disconnected since": ["web", OPEN, [DISCONNECTED], true],
    "disconnected then too": ["web", DISCONNECTED, [DISCONNECTED], false],
    "removed from a selected VM": ["db", plain, [], true],
    "removed from another VM": ["web", plain, [], false],
    "unfiltered already": ["db", plain, [plain], false],
  };
  for (const [what, [value, then, now, isCut]] of Object.entries(cases)) {
    const def = { ...SMALL_VMDEF, custom: [{ name: "role", value }] };
    const { macs } = await planDisconnections(owners, { ...def, nets: [then] }, { ...def, nets: now });
    assert.deepEqual(macs, isCut ? [OPEN.mac] : [], what);
  }
});

Deno.test("a resumed guest only runs once its links are down", async () => {
  const nic = (mac: string): string => `<interface type='bridge'><mac address='${mac}'/></interface>`;
  const calls: string[] = [];
  const note = (call: string): Promise<void> => Promise.resolve(void calls.push(call));
  const hypervisor: Parameters<typeof resumeDisconnected>[0] = {
    liveXml: () =>
      Promise.resolve(`<domain><devices>${nic("52:54:00:00:00:02")}${nic(OPEN.mac)}</devices></domain>`),
    changeGuest: (_uuid, action) => note(action.kind === "update" ? action.xml : action.kind),
    resume: () => note("resume"),
    destroy: () => note("destroy"),
  };
  await resumeDisconnected(hypervisor, "vm", [OPEN.mac]);
  assert.match(calls.splice(0).join(), /^<interface[^,]*00:01[^,]*<link state=.down[^,]*,resume$/);

  const refusing = { ...hypervisor, changeGuest: () => Promise.reject(new Error("refused")) };
  await assert.rejects(resumeDisconnected(refusing, "vm", [OPEN.mac]), /refused/);
  assert.deepEqual(calls, ["destroy"]);
});
