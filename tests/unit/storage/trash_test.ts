// SPDX-License-Identifier: GPL-2.0-or-later
import { fileURLToPath } from "node:url";
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { DiskProvisioning } from "../../../lib/model/enums.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { UNTIL_EMPTIED } from "../../../lib/model/storage/trash.ts";
import { Health } from "../../../lib/diagnostics/health.ts";
import type { Libc } from "../../../lib/posix/libc.ts";
import { LocalFiles } from "../../../lib/posix/local_files.ts";
import { Tree } from "../../../lib/posix/tree.ts";
import type { Storage } from "../../../lib/storage/host/storage.ts";
import type { KnownVms } from "../../../lib/storage/trash.ts";
import { entryName } from "../../../lib/storage/trash_claims.ts";
import { TrashEntries } from "../../../lib/storage/trash_entries.ts";
import type { Removal } from "../../../lib/storage/trash_removal.ts";
import { until } from "../../../scripts/lab/until.ts";
import { runKilledAt } from "../../support/killed.ts";
import { numberedUuid } from "../../support/vm_info.ts";
import { Mounted } from "../../support/mounted.ts";
import { run } from "../../support/run.ts";
import { diskAt, SharedStorage } from "../../support/shared_storage.ts";

const program = fileURLToPath(new URL("./trash_program.ts", import.meta.url));
const OS = "/vms/ds/web/os.raw";
const DATA = "/vms/ds/web/deep/data.raw";
const ID = numberedUuid(1);
const DAY_MS = 86_400_000;
const [HERE, THERE] = [numberedUuid(8), numberedUuid(9)];
/** What is known of VMs where there are none. */
const NO_VMS: KnownVms = {
  isDefined: () => Promise.resolve(false),
  release: () => Promise.resolve(),
  used: () => Promise.resolve(new Set<string>()),
};

/** Makes files whose content is their path and a word. */
async function make(shared: SharedStorage, word: string, ...paths: readonly string[]): Promise<void> {
  for (const path of paths) {
    await Deno.mkdir(shared.at(path).replace(/\/[^/]*$/, ""), { recursive: true });
    await Deno.writeTextFile(shared.at(path), `${path} ${word}`, { createNew: true });
  }
}

async function decide(storage: Storage, paths: readonly string[], id = ID): Promise<Removal> {
  const files = [];
  for (const path of paths) {
    const mark = await storage.disks.mark(path);
    if (mark !== undefined) files.push({ path, mark });
  }
  return { id, vm: numberedUuid(7), name: "web", host: HERE, xml: "<domain/>", files, now: false };
}

/** What is in the trash, but for info.json and the storage's own probe. */
async function trashed(shared: SharedStorage): Promise<string[]> {
  const found = await run("find", shared.at("/vms/ds"), "-path", "*/.virtxd/trash/*", "-type", "f");
  return found.trim().split("\n").filter((name) => /\/\d+$/.test(name));
}

function content(shared: SharedStorage, path: string): Promise<string | undefined> {
  return Deno.readTextFile(shared.at(path)).catch(() => undefined);
}

Deno.test("deleted files leave their paths, with directories that become empty, and can be restored", async () => {
  await using shared = await SharedStorage.create();
  await make(shared, "old", OS, DATA, "/vms/ds/other/kept.raw");
  const storage = shared.storage();
  const before = await storage.disks.mark(OS);
  const outcome = await storage.files.discard(await decide(storage, [OS, DATA, "/vms/ds/web/none.raw"]));
  assert.deepEqual(await shared.names(), ["other/", "other/kept.raw"]);

  const [entry, ...others] = await storage.trash.list();
  assert.deepEqual(others, []);
  assert.deepEqual([entry?.id, entry?.damage, entry?.busy], [ID, "", false]);
  assert.deepEqual(entry?.files, [{ path: OS, state: "kept" }, { path: DATA, state: "kept" }]);
  const { deletedAt = 0, until, name, xml } = entry?.info ?? {};
  assert.deepEqual([until, name, xml], [deletedAt + DAY_MS, "web", "<domain/>"]);
  assert.deepEqual(outcome, { failures: [], until });
  assert.ok(Math.abs(deletedAt - Date.now()) < 60_000);

  assert.deepEqual(await storage.trash.restore(ID), [OS, DATA]);
  assert.equal(await content(shared, OS), `${OS} old`);
  assert.deepEqual(await storage.disks.mark(OS), before);
  assert.deepEqual(await storage.trash.list(), []);
  assert.deepEqual(await trashed(shared), []);
});

Deno.test("a deletion that is carried out late leaves a file alone that has the path by then, at once and again", async () => {
  await using shared = await SharedStorage.create();
  const storage = shared.storage();
  await make(shared, "old", OS);
  const removal = await decide(storage, [OS]);
  await Deno.remove(shared.at(OS));
  await make(shared, "new", OS);
  for (let n = 0; n < 2; n++) {
    assert.deepEqual(await storage.files.discard(removal), { failures: [], until: undefined });
    assert.equal(await content(shared, OS), `${OS} new`);
  }
  assert.deepEqual(await storage.trash.list(), []);
});

