// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { cloneDefinition } from "../../../../lib/cli/definition/copy.ts";
import { pathInPool, withMovedDisk } from "../../../../lib/cli/definition/moved_disk.ts";
import { withLeases } from "../../../../lib/domain_xml/devices/leases.ts";
import { planInPlace } from "../../../../lib/features/backups/model/restore/in_place.ts";
import { planNewVm } from "../../../../lib/features/backups/model/restore/new_vm.ts";
import { validateVmdef } from "../../../../lib/model/definition/validate.ts";
import { DiskManagement, DiskProvisioning } from "../../../../lib/model/enums.ts";
import type { Backup } from "../../../../lib/model/storage/backup.ts";
import { formatAt } from "../../../../lib/model/storage/disk_ref.ts";
import type { Vmdef } from "../../../../lib/model/vm.ts";
import { whyUnleasable } from "../../../../lib/vm/leases/volume_leases.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { disk, SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const { thin, thick } = DiskProvisioning;
const POOL = "/dev/virtxd.san";
const VOLUME = `${POOL}/web.disk0`;
const FILE = "/vms/ds/web/disk0.qcow2";

function vmOn(path: string, prov: DiskProvisioning, name: string = "web"): Vmdef {
  const osdisk = disk(path, { id: "n0123456789a", size: 8, man: DiskManagement.managed, prov });
  return { ...SMALL_VMDEF, name, osdisk, disks: [] };
}

function assertMakes(def: Vmdef, path: string, prov: DiskProvisioning): void {
  assert.deepEqual([def.osdisk.path, def.osdisk.prov, ...validateVmdef(def)], [path, prov]);
}

Deno.test("a copy is thick in an LVM pool, and thin when it leaves one", () => {
  const moved = (def: Vmdef, pool: string) =>
    withMovedDisk(def, def.osdisk, pathInPool(def, def.osdisk, pool));
  assertMakes(moved(vmOn(FILE, thin), POOL), VOLUME, thick);
  assertMakes(moved(vmOn(VOLUME, thick), "/vms"), "/vms/ds/web/web.disk0.qcow2", thin);
  assertMakes(cloneDefinition(vmOn(VOLUME, thick), "copy"), `${POOL}/copy.disk0`, thick);
  assertMakes(cloneDefinition(vmOn(FILE, thin), "copy", POOL), `${POOL}/copy.disk0`, thick);
});

Deno.test("a restore makes valid volumes, also for a VM with a long name", () => {
  const vmdef = vmOn(VOLUME, thick, "w".repeat(30));
  const backup: Backup = {
    ...{ vm: numberedUuid(1), name: "20261226-153000", pool: "/vms", taken: 0, scheduled: false, flaw: "" },
    consistency: "off",
    vmdef,
    disks: [{ path: VOLUME, id: vmdef.osdisk.id, bytes: 8 << 20, physical: 1, parent: "", why: "" }],
  };
  const source = { backup, backups: [backup] };
  assertMakes(
    planInPlace(vmdef, source, {}, "00ff").vmdef,
    `${POOL}/${"w".repeat(18)}.restored-00ff.disk0`,
    thick,
  );
  assertMakes(planNewVm(source, { name: "web", pool: POOL }).vmdef, VOLUME, thick);
  assertMakes(planNewVm(source, { name: "web" }).vmdef, FILE, thin);
});

Deno.test("a move avoids the volumes that the VM has left behind", () => {
  const def = vmOn(FILE, thin);
  assert.equal(pathInPool(def, def.osdisk, POOL, [VOLUME]), `${POOL}/web.disk1`);
});

Deno.test("a volume is raw whatever it is called", () => {
  assert.deepEqual([FILE, `${POOL}/a.qcow2`].map(formatAt), ["qcow2", "raw"]);
});

Deno.test("a guest only gets a volume together with its lease", () => {
  const guest = (leases: number) =>
    withLeases(
      `<domain><uuid>${numberedUuid(0)}</uuid></domain>`,
      Array.from({ length: leases }, (_, at) => numberedUuid(at)),
    );
  assert.match(whyUnleasable(guest(0), [VOLUME]) ?? "", /without leases/);
  assert.equal(whyUnleasable(guest(7), [VOLUME, FILE]), undefined);
  assert.match(whyUnleasable(guest(8), [VOLUME]) ?? "", /at most 8/);
  assert.equal(whyUnleasable(guest(8), [FILE]), undefined);
});
