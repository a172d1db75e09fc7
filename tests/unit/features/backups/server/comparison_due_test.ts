// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { isComparisonDue } from "../../../../../lib/features/backups/server/comparison.ts";
import type { StoredBackup } from "../../../../../lib/storage/backups/backup_store.ts";

Deno.test("a comparison stays due when a disk is adopted", () => {
  const disks = [{ id: "disk", path: "/srv/a.qcow2", uncompared: 2 }];
  const previous = { manifest: { disks } } as unknown as StoredBackup;
  const path = "/vms/ds/srv/a.qcow2";
  const ids = new Map([[path, "disk"]]);
  assert.equal(isComparisonDue({ previous, ids, compareEvery: 3 }, path), true);
  assert.equal(isComparisonDue({ previous, ids, compareEvery: 4 }, path), false);
});