/**
 * Files of which another takes the place of one just before that is renamed; and maybe of that, too, right
 * after.
 */
class Swapping extends LocalFiles {
  constructor(libc: Libc, readonly swap: readonly ["before"] | readonly ["before", "after"]) {
    super(libc);
  }

  override async rename(path: string, to: string): Promise<void> {
    if (!path.endsWith("/os.raw")) return await super.rename(path, to);
    await super.rename(path, `${path}.mine`);
    await Deno.writeTextFile(path, "another's");
    await super.rename(path, to);
    if (this.swap.length > 1) await Deno.writeTextFile(path, "a third's");
  }
}

Deno.test("a file that takes the path at the very last moment is put back", async () => {
  await using shared = await SharedStorage.create();
  await make(shared, "old", OS);
  const storage = shared.storage({ tree: new Tree(shared.root, new Swapping(shared.libc, ["before"])) });
  const removal = await decide(storage, [OS]);
  for (let n = 0; n < 2; n++) {
    await storage.files.discard(removal);
    assert.equal(await content(shared, OS), "another's");
    assert.deepEqual(await trashed(shared), []);
  }
});

Deno.test("another's file whose path is taken again is kept and reported until it is restored or emptied by force", async (t) => {
  for (const end of ["restore", "empty"]) {
    await t.step(end, async () => {
      await using shared = await SharedStorage.create();
      await make(shared, "old", OS);
      const health = new Health();
      const tree = new Tree(shared.root, new Swapping(shared.libc, ["before", "after"]));
      const storage = shared.storage({ health, tree, trashMs: 1 });
      await storage.files.discard(await decide(storage, [OS]));
      assert.equal(await content(shared, OS), "a third's");
      assert.match(health.conditions[0]?.reason ?? "", /nobody deleted, from \/vms\/ds\/web\/os\.raw/);

      await storage.trash.tidy();
      assert.deepEqual((await storage.trash.list())[0]?.files, [{ path: OS, state: "foreign" }]);
      await assert.rejects(storage.trash.restore(ID), {
        kind: "conflict",
        message: /"\/vms\/ds\/web\/os\.raw" exists/,
      });
      await assert.rejects(storage.trash.empty(ID), { kind: "conflict", message: /is not what was deleted/ });
      const later = new Health();
      await shared.storage({ health: later }).trash.tidy();
      assert.equal(later.conditions.length, 1, "another host, or a later life, reports it, too");
      const [name = ""] = await trashed(shared);
      assert.equal(await Deno.readTextFile(name), "another's");

      if (end === "empty") await storage.trash.empty(ID, { force: true });
      else {
        await Deno.remove(shared.at(OS));
        await storage.trash.restore(ID);
        assert.equal(await content(shared, OS), "another's");
      }
      assert.deepEqual(health.conditions, []);
      assert.deepEqual(await trashed(shared), []);
    });
  }
});

Deno.test("killed at any step, a deletion ends the same way when it is repeated, whoever has the path by then", async (t) => {
  const points: string[] = [];
  for (let n = 1;; n++) {
    await using shared = await SharedStorage.create();
    const storage = shared.storage();
    await make(shared, "old", OS, DATA);
    const removal = await decide(storage, [OS, DATA]);
    const point = await runKilledAt(n, program, shared.root, "put", JSON.stringify(removal), HERE);
    if (point === undefined) break;
    points.push(point);
    await t.step(`${n}: ${point}`, async () => {
      const gone = [OS, DATA].filter((path) => !exists(shared.at(path)));
      await make(shared, "new", ...gone);
      for (let again = 0; again < 2; again++) await storage.files.discard(removal);
      for (const path of [OS, DATA]) {
        assert.equal(await content(shared, path), gone.includes(path) ? `${path} new` : undefined);
      }
      assert.equal((await trashed(shared)).length, 2);
    });
  }
  assert.deepEqual(points, [
    "trash.recorded",
    "trash.renamed",
    "trash.moved",
    "trash.renamed",
    "trash.moved",
  ]);
});

/**
 * Has a program of this host put files into the trash and restore or empty them, killed at a point;
 * undefined: it was not.
 */
async function cutOff(
  shared: SharedStorage,
  n: number,
  action: string,
  removal: Partial<Removal> = {},
): Promise<string | undefined> {
  const storage = shared.storage({ hostUuid: HERE });
  await make(shared, "old", OS, DATA);
  await storage.files.discard({ ...await decide(storage, [OS, DATA]), ...removal });
  return await runKilledAt(n, program, shared.root, action, ID, HERE);
}

