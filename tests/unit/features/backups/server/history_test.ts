// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { dirname } from "node:path/posix";
import { joinedLists } from "../../../../../lib/features/backups/client/backup_lists.ts";
import type { BackupPage } from "../../../../../lib/features/backups/server/listing.ts";
import { VirtxError } from "../../../../../lib/model/error.ts";
import { nameAt } from "../../../../../lib/model/storage/backup_order.ts";
import { encodeManifest, type Manifest } from "../../../../../lib/storage/backups/backup_manifest.ts";
import { addPastBackups } from "../../../../support/past_backups.ts";
import { diskAt } from "../../../../support/shared_storage.ts";
import { VmHost } from "../../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../../support/vmdef_examples.ts";

Deno.test("long histories of backups", async (t) => {
  await using host = await VmHost.start();
  const vmdef = { ...SMALL_VMDEF, name: "web", osdisk: diskAt("/vms/ds/web.raw", { size: 1 }) };
  const web = await host.vms.create({ vmdef, host: "" });
  const backups = await host.vms.backupService.backups();
  const store = await host.storage.backups();
  const made = await backups.take(web, { pool: "/vms", full: false, exclude: [], deadline: 1 });
  const manifestOf = (vm: string, name: string): string =>
    store.file({ vm, pool: "/vms", name }, "backup.json");
  const addVm = (name: string, count: number): [vm: string, ...backups: string[]] => {
    const uuid = crypto.randomUUID();
    return [uuid, ...addPastBackups(dirname(manifestOf(web, made.name)), { uuid, name }, count)];
  };
  /** As if another host had deleted the backup, and made one of the same name. */
  const remake = async (vm: string, name: string, parent: string, more: Partial<Manifest> = {}) => {
    const { manifest } = await store.find(vm, parent);
    const disks = manifest.disks.map((disk) => ({ ...disk, parent: { name: parent, id: manifest.id } }));
    await Deno.writeFile(
      manifestOf(vm, name),
      encodeManifest({ ...manifest, id: crypto.randomUUID(), disks, ...more }),
    );
  };
  let onManifest = (): unknown => undefined;
  const { files } = store.tree;
  const read = files.read.bind(files);
  files.read = (path, limit) => {
    if (path.endsWith("backup.json")) onManifest();
    return read(path, limit);
  };

  await t.step("a delete sees a child that has taken the name of a known backup", async () => {
    const [vm, base = "", second = "", third = ""] = addVm("reused", 3);
    await backups.delete(vm, base, { isDryRun: true });
    await remake(vm, second, base);
    await remake(vm, third, second);
    await assert.rejects(backups.delete(vm, base), new RegExp(`${second} builds on it`));
  });

  await t.step("a delete sees a child whose name is earlier than that of its base", async () => {
    const [vm, child = "", moved = ""] = addVm("clock", 2);
    const base = nameAt(Date.now() + 86_400_000);
    await Deno.rename(dirname(manifestOf(vm, moved)), dirname(manifestOf(vm, base)));
    await backups.delete(vm, base, { isDryRun: true });
    await remake(vm, child, base, { follows: [base] });
    await assert.rejects(backups.delete(vm, base), new RegExp(`${child} builds on it`));
  });

  await t.step(
    "pages of any size add up to the whole list, with damage in bases on other pages",
    async () => {
      const [vm, base = "", child = "", unreadable = ""] = addVm("damaged", 3);
      await remake(vm, child, base);
      await Deno.remove(store.file({ vm, pool: "/vms", name: base }, "disk0.qcow2"));
      await Deno.writeTextFile(manifestOf(vm, unreadable), "{");
      const whole = await backups.page({});
      assert.equal(whole.next, undefined);
      assert.equal(whole.items.filter(({ flaw }) => flaw !== "").length, 3);
      for (const limit of [1, 2, 3, 100]) {
        const pages: BackupPage[] = [];
        do pages.unshift(await backups.page({ limit, cursor: pages[0]?.next })); while (pages[0]?.next);
        assert.ok(pages.every(({ items }) => items.length <= limit));
        assert.deepEqual(
          Map.groupBy(joinedLists(pages).items, ({ vm }) => vm),
          Map.groupBy(whole.items, ({ vm }) => vm),
        );
      }
    },
  );

  await t.step("a cursor outlives its backup", async () => {
    const [vm, first, second = ""] = addVm("paged", 2);
    const { next: cursor } = await backups.page({ vm, limit: 1 });
    await backups.delete(vm, second);
    assert.deepEqual((await backups.page({ vm, cursor })).items.map(({ name }) => name), [first]);
  });

  await t.step("a search by name follows the newest backup", async () => {
    const [vm, first = "", second = ""] = addVm("before", 2);
    const found = async (vmName: string): Promise<number> => (await backups.page({ vmName })).items.length;
    await remake(vm, second, first, { vmdef: { ...made.vmdef, name: "after" } });
    await Deno.utime(dirname(dirname(manifestOf(vm, first))), 1, 1);
    assert.deepEqual([await found("before"), await found("after")], [0, 2]);
    await backups.delete(vm, second);
    assert.deepEqual([await found("before"), await found("after")], [1, 0]);
  });

  await t.step("a manual backup has a file that is missing in any older one reported", async () => {
    const [oldest = ""] = addPastBackups(dirname(manifestOf(web, made.name)), { uuid: web, name: "web" }, 12);
    await Deno.remove(store.file({ vm: web, pool: "/vms", name: oldest }, "disk0.qcow2"));
    const alert = (): Promise<string | undefined> => host.storage.backupAlerts.text(web, "/vms");
    await backups.take(web, { pool: "/vms", full: false, exclude: [], deadline: 1 });
    assert.equal(await alert(), undefined, "the backup does not wait for that");
    onManifest = () => {
      throw new VirtxError("storage_unavailable", "the pool hangs");
    };
    await host.vms.backupService.reviewOlderBackups();
    let reads = 0;
    onManifest = () => reads++;
    await host.vms.backupService.reviewOlderBackups();
    assert.match(await alert() ?? "", new RegExp(oldest));
    reads = 0;
    await host.vms.backupService.reviewOlderBackups();
    assert.equal(reads, 0, "each backup causes one check");
  });

  await t.step("a list ends when its client leaves", async () => {
    const [vm] = addVm("left", 40);
    for (const limit of [undefined, 40]) {
      const client = new AbortController();
      let reads = 0;
      onManifest = () => ++reads === 5 && client.abort();
      await assert.rejects(backups.page({ vm, limit, signal: client.signal }), { kind: "cancelled" });
      assert.ok(reads < 25, `${reads} reads`);
    }
  });

  await t.step("deleting reads a few manifests per backup, from either end", async () => {
    for (const isOldestFirst of [true, false]) {
      const [vm, ...names] = addVm("pruned", 30);
      let reads = 0;
      onManifest = () => reads++;
      for (const name of isOldestFirst ? names : names.toReversed()) await backups.delete(vm, name);
      assert.deepEqual(await backups.list(vm), []);
      assert.ok(reads <= 5 * names.length, `${reads} reads`);
    }
  });
});
