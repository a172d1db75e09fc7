// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { restoredDefinition, withRestoredDisks } from "../../../../lib/cli/definition/restore.ts";
import type { Backup } from "../../../../lib/model/storage/backup.ts";
import { DiskDevice } from "../../../../lib/model/enums.ts";
import { allDisks } from "../../../../lib/model/vm.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { disk, SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

function vmOf([first = "", ...others]: readonly string[]) {
  return { ...SMALL_VMDEF, osdisk: disk(first), disks: others.map((path) => disk(path)) };
}

function backupOf(saved: readonly string[]): Backup {
  return {
    ...{ vm: numberedUuid(1), name: "20261226-153000", pool: "/vms", taken: 0, scheduled: false, flaw: "" },
    consistency: "off",
    vmdef: vmOf(saved),
    disks: saved.map((path) => ({ path, bytes: 1 << 20, physical: 1, parent: "", why: "" })),
  };
}

/** For each disk of a VM: the position of the disk in the backup that replaces it. */
function places(paths: readonly string[], saved: readonly string[], exclude?: readonly string[]) {
  const restored = withRestoredDisks(vmOf(paths), backupOf(saved), undefined, exclude);
  return allDisks(restored).map(({ backup }) => backup?.split("/")[2]);
}

Deno.test("a restore leaves out excluded disks, and the others keep their data", () => {
  const [a, b, iso] = ["/vms/ds/a.qcow2", "/vms/ds/b.qcow2", "/vms/ds/gone.iso"];
  assert.deepEqual(places([a, b], [a, b], [a]), [undefined, "1"]);
  assert.deepEqual(places([b], [a, b], [a]), ["1"]);
  const vmdef = { ...vmOf([a]), disks: [disk(iso, { device: DiskDevice.cdrom }), disk(b)] };
  const restored = restoredDefinition({ ...backupOf([a, b]), vmdef }, "copy", undefined, [a, iso]);
  assert.deepEqual(allDisks(restored).map(({ backup }) => backup?.split("/")[2]), ["1"]);
});

Deno.test("a restore in place tells apart disks whose files have the same name", () => {
  const [fast, slow] = ["/vms/ds/fast/web/disk.qcow2", "/vms/ds/slow/web/disk.qcow2"];
  const again = (path: string) => path.replace(".qcow2", ".restored-1a2b.qcow2");
  assert.deepEqual(places([fast, slow], [slow]), [undefined, "0"]);
  assert.deepEqual(places([fast, slow], [slow, fast]), ["1", "0"]);
  assert.deepEqual(places([again(fast), again(slow)], [slow]), [undefined, "0"]);
  assert.deepEqual(places(["/vms/ds/a.qcow2", "/vms/ds/a.raw"], ["/vms/ds/a.raw"]), [undefined, "0"]);
  assert.deepEqual(places([fast], [slow]), ["0"], "it has moved");
  assert.deepEqual(places([fast], [fast, slow]), ["0", "1"], "it was removed");
  assert.deepEqual(places([slow], [fast, slow]), ["0", "1"], "the system disk was removed");
  assert.throws(() => places(["/vms/ds/renamed.qcow2"], [fast]), /--disk/);
  assert.throws(() => places([fast, slow], ["/vms/ds/disk.qcow2"]), /as a new VM/);
});