Deno.test("killed at any step, a restore or an emptying can be repeated once another host has given its claim back", async (t) => {
  for (const action of ["restore", "empty"]) {
    for (let n = 1;; n++) {
      await using shared = await SharedStorage.create();
      const point = await cutOff(shared, n, action);
      if (point === undefined) break;
      await t.step(`${action} ${n}: ${point}`, async () => {
        const storage = shared.storage({ hostUuid: THERE });
        await assert.rejects(storage.trash.restore(ID), { kind: "conflict", message: /is changing it/ });
        assert.ok(await storage.trash.settle(NO_VMS));
        await storage.trash.tidy();
        assert.equal((await storage.trash.list())[0]?.busy, true, "the other host may be at it");
        await storage.trash.tidy();
        await (action === "restore" ? storage.trash.restore(ID) : storage.trash.empty(ID));
        const wanted = action === "restore" ? `${OS} old` : undefined;
        assert.equal(await content(shared, OS), wanted);
        assert.deepEqual(await storage.trash.list(), []);
        assert.deepEqual(await trashed(shared), []);
      });
    }
  }
});

Deno.test("killed at any step, a restore or an emptying is settled by its own host at once", async (t) => {
  const defined = { ...NO_VMS, isDefined: () => Promise.resolve(true) };
  const cases: readonly (readonly [string, KnownVms, string | undefined, readonly string[]])[] = [
    ["restore", NO_VMS, "<domain/>", ["claimed: kept", "linked: kept", "linked: kept", "emptied: back"]],
    ["restore", defined, "<domain/>", ["claimed: kept", "linked: kept", "linked: back", "emptied: back"]],
    ["restore", NO_VMS, undefined, ["claimed: kept", "linked: kept", "linked: back", "emptied: back"]],
    ["empty", NO_VMS, "<domain/>", ["claimed: kept", "emptied: gone"]],
  ];
  for (const [action, vms, xml, expected] of cases) {
    for (const [n, end] of expected.entries()) {
      await t.step(`${action}, ${xml ?? "disks only"}, ${n}: ${end}`, async () => {
        await using shared = await SharedStorage.create();
        const point = await cutOff(shared, n + 1, action, { xml });
        const storage = shared.storage({ hostUuid: HERE });
        assert.ok(await storage.trash.settle(vms));
        const kept = (await storage.trash.list()).map(({ id, busy }) => `${id} ${busy}`);
        const isBack = await content(shared, OS) === `${OS} old`;
        assert.equal(isBack, await content(shared, DATA) === `${DATA} old`);
        assert.equal(`${point?.slice(6)}: ${isBack ? "back" : kept.length > 0 ? "kept" : "gone"}`, end);
        assert.deepEqual(kept, end.endsWith("kept") ? [`${ID} false`] : []);
        assert.equal((await trashed(shared)).length, end.endsWith("kept") ? 2 : 0);
        if (!end.endsWith("kept")) return;
        assert.deepEqual(await shared.names(), [], "nothing is left at the old paths");
        await storage.trash.restore(ID);
        assert.equal(await content(shared, DATA), `${DATA} old`);
      });
    }
  }
});

Deno.test("a file that came back by a restore that was cut off stays if a VM has it by now", async () => {
  await using shared = await SharedStorage.create();
  await cutOff(shared, 3, "restore");
  const storage = shared.storage({ hostUuid: HERE });
  await storage.trash.settle({ ...NO_VMS, used: () => Promise.resolve(new Set([OS])) });
  assert.deepEqual(await shared.names(), ["web/", "web/os.raw"]);
  assert.equal((await trashed(shared)).length, 2);
});

Deno.test("entries that cannot be settled yet are kept for later, and those under way are not taken for remains", async () => {
  await using shared = await SharedStorage.create();
  await cutOff(shared, 3, "restore");
  const storage = shared.storage({ hostUuid: HERE });
  const unknown = () => Promise.reject(new VirtxError("unavailable", "libvirt is away"));
  assert.equal(await storage.trash.settle({ ...NO_VMS, isDefined: unknown }), false);
  assert.deepEqual(await shared.names(), ["web/", "web/deep/", "web/deep/data.raw", "web/os.raw"]);
  assert.ok(await storage.trash.settle(NO_VMS));
  assert.deepEqual(await shared.names(), []);

  await storage.trash.restore(ID, async () => {
    assert.ok(await storage.trash.settle(NO_VMS));
    assert.equal((await storage.trash.list())[0]?.busy, true);
  });
  assert.equal(await content(shared, OS), `${OS} old`);
});

Deno.test("a claim has the form that earlier versions know, and theirs is given back by time alone", async () => {
  await using shared = await SharedStorage.create();
  const storage = shared.storage();
  await make(shared, "old", OS);
  await storage.files.discard(await decide(storage, [OS]));
  const at = shared.at("/vms/ds/.virtxd/trash");
  await storage.trash.restore(ID, async () => {
    const [name] = await Array.fromAsync(Deno.readDir(at));
    assert.match(name?.name ?? "", /^\.([0-9a-f-]{36})\.[0-9a-f-]{36}\.claimed$/);
  });
  await storage.files.discard(await decide(storage, [OS]));
  await Deno.rename(`${at}/${ID}`, `${at}/.${ID}.7d5ee3f3-51c6-4a0f-9a2f-3ff55c4b1c86.claimed`);
  const busy = async () => (await storage.trash.list()).map(({ busy }) => busy);
  assert.ok(await storage.trash.settle(NO_VMS));
  await storage.trash.tidy();
  assert.deepEqual(await busy(), [true]);
  await storage.trash.tidy();
  assert.deepEqual(await busy(), [false]);
});

