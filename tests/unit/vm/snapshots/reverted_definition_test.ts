// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { NetModel, NetType } from "../../../../lib/model/enums.ts";
import { bridgeOf } from "../../../../lib/model/network.ts";
import type { SnapshotRecord, SnapshotTree } from "../../../../lib/model/storage/snapshot_tree.ts";
import type { Net } from "../../../../lib/model/vm.ts";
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
