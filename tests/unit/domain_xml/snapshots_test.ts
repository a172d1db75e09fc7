// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { parseAllDisks } from "../../../lib/domain_xml/parse.ts";
import { chainsIn, mayBeUnfinished, readTree, withTree } from "../../../lib/domain_xml/copies/snapshots.ts";
import { NO_SNAPSHOTS, type SnapshotTree } from "../../../lib/model/storage/snapshot_tree.ts";

const UUID = "11111111-1111-4111-8111-111111111111", DISK = "/vms/ds/a.raw";
const PLAIN = `<domain type="kvm"><name>a</name><uuid>${UUID}</uuid><devices><disk type="file" device="disk">
<driver name="qemu" type="raw"/><source file="${DISK}"/><target dev="vda" bus="virtio"/></disk></devices></domain>`;
const TREE: SnapshotTree = {
  disks: { [DISK]: { top: "0000000a", parents: { "0000000a": "" } } },
  snapshots: [{
    id: "0000000b",
    name: "one",
    description: "<&>",
    taken: 1,
    consistency: "off",
    layers: { [DISK]: "" },
  }],
};

Deno.test("a disk keeps its path while the guest writes to a layer over it", () => {
  const xml = withTree(PLAIN, TREE);
  assert.deepEqual(readTree(xml), TREE);
  assert.deepEqual(parseAllDisks(xml).map(({ path }) => path), [DISK]);
  assert.deepEqual(chainsIn(xml).get(DISK), ["/vms/ds/a.layer-0000000a.qcow2", DISK]);
  assert.deepEqual([xml, withTree(PLAIN, { ...TREE, snapshots: [] })].map(mayBeUnfinished), [false, true]);
});

Deno.test("a tree that was copied, is damaged or is of a later version is not followed", () => {
  const xml = withTree(PLAIN, TREE);
  assert.deepEqual(readTree(xml.replace(`<uuid>1`, "<uuid>2")), NO_SNAPSHOTS);
  assert.throws(() => readTree(xml.replace('format="1"', 'format="4"')), /later version/);
  for (const entry of ['"0000000a":"0000000a"', '"0000000a":"0000000c"', '"0000000a":"","../../x":""']) {
    const spoiled = xml.replaceAll("&quot;", '"').replace('"0000000a":""', entry);
    assert.throws(() => readTree(spoiled), /damaged/);
  }
});