Deno.test("a restore that another host has taken for dead, and repeated, takes nothing away when it fails", async () => {
  await using shared = await SharedStorage.create();
  const other = shared.storage({ hostUuid: THERE });
  let asleep = true;
  const storage = shared.storage({
    fault: async (point) => {
      if (point !== "trash.linked" || !asleep) return;
      asleep = false;
      for (let look = 0; look < 2; look++) await other.trash.tidy();
      await other.trash.restore(ID);
    },
  });
  await make(shared, "old", OS, DATA);
  await storage.files.discard(await decide(storage, [OS, DATA]));
  await assert.rejects(storage.trash.restore(ID), { kind: "storage" });
  assert.equal(await content(shared, OS), `${OS} old`);
  assert.equal(await content(shared, DATA), `${DATA} old`);
});

/** Files that somebody renames between two looks. */
class Renamed extends LocalFiles {
  task: (() => Promise<void>) | undefined;

  override async directories(path: string): Promise<string[]> {
    const names = await super.directories(path);
    await this.task?.();
    this.task = undefined;
    return names;
  }
}

Deno.test("an entry that is claimed while the trash is looked through is among what is there", async () => {
  await using shared = await SharedStorage.create();
  const files = new Renamed(shared.libc);
  const storage = shared.storage({ tree: new Tree(shared.root, files) });
  await make(shared, "old", OS);
  await storage.files.discard(await decide(storage, [OS]));
  const { promise: listed, resolve } = Promise.withResolvers<void>();
  let restoring: Promise<unknown> | undefined;
  files.task = async () => {
    const claimed = Promise.withResolvers<void>();
    restoring = shared.storage().trash.restore(ID, () => {
      claimed.resolve();
      return listed;
    });
    await claimed.promise;
  };
  assert.deepEqual((await storage.trash.list()).map(({ id, busy }) => [id, busy]), [[ID, true]]);
  resolve();
  await restoring;
});

/** Files on NFS, which repeats a call whose answer was lost. */
class Repeating extends LocalFiles {
  override async rename(path: string, to: string): Promise<void> {
    await super.rename(path, to);
    if (to.endsWith(".claimed")) await super.rename(path, to);
  }
}

Deno.test("an entry is claimed though the answer of the storage was lost", async () => {
  await using shared = await SharedStorage.create();
  const storage = shared.storage({ tree: new Tree(shared.root, new Repeating(shared.libc)) });
  await make(shared, "old", OS);
  await storage.files.discard(await decide(storage, [OS]));
  assert.deepEqual(await storage.trash.restore(ID), [OS]);
});

Deno.test("a restore that finds one path taken, or whose VM cannot be defined, changes nothing", async () => {
  await using shared = await SharedStorage.create();
  const storage = shared.storage();
  await make(shared, "old", OS, DATA);
  await storage.files.discard(await decide(storage, [OS, DATA]));
  await make(shared, "new", DATA);
  await assert.rejects(storage.trash.restore(ID), {
    kind: "conflict",
    message:
      `Cannot restore trash entry ${ID}: "${DATA}" exists; move it away first, or give the VM another name and free paths: virtx trash restore ${ID} --name NAME`,
  });
  assert.deepEqual(await shared.names(), ["web/", "web/deep/", "web/deep/data.raw"]);
  await Deno.remove(shared.at("/vms/ds/web"), { recursive: true });
  await assert.rejects(storage.trash.restore(ID, () => Promise.reject(new VirtxError("refused", "no"))), {
    kind: "refused",
  });
  assert.deepEqual(await shared.names(), []);
  assert.equal((await trashed(shared)).length, 2);
  await assert.rejects(storage.trash.restore(numberedUuid(2)), { kind: "not_found" });
});

Deno.test("expired entries are removed, others stay, and without a grace period files are gone at once", async () => {
  await using shared = await SharedStorage.create();
  const storage = shared.storage();
  await make(shared, "old", OS, DATA);
  const [now, never] = [numberedUuid(2), numberedUuid(3)];
  const gone = await storage.files.discard({ ...await decide(storage, [OS], now), now: true });
  assert.deepEqual(gone, { failures: [], until: undefined });
  assert.deepEqual(await trashed(shared), []);
  await make(shared, "old", OS);
  await shared.storage({ trashMs: 0 }).files.discard(await decide(storage, [OS], never));
  assert.deepEqual(await storage.trash.list(), []);

  await make(shared, "old", OS);
  await shared.storage({ trashMs: 1 }).files.discard(await decide(storage, [OS], now));
  await storage.files.discard(await decide(storage, [DATA], never));
  await new Promise((resolve) => setTimeout(resolve, 20));
  const probe = shared.at(`/vms/ds/.virtxd/trash/.now.${ID}.tmp`); // of a host that was cut off
  await Deno.writeTextFile(probe, "");
  await Promise.all([storage.trash.tidy(), shared.storage().trash.tidy()]);
  await storage.trash.tidy();
  await assert.rejects(Deno.lstat(probe), Deno.errors.NotFound);
  assert.deepEqual((await storage.trash.list()).map(({ id }) => id), [never]);
});

