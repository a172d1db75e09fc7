// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { cloneDefinition, copyDefinition } from "../../../lib/cli/definition/copy.ts";
import { pathInPool } from "../../../lib/cli/definition/moved_disk.ts";
import { withFreeNumbers } from "../../../lib/model/definition/free_paths.ts";
import { asTaken, vmDirectory } from "../../../lib/model/definition/new_paths.ts";
import { DiskManagement, DiskProvisioning } from "../../../lib/model/enums.ts";
import { allDisks, namedDisks } from "../../../lib/model/vm.ts";
import { namesakePoolWarnings } from "../../../lib/vm/changes/namesake_pools.ts";
import { disk, SMALL_VMDEF } from "../../support/vmdef_examples.ts";

const POOLS = ["/vms/ds/nas", "/vms/ds/vm-nas", "/vms/ds/backups", "/vms/ds/site/far"];
const MOUNT_POINTS = new Set(POOLS.map(asTaken));

function vmWith(name: string, ...paths: string[]) {
  const made = { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 8 };
  const [osdisk = assert.fail(), ...disks] = paths.map((path) => disk(path, made));
  return { ...SMALL_VMDEF, name, osdisk, disks };
}

Deno.test("vmDirectory fits any name into one plain directory of the pool that was asked for", () => {
  const table = [
    ["web", "/vms", "/vms/ds/web"],
    ["backups", "/vms", "/vms/ds/vm-backups"],
    ["backups", "/vms/ds/backups", "/vms/ds/backups/backups"],
    ["backups", "/vms/ds/nas", "/vms/ds/nas/backups"],
    ["nas", "/vms", "/vms/ds/vm-vm-nas"],
    ["site", "/vms", "/vms/ds/site"],
    ["far", "/vms/ds/site", "/vms/ds/site/vm-far"],
    ["ci", "/vms", "/vms/ds/vm-ci"],
    ["ci", "/vms/ds/nas", "/vms/ds/nas/ci"],
    ["nvram", "/vms", "/vms/ds/vm-nvram"],
    [".iso", "/vms", "/vms/ds/vm-.iso"],
    [".virtxd", "/vms/ds/nas", "/vms/ds/nas/vm-.virtxd"],
    ["lost+found", "/vms/ds/nas", "/vms/ds/nas/vm-lost+found"],
    ["..", "/vms", "/vms/ds/vm-.."],
    ["a/b", "/vms", "/vms/ds/a-b"],
    ["ü".repeat(255), "/vms", `/vms/ds/${"ü".repeat(127)}`],
  ] as const;
  for (const [name, pool, directory] of table) assert.equal(vmDirectory(name, pool, MOUNT_POINTS), directory);
});

Deno.test("withFreeNumbers takes generated paths out of a namesake pool, and keeps typed ones", async () => {
  const pools = { isMountPoint: (path: string) => Promise.resolve(POOLS.includes(path)) };
  const typed = "/vms/ds/nas/mine.qcow2";
  const def = vmWith(
    "nas",
    "/vms/ds/nas/disk0.qcow2",
    "/vms/ds/nas/root.raw",
    "/vms/ds/nas/nas/disk0.qcow2",
    typed,
  );
  const placed = await withFreeNumbers(def, [typed], async (wanted) => ({
    obstacles: namedDisks(wanted).filter(([, { path }]) => path === "/vms/ds/vm-vm-nas/disk0.qcow2")
      .map(([name]) => ({ field: `${name}.path` })),
    warnings: await namesakePoolWarnings(pools, wanted, undefined),
  }));
  assert.deepEqual(allDisks(placed).map(({ path }) => path), [
    "/vms/ds/vm-vm-nas/disk1.qcow2",
    "/vms/ds/vm-vm-nas/root.raw",
    "/vms/ds/nas/nas/disk0.qcow2",
    typed,
  ]);
  assert.deepEqual(await namesakePoolWarnings(pools, def, def), []);
});

Deno.test("a clone stays in the pool of its original, whatever both are called", () => {
  const table = [
    ["web", "/vms/ds/web/disk0.qcow2", "backups", "/vms/ds/vm-backups/disk0.qcow2"],
    ["web", "/vms/ds/web/disk0.qcow2", "ci", "/vms/ds/vm-ci/disk0.qcow2"],
    ["ci", "/vms/ds/vm-ci/disk0.qcow2", "web", "/vms/ds/web/disk0.qcow2"],
    ["backups", "/vms/ds/vm-backups/disk0.qcow2", "web", "/vms/ds/web/disk0.qcow2"],
    ["backups", "/vms/ds/backups/disk0.qcow2", "web", "/vms/ds/backups/web/disk0.qcow2"],
  ] as const;
  for (const [original, path, name, copy] of table) {
    assert.equal(cloneDefinition(vmWith(original, path), name, undefined, POOLS).osdisk.path, copy);
  }
  const copied = copyDefinition(vmWith("web", "/vms/ds/web/root.qcow2"), "ci");
  assert.equal(copied.osdisk.path, "/vms/ds/vm-ci/root.qcow2");
});

Deno.test("a disk moves out of the pool that has its VM's name", () => {
  const def = vmWith("backups", "/vms/ds/backups/disk0.qcow2");
  assert.equal(pathInPool(def, def.osdisk, "/vms", MOUNT_POINTS), "/vms/ds/vm-backups/disk0.qcow2");
});
