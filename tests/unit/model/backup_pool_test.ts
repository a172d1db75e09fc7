// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { backupRuleOf } from "../../../lib/model/storage/backup.ts";
import { defaultBackupPool, withBackupPool } from "../../../lib/model/storage/backup_pool.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";

const NAS = "/vms/ds/nas";
const USB = "/vms/ds/usb";

Deno.test("defaultBackupPool takes the only pool for backups, and /vms only for a manual backup", () => {
  for (const use of ["manual", "scheduled"] as const) {
    assert.equal(defaultBackupPool([NAS], use), NAS);
    assert.throws(() => defaultBackupPool([NAS, USB], use), /choose one with --pool: \S+nas, \S+usb/);
  }
  assert.equal(defaultBackupPool([], "manual"), "/vms");
  assert.throws(() => defaultBackupPool([], "scheduled"), /no pool for backups/);
});

Deno.test("withBackupPool gives a new schedule the default, and moves no existing one", async () => {
  const vm = (fields: Readonly<Record<string, string>>) => ({
    ...SMALL_VMDEF,
    custom: Object.entries(fields).map(([name, value]) => ({ name: `virtx.backup-${name}`, value })),
  });
  const cases = [
    [{ every: "1d" }, undefined, NAS],
    [{ every: "1d" }, { every: "none" }, NAS],
    [{ every: "1d", pool: "/vms" }, undefined, "/vms"],
    [{ every: "2d" }, { every: "1d" }, "/vms"],
    [{ every: "2d" }, { every: "1d", pool: USB }, USB],
    [{ every: "none" }, { every: "1d", pool: USB }, undefined],
  ] as const;
  const pools = { forBackups: () => Promise.resolve([NAS]) };
  for (const [requested, old, pool] of cases) {
    const { custom } = await withBackupPool(vm(requested), old && vm(old), pools);
    assert.equal(backupRuleOf(custom)?.pool, pool, JSON.stringify([requested, old]));
  }
});