Deno.test("tidying writes nothing while no entry has expired", async () => {
  await using shared = await SharedStorage.create();
  const storage = shared.storage();
  await make(shared, "old", OS);
  await storage.files.discard(await decide(storage, [OS]));
  const trash = shared.at("/vms/ds/.virtxd/trash");
  await Deno.utime(trash, 1, 1);
  await storage.trash.tidy();
  assert.equal((await Deno.stat(trash)).mtime?.getTime(), 1_000);
});

Deno.test("a clock that jumps does not empty the trash, neither the storage's nor a host's", async () => {
  await using shared = await SharedStorage.create();
  const [ahead, behind] = [2 * DAY_MS, -2 * DAY_MS].map((ms) =>
    shared.storage({ clock: () => Date.now() + ms, trashMs: DAY_MS })
  );
  assert.ok(ahead && behind);
  await make(shared, "old", OS, DATA);
  const { until = 0 } = await behind.files.discard(await decide(behind, [OS]));
  assert.ok(until > Date.now() + DAY_MS / 2);
  await ahead.trash.tidy();
  assert.equal((await ahead.trash.list()).length, 1);
  await shared.storage({ trashMs: 1 }).files.discard(await decide(ahead, [DATA], numberedUuid(2)));
  await new Promise((resolve) => setTimeout(resolve, 20));
  await behind.trash.tidy();
  assert.equal((await behind.trash.list()).length, 2);
  await ahead.trash.tidy();
  assert.equal((await ahead.trash.list()).length, 1);
});

Deno.test("an entry without a grace period has not expired for other hosts while its files are still being moved", async () => {
  await using shared = await SharedStorage.create();
  const other = shared.storage();
  let looks = 0;
  const storage = shared.storage({
    fault: async (point) => {
      if (point !== "trash.renamed") return;
      looks++;
      await other.trash.tidy();
    },
  });
  await make(shared, "old", OS, DATA);
  const removal = { ...await decide(storage, [OS, DATA]), now: true };
  assert.deepEqual(await storage.files.discard(removal), { failures: [], until: undefined });
  assert.equal(looks, 2);
  assert.deepEqual(await shared.names(), []);
  assert.deepEqual(await other.trash.list(), []);
});

Deno.test("unreadable entries of the trash are shown and left alone, and lead to no other files", async () => {
  await using shared = await SharedStorage.create();
  const storage = shared.storage();
  const entry = `/vms/ds/.virtxd/trash/${ID}`;
  const info = {
    format: 1,
    vm: numberedUuid(7),
    name: "web",
    host: numberedUuid(8),
    deletedAt: 1,
    until: 2,
    files: [{ n: 0, path: OS, sizeBytes: 1, mark: { inode: "1", bytes: 1, modified: "1" }, pool: "" }],
  };
  await make(shared, "kept", `${entry}/0`, "/vms/ds/web/kept.raw");
  const bad: readonly unknown[] = [
    undefined,
    "no JSON",
    { ...info, format: 2 },
    { ...info, files: [{ ...info.files[0], path: "/etc/passwd" }] },
    { ...info, files: [{ ...info.files[0], path: "/vms/ds/../x.raw" }] },
    { ...info, files: [{ ...info.files[0], n: -1 }] },
    { ...info, files: [{ ...info.files[0], pool: "../.." }] },
    { ...info, files: [{ ...info.files[0], pool: "other" }] },
  ];
  for (const text of bad) {
    if (text !== undefined) {
      const written = typeof text === "string" ? text : JSON.stringify(text);
      await Deno.writeTextFile(shared.at(`${entry}/info.json`), written);
    }
    const [found] = await storage.trash.list();
    assert.match(found?.damage ?? "", /info\.json/, JSON.stringify(text));
    await storage.trash.tidy();
    await storage.trash.tidy();
    await assert.rejects(storage.trash.restore(ID), { kind: "conflict" }, JSON.stringify(text));
    assert.equal(await content(shared, `${entry}/0`), `${entry}/0 kept`);
  }
  await assert.rejects(storage.trash.empty(ID), { kind: "conflict", message: /use --force/ });
  await storage.trash.empty(ID, { force: true });
  assert.deepEqual(await storage.trash.list(), []);
  assert.deepEqual(await shared.names(), ["web/", "web/kept.raw"]);
});

Deno.test("below a file system of its own, the trash lies in that", async () => {
  await using shared = await SharedStorage.create();
  const storage = shared.storage();
  const pool = shared.at("/vms/ds/pool");
  await Deno.mkdir(pool);
  await using _mount = await Mounted.tmpfs(pool);
  const path = "/vms/ds/pool/web/os.raw";
  await make(shared, "old", path);
  await storage.files.discard(await decide(storage, [path]));
  assert.deepEqual(await trashed(shared), [`${pool}/.virtxd/trash/${ID}/0`]);
  assert.deepEqual(await shared.names(), ["pool/"]);
  await storage.trash.restore(ID);
  assert.equal(await content(shared, path), `${path} old`);
  await storage.files.discard(await decide(storage, [path]));
  await storage.trash.empty(ID);
  assert.deepEqual(await trashed(shared), []);
});

