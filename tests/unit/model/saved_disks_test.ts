// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { addedId, foundDiskId, foundId, stemOf } from "../../../lib/model/definition/identity.ts";
import { pairDisks } from "../../../lib/model/definition/saved_disks.ts";
import type { Disk } from "../../../lib/model/vm.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";

const VM = "6b1f9bfe-6e3e-4f0e-9f3e-000000000001";
const disk = (name: string, more = {}): Disk => ({
  ...SMALL_VMDEF.osdisk,
  path: `/vms/ds/web/${name}.qcow2`,
  ...more,
});
const added = (name: string, id: string) => disk(name, { id: addedId(id) });
/** A disk that had that name when it got its ID. */
const found = (name: string, then = name) =>
  disk(name, { id: foundDiskId(VM, "", disk(then).path, disk(then).man) });

/** For each saved disk: the name of the present one, "gone", or its candidates with a question mark. */
function paired(then: Disk[], now: Disk[], saved = then) {
  const vmOf = ([osdisk = SMALL_VMDEF.osdisk, ...disks]: Disk[]) => ({ ...SMALL_VMDEF, osdisk, disks });
  return pairDisks({ vm: VM, vmdef: vmOf(then), disks: saved }, vmOf(now)).map((one) =>
    one.kind === "same"
      ? stemOf(one.disk.path)
      : one.kind === "gone"
      ? "gone"
      : `${one.candidates.map(({ path }) => stemOf(path)).join("|")}?`
  ).join(" ");
}

Deno.test("IDs pair disks whatever their files are called", () => {
  const then = [added("d0", "os"), added("d1", "data")];
  assert.equal(paired(then, [added("d1", "os"), added("d2", "data")]), "d1 d2");
  assert.equal(paired(then, [added("d0", "os"), added("d1", "new")]), "d0 gone");
  assert.equal(paired(then, [added("d0", "os"), disk("d1", { id: foundId("virsh") })]), "d0 d1?");
  const both = [found("d0"), found("d1")];
  assert.equal(paired(both, [found("d0")], [found("d1")]), "gone");
});

Deno.test("a backup without IDs is paired only where that is certain", () => {
  const [d0, d1, d2] = [disk("d0"), disk("d1"), disk("d2")];
  for (const present of [(name: string) => disk(name), (name: string) => found(name)]) {
    const vm = (...names: string[]) => names.map(present);
    assert.equal(paired([d0, d1], vm("d0.restored-12ab", "d1", "d2")), "d0 d1");
    assert.equal(paired([d0, d1, d2], vm("d0", "d2")), "d0 gone d2");
    assert.equal(paired([d0], vm("d1")), "d1");
    assert.equal(paired([d0, d1], vm("d1", "d2")), "d1|d2? d1|d2?");
    assert.equal(paired([d0, d1, d2], vm("d0", "d2", "d3")), "d0 d2|d3? d2|d3?");
    assert.equal(paired([d0, d1, d2], vm("d0", "d2", "d1")), "d0 d2|d1? d2|d1?");
  }
  assert.equal(paired([d0, d1], [found("d1", "d0"), found("d2", "d1")]), "d1 d2");
  assert.equal(paired([d0, d1], [found("d0"), added("d1", "new")]), "d0 d1?");
  assert.equal(paired([d0, disk("d1", { serial: "s" })], [d0, d2, disk("d7", { serial: "s" })]), "d0 d7");
});
