// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DiskDevice } from "../../../../../../lib/model/enums.ts";
import {
  type InPlaceChoice,
  planInPlace,
} from "../../../../../../lib/features/backups/model/restore/in_place.ts";
import { planNewVm } from "../../../../../../lib/features/backups/model/restore/new_vm.ts";
import type { Backup } from "../../../../../../lib/model/storage/backup.ts";
import { allDisks, type Disk } from "../../../../../../lib/model/vm.ts";
import { numberedUuid } from "../../../../../support/vm_info.ts";
import { disk, SMALL_VMDEF } from "../../../../../support/vmdef_examples.ts";

/** A plain path is a disk without an ID. */
type Disks = readonly (string | Disk)[];

const [A, B, C] = ["/vms/ds/web/disk0.qcow2", "/vms/ds/web/disk1.qcow2", "/vms/ds/web/disk2.qcow2"];

function vmOf(all: Disks) {
  const [osdisk = assert.fail(), ...disks] = all.map((one) => typeof one === "string" ? disk(one) : one);
  return { ...SMALL_VMDEF, osdisk, disks };
}

function sourceOf(saved: Disks, omitted: Disks = []) {
  const backup: Backup = {
    ...{ vm: numberedUuid(1), name: "20261226-153000", pool: "/vms", taken: 0, scheduled: false, flaw: "" },
    consistency: "off",
    vmdef: vmOf([...saved, ...omitted]),
    disks: allDisks(vmOf(saved))
      .map(({ path, id }) => ({ path, id, bytes: 1 << 20, physical: 1, parent: "", why: "" })),
  };
  return { backup, backups: [backup] };
}

/** For each disk of a VM: the position of the disk in the backup that replaces it. */
function places(present: Disks, saved: Disks, choice?: InPlaceChoice) {
  const { vmdef } = planInPlace(vmOf(present), sourceOf(saved), choice);
  return allDisks(vmdef).map(({ backup }) => backup?.split("/")[2]);
}

Deno.test("a restore leaves out excluded disks, and the others keep their data", () => {
  const iso = "/vms/ds/gone.iso";
  assert.deepEqual(places([A, B], [A, B], { exclude: [A] }), [undefined, "1"]);
  assert.deepEqual(places([B], [A, B], { exclude: ["disk0.qcow2"], pairs: [{ saved: B, present: B }] }), [
    "1",
  ]);
  const source = sourceOf([A, B], [disk(iso, { device: DiskDevice.cdrom })]);
  const { vmdef } = planNewVm(source, { name: "copy", exclude: [A, iso] });
  assert.deepEqual(allDisks(vmdef).map(({ backup }) => backup?.split("/")[2]), ["1"]);
  assert.throws(() => planNewVm(source, { exclude: [A, B] }), /leaves no disk/);
  assert.throws(() => planNewVm(source, { disks: ["typo"] }), /"typo" is none of the disks of backup/);
});

Deno.test("disks are paired by their IDs, whatever their files are called", () => {
  const saved = [disk(A, { id: "nsystem" }), disk(B, { id: "ndata", label: "data" })];
  const shifted = [disk(B, { id: "nsystem" }), disk(C, { id: "ndata" })];
  assert.deepEqual(places(shifted, saved), ["0", "1"]);
  assert.deepEqual(places(shifted, saved, { disks: ["data"] }), [undefined, "1"]);
  const { notes } = planInPlace(vmOf(shifted), sourceOf(saved), { disks: ["disk1.qcow2"] });
  assert.match(notes.join(), /the VM's disk1.qcow2 is another disk/);

  const replaced = [disk(A, { id: "nsystem" }), disk(B, { id: "nnewer" })];
  const plan = planInPlace(vmOf(replaced), sourceOf(saved));
  assert.deepEqual(allDisks(plan.vmdef).map(({ id, source }) => [id, source]), [
    ["nsystem", A],
    ["nnewer", undefined],
    ["ndata", undefined],
  ]);
  assert.match(plan.notes.join(), /disk1.qcow2 is not in backup .* keeps its present data/);
});

Deno.test("a system disk that comes back boots first, unless the VM has a newer disk", () => {
  const saved = [disk(A, { id: "nsystem" }), disk(B, { id: "ndata" })];
  assert.deepEqual(places([disk(B, { id: "ndata" })], saved), ["0", "1"]);
  const { vmdef, notes } = planInPlace(
    vmOf([disk(C, { id: "nnew" }), disk(B, { id: "ndata" })]),
    sourceOf(saved),
  );
  assert.equal(vmdef.osdisk.path, C);
  assert.match(notes.join(), /still boots from .*disk2/);
});

Deno.test("without IDs, an uncertain match is refused until the user states it", () => {
  for (const choice of [{}, { disks: ["disk1.qcow2"] }]) {
    assert.throws(() => places([B, C], [A, B], choice), new RegExp(`cannot be matched[^]*--pair ${B}=${C}`));
  }
  const pairs = [{ saved: "disk0.qcow2", present: "disk1.qcow2" }, { saved: B, present: C }];
  assert.deepEqual(places([B, C], [A, B], { pairs }), ["0", "1"]);
  assert.deepEqual(places([B, C], [A, B], { disks: [B], pairs: [{ saved: B, present: "" }] }), [
    undefined,
    undefined,
    "1",
  ]);
  assert.throws(() => places([A, B], [A, B], { pairs: [{ saved: A, present: B }] }), /would both replace/);
  assert.throws(
    () => places([A, B], [A, B], { pairs: [{ saved: A, present: C }] }),
    /none of the disks of VM/,
  );
  assert.throws(
    () => places([A, B], [A, B], { exclude: [A], pairs: [{ saved: A, present: A }] }),
    /not restored/,
  );
});

Deno.test("a restore in place tells apart disks whose files have the same name", () => {
  const [fast, slow] = ["/vms/ds/fast/web/disk.qcow2", "/vms/ds/slow/web/disk.qcow2"];
  const again = (path: string) => path.replace(".qcow2", ".restored-1a2b.qcow2");
  assert.deepEqual(places([fast, slow], [fast, slow]), ["0", "1"]);
  assert.deepEqual(places([again(fast), again(slow)], [fast, slow], { disks: [slow] }), [undefined, "1"]);
  assert.deepEqual(places([fast], [slow]), ["0"], "it has moved");
  assert.deepEqual(places([fast], [fast, slow]), ["0", "1"], "it was removed");
  assert.throws(() => places([fast, slow], ["/vms/ds/disk.qcow2"]), /as a new VM/);
  const { vmdef } = planInPlace(vmOf([fast, slow]), sourceOf([fast, slow]), { pool: "/vms" }, "ffff");
  assert.equal(new Set(allDisks(vmdef).map(({ path }) => path)).size, 2, "in one directory");
});

Deno.test("a disk that a partial backup has left out is not called newer", () => {
  const { notes } = planInPlace(vmOf([A, B]), sourceOf([A], [B]));
  assert.deepEqual(notes, [`backup 20261226-153000 is partial: it lacks ${B}; there is no complete backup`]);
  assert.deepEqual(planInPlace(vmOf([A, B]), sourceOf([A], [B]), { disks: [A] }).notes, []);
});