Deno.test("a file in another host's local pool is not taken for missing, and keeps its size", async () => {
  await using shared = await SharedStorage.create();
  const storage = shared.storage();
  const pool = shared.at("/vms/ds/pool");
  await Deno.mkdir(pool);
  await using _mount = await Mounted.tmpfs(pool);
  const path = "/vms/ds/pool/web/os.raw";
  await make(shared, "old", path);
  await Deno.truncate(shared.at(path), 2 ** 30);
  await storage.files.discard(await decide(storage, [path]));
  const tree = new Tree(shared.at("/vms/ds"), shared.tree.files);
  const [{ info, bytes } = assert.fail()] = await storage.trash.list();
  const seenBy = async (host: string) => {
    const [entry] = await new TrashEntries(tree, storage.pools, host).all();
    return [entry?.files[0]?.state, entry?.unseenBytes];
  };
  await Deno.remove(`${pool}/.virtxd`, { recursive: true });
  assert.deepEqual(await seenBy(info?.host ?? ""), ["missing", 0]);
  assert.deepEqual(await seenBy(numberedUuid(7)), ["unseen", bytes]);
});

Deno.test("a new disk that does not fit leaves the trash alone, and says what that holds", async () => {
  await using shared = await SharedStorage.create();
  await using _mount = await Mounted.tmpfs(shared.at("/vms/ds"), "40m");
  const storage = shared.storage();
  const thick = (name: string) => diskAt(`/vms/ds/${name}.raw`, { size: 12, prov: DiskProvisioning.thick });
  const provision = async (name: string) => {
    const created = await storage.disks.plan(thick(name), name);
    await storage.disks.provision(created, thick(name));
    await storage.disks.commit(created);
  };
  for (const [n, name] of ["first", "second", "third"].entries()) {
    await provision(name);
    await storage.files.discard(await decide(storage, [thick(name).path], numberedUuid(20 + n)));
  }
  await assert.rejects(provision("fourth"), {
    code: "no_space",
    message: /; virtx trash empty --pool \/vms frees 36 MiB$/,
  });
  assert.deepEqual((await storage.trash.list()).map(({ id }) => id), [20, 21, 22].map(numberedUuid));
  for (const { id } of await storage.trash.list()) await storage.trash.empty(id);
  for (const name of ["fourth", "fifth", "sixth"]) await provision(name);
  await assert.rejects(provision("seventh"), { kind: "storage", message: /No space left.*MiB are free\)$/ });
  assert.deepEqual(await shared.names(), ["fifth.raw", "fourth.raw", "sixth.raw"]);

  // Not even an entry can be begun, so only a permanent deletion works.
  await run("sh", "-c", `head -c 40M /dev/zero > ${shared.at("/vms/ds/filler")} 2>/dev/null || true`);
  const removal = await decide(storage, [thick("fifth").path]);
  for (const mode of [{}, { isDryRun: true }]) {
    await assert.rejects(storage.trash.requireTakes([thick("fifth").path], "", mode), { code: "no_space" });
  }
  await assert.rejects(storage.files.discard(removal), /No space left/);
  assert.ok(await storage.files.exists(thick("fifth").path));
  await storage.files.discard({ ...removal, now: true });
  assert.deepEqual(await shared.names(), ["filler", "fourth.raw", "sixth.raw"]);
});

Deno.test("a new disk that does not fit is only told of the trash of its own file system", async () => {
  await using shared = await SharedStorage.create();
  const storage = shared.storage();
  const pool = shared.at("/vms/ds/pool");
  await Deno.mkdir(pool);
  await using _mount = await Mounted.tmpfs(pool, "20m");
  await make(shared, "x".repeat(2 << 20), OS);
  await storage.files.discard(await decide(storage, [OS], numberedUuid(20)));
  const provision = async (name: string) => {
    const disk = diskAt(`/vms/ds/pool/${name}/os.raw`, { size: 12, prov: DiskProvisioning.thick });
    const created = await storage.disks.plan(disk, name);
    await storage.disks.provision(created, disk);
    await storage.disks.commit(created);
    return disk.path;
  };
  const first = await provision("first");
  await assert.rejects(provision("second"), { code: "no_space", message: /\([78] MiB are free\)$/ });
  await storage.files.discard(await decide(storage, [first], numberedUuid(21)));
  await assert.rejects(provision("second"), { message: /--pool \/vms\/ds\/pool frees 12 MiB$/ });
});

