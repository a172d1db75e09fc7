// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DiskManagement } from "../../../../lib/model/enums.ts";
import type { Disk, Vmdef } from "../../../../lib/model/vm.ts";
import { onlyWhileOff } from "../../../../lib/vm/changes/only_while_off.ts";
import { disk, SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const LUN = "/dev/disk/by-id/wwn-0x600140500000000000000000000000e1", FILE = "/vms/ds/data.raw";
const having = (...disks: Disk[]): Vmdef => ({ ...SMALL_VMDEF, disks });
const refused = (old: Vmdef, def: Vmdef) => onlyWhileOff(old, def).map(({ message }) => message).join();

Deno.test("a VM with a guest gets files, but no LUNs", () => {
  assert.equal(refused(having(disk(LUN)), having(disk(LUN), disk(FILE))), "");
  assert.match(refused(having(), having(disk(LUN))), /^cannot add disk "\/dev\/.*stop it first$/);
});

Deno.test("a disk that stays with a guest keeps its lease", () => {
  const old = having(disk(FILE, { man: DiskManagement.managed }));
  assert.match(refused(old, having(disk(FILE, { man: DiskManagement.unmanaged }))), /unmanaged/);
  assert.equal(refused(old, having()), "");
});

Deno.test("the memory of a guest is counted as the kind that it has", () => {
  const memory = { ...SMALL_VMDEF.memory, hp: !SMALL_VMDEF.memory.hp };
  assert.match(refused(SMALL_VMDEF, { ...SMALL_VMDEF, memory }), /hugepages/);
  const huge = { ...SMALL_VMDEF, memory: { ...SMALL_VMDEF.memory, hp: true } };
  assert.match(refused(huge, { ...huge, hugepage_size: 1_024 }), /hugepages/);
  assert.equal(refused({ ...huge, hugepage_size: 1_024 }, huge), "", "a request without the size keeps it");
});
