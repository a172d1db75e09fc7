// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { savedDiskId } from "../../../../../lib/model/definition/saved_disks.ts";
import { withoutIds } from "../../../../../lib/model/definition/identity.ts";
import { baseOf, type GuestBackupPlan } from "../../../../../lib/features/backups/server/guest_backup.ts";
import { encodeManifest } from "../../../../../lib/storage/backups/backup_manifest.ts";
import type { StoredBackup } from "../../../../../lib/storage/backups/backup_store.ts";
import { diskAt } from "../../../../support/shared_storage.ts";
import { VmHost } from "../../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../../support/vmdef_examples.ts";

const PATHS = ["/vms/ds/a.qcow2", "/vms/ds/b.qcow2"] as const;
const BYTES = 1 << 20;

Deno.test("an increment on another disk is flagged, and its chain is not continued", async () => {
  await using host = await VmHost.start();
  const { storage } = host;
  const store = await storage.backups();
  const vm = crypto.randomUUID();
  const vmdef = withoutIds({
    ...SMALL_VMDEF,
    name: "web",
    osdisk: diskAt(PATHS[0]),
    disks: [diskAt(PATHS[1])],
  });
  const add = async (ids: readonly string[], base?: StoredBackup): Promise<StoredBackup> => {
    const place = await store.plan(vm, "/vms", Date.now());
    const parent = base && { name: base.name, id: base.manifest.id };
    for (const index of PATHS.keys()) await store.createImage(place, index, BYTES);
    const disks = PATHS.map((path, index) => ({
      path,
      id: ids[index],
      bytes: BYTES,
      why: "",
      tracked: path,
    }));
    const fields = {
      id: crypto.randomUUID(),
      taken: 1,
      consistency: "crash",
      scheduled: false,
      vmdef,
    } as const;
    const made = await store.finish(place, { ...fields, disks });
    // This version would refuse to finish it.
    const manifest = { ...made.manifest, disks: made.manifest.disks.map((disk) => ({ ...disk, parent })) };
    await store.writeState(place, "backup.json", encodeManifest(manifest));
    return { ...made, manifest };
  };
  /** The flags of a backup, and why the next one of the disk with this ID would be full. */
  const judged = async (previous: StoredBackup, id: string): Promise<string> => {
    const [{ flaw = "", doubt = "" } = {}] = await store.describe([previous]);
    const [path] = PATHS;
    const plan: Partial<GuestBackupPlan> = {
      place: previous,
      previous,
      live: "<domain/>",
      ids: new Map([[path, id]]),
      chainMax: 9,
    };
    const hypervisor = { definition: () => Promise.resolve(plan.live) };
    const options = { hypervisor, store, storage } as unknown as Parameters<typeof baseOf>[0];
    const { why } = await baseOf(
      options,
      plan as GuestBackupPlan,
      { path, tracked: path },
      BYTES,
      () => Promise.resolve(true),
    );
    return `${flaw ? "damaged" : doubt ? "suspect" : "sound"}: ${why ?? "continued"}`;
  };

  const [one = "", two = ""] = PATHS.map((path) => savedDiskId({ vm, vmdef }, { path }));
  for (const full of [await add([one, two]), await add([])]) {
    assert.equal(await judged(full, one), "sound: continued");
    assert.equal(await judged(full, two), "sound: its path has changed");
    assert.equal(await judged(full, "new"), "sound: there is no backup to build on");
    assert.equal(await judged(await add([one, two], full), one), "sound: continued");
    const exchanged = await add([two, one], await add([two, one], full));
    assert.match(await judged(exchanged, two), /^damaged: .* is based on another disk/);
    await assert.rejects(store.content(exchanged, PATHS[0]), /belongs on \/vms\/ds\/b.qcow2/);
    const reattached = await add(["new", two], await add(["new", two], full));
    assert.match(await judged(reattached, "new"), /^suspect: .* may be based on another disk/);
    assert.equal((await store.content(reattached, PATHS[0])).bases?.length, 2);
  }
});