Deno.test("a creation that fails for another reason is no lack of space, whatever the disk is called", async () => {
  await using shared = await SharedStorage.create();
  const storage = shared.storage();
  await make(shared, "old", OS);
  await storage.files.discard(await decide(storage, [OS]));
  const disk = diskAt("/vms/ds/no space/quota/os.raw");
  const created = await storage.disks.plan(disk, "tag");
  await Deno.writeTextFile(shared.at("/vms/ds/no space"), "a file where a directory was to be");
  await assert.rejects(storage.disks.provision(created, disk), {
    code: "storage",
    message: /not a directory/i,
  });
  assert.deepEqual((await storage.trash.list()).map(({ id }) => id), [ID]);
});

Deno.test("where the file system of an entry's files is not mounted, it is neither restored nor emptied", async () => {
  await using shared = await SharedStorage.create();
  const storage = shared.storage();
  const pool = shared.at("/vms/ds/pool");
  await Deno.mkdir(pool);
  const path = "/vms/ds/pool/os.raw";
  {
    await using _mount = await Mounted.tmpfs(pool);
    await make(shared, "old", path);
    await storage.files.discard({ ...await decide(storage, [path]), xml: undefined });
  }
  const refusal = { kind: "conflict", message: /no file system is mounted at "\/vms\/ds\/pool"/ };
  await assert.rejects(storage.trash.restore(ID), refusal);
  await assert.rejects(storage.trash.empty(ID), refusal);
  assert.deepEqual((await storage.trash.list()).map(({ id, busy }) => [id, busy]), [[ID, false]]);
  await storage.trash.empty(ID, { force: true });
  assert.deepEqual(await storage.trash.list(), []);
});

Deno.test("where another file system is mounted in the place of that of an entry's files, the entry stays", async () => {
  await using shared = await SharedStorage.create();
  const storage = shared.storage({ trashMs: 1 });
  const [pool, others] = [shared.at("/vms/ds/pool"), shared.dir.at("others")];
  const path = "/vms/ds/pool/os.raw";
  shared.mountsSeem("nfs4");
  const on = async (name: string, task: () => Promise<unknown>) => {
    await using _mount = await Mounted.bind(`${others}/${name}`, pool);
    await task();
  };
  for (const directory of [pool, others]) await Deno.mkdir(directory);
  await using _mount = await Mounted.tmpfs(others); // the trash knows another file system by its device
  for (const name of ["one", "two"]) await Deno.mkdir(`${others}/${name}`);
  await on("one", async () => {
    await make(shared, "old", path);
    await storage.files.discard(await decide(storage, [path]));
  });
  await on("two", async () => {
    await assert.rejects(storage.trash.restore(ID), { kind: "storage", message: /another file system/ });
    await storage.trash.tidy();
  });
  assert.deepEqual((await storage.trash.list()).map(({ id }) => id), [ID]);
  await on("one", () => storage.trash.restore(ID));
  assert.equal(await Deno.readTextFile(`${others}/one/os.raw`), `${path} old`);
});

/** What may happen in any order: to one path, by anybody. */
const STEPS = ["create", "remove", "decide", "stop", "put", "tidy", "restore"] as const;

Deno.test("whatever happens in between, no file is lost that nobody decided on", async () => {
  await fc.assert(
    fc.property(
      fc.array(
        fc.record({ step: fc.constantFrom(...STEPS), which: fc.nat({ max: 2 }), at: fc.nat({ max: 4 }) }),
        { minLength: 4, maxLength: 16 },
      ),
      async (steps) => {
        await using shared = await SharedStorage.create();
        const storage = shared.storage();
        let made = 0;
        /** Files that must be somewhere: those that were made and neither removed by hand nor decided on. */
        const precious = new Set<string>();
        const removals: Removal[] = [];
        for (const { step, which, at } of steps) {
          const removal = removals[which];
          if (step === "create" && !exists(shared.at(OS))) {
            const word = `made ${made++}`;
            await make(shared, word, OS);
            precious.add(`${OS} ${word}`);
          } else if (step === "remove") {
            precious.delete(await content(shared, OS) ?? "");
            await Deno.remove(shared.at(OS)).catch(() => {});
          } else if (step === "decide") {
            removals.push(await decide(storage, [OS], numberedUuid(100 + removals.length)));
            precious.delete(await content(shared, OS) ?? "");
          } else if (step === "stop" && removal) {
            let left = at;
            const stopping = shared.storage({
              fault: () => {
                if (left-- === 0) throw new VirtxError("storage", "stopped");
              },
            });
            await stopping.trash.put(removal).catch(() => {});
          } else if (step === "put" && removal) await storage.trash.put(removal);
          else if (step === "tidy") await storage.trash.tidy();
          else if (step === "restore" && removal) await storage.trash.restore(removal.id).catch(() => {});
        }
        const files = await run(
          "find",
          shared.root,
          "-type",
          "f",
          "-exec",
          "cat",
          "{}",
          "+",
          "-printf",
          "\n",
        );
        for (const word of precious) assert.ok(files.includes(word), word);
      },
    ),
    { numRuns: 60 },
  );
});

function exists(path: string): boolean {
  try {
    Deno.lstatSync(path);
    return true;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return false;
    throw error;
  }
}

