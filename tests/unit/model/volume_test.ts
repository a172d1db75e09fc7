// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { copyDefinition } from "../../../lib/cli/definition/copy.ts";
import { newPath } from "../../../lib/model/definition/new_paths.ts";
import { completeDisk } from "../../../lib/cli/definition/disks.ts";
import { DiskManagement, DiskProvisioning } from "../../../lib/model/enums.ts";
import { leaseKey } from "../../../lib/model/storage/lease_key.ts";
import { isValidVolume, volumeName } from "../../../lib/model/storage/volume.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";

const POOL = "/dev/virtxd.san";

Deno.test("the path of a volume cannot be an option of lvm, lead elsewhere, or name an unfinished volume", () => {
  assert.ok(isValidVolume(`${POOL}/web-1.disk0`));
  const names = [
    "",
    "-f",
    "..",
    "a/../b",
    "a b",
    `_new.${"0".repeat(32)}`,
    "a_rimage",
    "snapshot1",
    "a".repeat(45),
  ];
  for (const name of names) assert.ok(!isValidVolume(`${POOL}/${name}`), name);
  for (const pool of ["", "-a", "A", "a.b", "a".repeat(17)]) {
    assert.ok(!isValidVolume(`/dev/virtxd.${pool}/a`), pool);
  }
});

Deno.test("every name of a VM gives a valid name of a volume", () => {
  for (const name of ["web_1", "-x", "snapshots", "pvmove", "größer als 1", "日本", "a-".repeat(60), ".a"]) {
    assert.ok(isValidVolume(`${POOL}/${volumeName(name, 20)}`), name);
  }
});

Deno.test("a new disk in a pool of volumes is managed and thick, and so is its copy", () => {
  const path = newPath({ size: 8 }, "web", new Set([`${POOL}/web.disk0`]), POOL) ?? "";
  const osdisk = completeDisk({ path, size: 8 });
  assert.deepEqual(
    [path, osdisk.man, osdisk.prov],
    [`${POOL}/web.disk1`, DiskManagement.managed, DiskProvisioning.thick],
  );
  assert.equal(completeDisk({ path }).man, DiskManagement.unmanaged);
  const copy = copyDefinition({ ...SMALL_VMDEF, name: "web", osdisk, disks: [] }, "db");
  assert.deepEqual(copy.osdisk, { ...osdisk, path: `${POOL}/db.disk0` });
});

Deno.test("a volume whose name begins like a link of udev does not get the lease of a LUN", () => {
  assert.equal(leaseKey(`${POOL}/scsi-3600a.disk0`), undefined);
});