Deno.test("UEFI variables go with the disks, and come back with them; the place for them stays", async () => {
  await using shared = await SharedStorage.create();
  const storage = shared.storage();
  const variables = "/vms/ds/nvram/00000000-0000-4000-8000-000000000007.fd";
  await make(shared, "old", OS, variables);
  await storage.files.discard(await decide(storage, [OS, variables]));
  assert.deepEqual(await shared.names(), ["nvram/"]);
  assert.deepEqual(await storage.trash.restore(ID), [OS, variables]);
  assert.equal(await content(shared, variables), `${variables} old`);
});

Deno.test("whatever error a move meets, the file stays, and the outcome promises only what is in the trash", async () => {
  for (const code of ["EXDEV", "ENOSPC", "EDQUOT", "EACCES", "EROFS", "EIO", "EBUSY"]) {
    await using shared = await SharedStorage.create();
    const files = new class extends LocalFiles {
      override async rename(path: string, to: string): Promise<void> {
        if (path.endsWith("/os.raw")) throw Object.assign(new Error(code), { code });
        await super.rename(path, to);
      }
    }(shared.libc);
    const storage = shared.storage({ tree: new Tree(shared.root, files) });
    await make(shared, "old", OS, DATA);
    const failures = [`Cannot delete disk "${OS}": ${code}`];
    assert.deepEqual(await storage.files.discard(await decide(storage, [OS])), {
      failures,
      until: undefined,
    });
    assert.deepEqual(await storage.trash.list(), []);

    assert.deepEqual((await storage.files.discard(await decide(storage, [OS, DATA]))).failures, failures);
    await storage.trash.restore(ID, (_, paths) => Promise.resolve(assert.deepEqual(paths, [DATA, OS])));
    for (const path of [OS, DATA]) assert.equal(await content(shared, path), `${path} old`);
  }
});

Deno.test("the trash of copied storage is recognised, and expires", async () => {
  for (const copy of ["cp -a old/. trash", "tar -cC old . | tar -xC trash"]) {
    await using shared = await SharedStorage.create();
    await make(shared, "old", OS);
    const storage = shared.storage({ trashMs: 1 });
    await storage.files.discard(await decide(storage, [OS]));
    await run("sh", "-ec", `cd "$0"; mv trash old; mkdir trash; ${copy}`, shared.at("/vms/ds/.virtxd"));
    assert.deepEqual((await storage.trash.list())[0]?.files, [{ path: OS, state: "kept" }]);
    await until("the entry to expire", async () => {
      await storage.trash.tidy();
      return (await trashed(shared)).length === 0 || undefined;
    }, 60_000);
  }
});

Deno.test("a dry run finds a trash that cannot take the files, and leaves nothing behind", async () => {
  for (const pool of ["/vms/ds", "/vms/ds/web"]) {
    for (const fault of ['mount -o remount,ro "$0"', 'mkdir "$0/.virtxd"; touch "$0/.virtxd/trash"']) {
      await using shared = await SharedStorage.create();
      await Deno.mkdir(shared.at(pool), { recursive: true });
      await using _mount = await Mounted.tmpfs(shared.at(pool), "1m");
      await make(shared, "old", OS);
      const { trash } = shared.storage(), before = await run("find", shared.root);
      await trash.requireTakes([OS], "", { isDryRun: true });
      assert.equal(await run("find", shared.root), before);
      await run("sh", "-ec", fault, shared.at(pool));
      await assert.rejects(trash.requireTakes([OS], "", { isDryRun: true }), /the trash cannot take/, fault);
    }
  }
});

Deno.test("a filtered list has no entry of another owner, although a second list misses that entry", async () => {
  await using shared = await SharedStorage.create();
  await make(shared, "old", OS);
  const storage = shared.storage();
  await storage.files.discard(await decide(storage, [OS]));
  const entries = new TrashEntries(new Tree(shared.at("/vms/ds"), shared.tree.files), storage.pools, HERE);
  const there = entries.there.bind(entries);
  entries.there = async (...entry) => {
    // The first list has just learnt the owner. The second one forgets it, as if the entry was being renamed.
    entries.there = there;
    await Deno.rename(shared.at(`/vms/ds/${entryName(ID)}`), shared.dir.at("away"));
    assert.deepEqual(await entries.all(), []);
    await Deno.rename(shared.dir.at("away"), shared.at(`/vms/ds/${entryName(ID)}`));
    return await there(...entry);
  };
  assert.deepEqual(await entries.all(({ name }) => name === "db"), []);
  assert.equal(entries.there, there, "the second list has run");
  assert.deepEqual((await entries.all(({ name }) => name === "web")).map(({ id }) => id), [ID]);
});

Deno.test("an entry that is kept until emptied outlasts a disabled trash", async () => {
  await using shared = await SharedStorage.create();
  await make(shared, "x".repeat(2 << 20), OS);
  const storage = shared.storage({ trashMs: 0 });
  const { until } = await storage.files.discard({ ...await decide(storage, [OS]), untilEmptied: true });
  assert.equal(until, UNTIL_EMPTIED);
  await storage.trash.tidy();
  assert.deepEqual(await storage.trash.restore(ID), [OS]);
});
