// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { VirtxError } from "../../../../../lib/model/error.ts";
import { SpaceReservations } from "../../../../../lib/features/backups/server/reservation.ts";
import { planStages, type StagedDisk } from "../../../../../lib/features/backups/server/staging.ts";
import { run } from "../../../../support/run.ts";
import { SharedStorage } from "../../../../support/shared_storage.ts";
import { numberedUuid } from "../../../../support/vm_info.ts";

const { signal } = new AbortController();

Deno.test("a staged increment keeps its parent's data, and its own zeros", async () => {
  await using shared = await SharedStorage.create();
  const store = await shared.storage().backups(), vm = numberedUuid(1), bytes = 1 << 20;
  const io = (file: string, ...commands: string[]) =>
    run("qemu-io", "-f", "qcow2", ...commands.flatMap((one) => ["-c", one]), file);
  const backUp = async (name: string, parent: string | undefined, ...writes: string[]): Promise<string> => {
    const place = { pool: "/vms", vm, name };
    const image = await store.createImage(place, 0, bytes, parent, { pool: "/vms", isCoarse: !parent });
    await io(image.file, ...writes);
    await image.unstage(signal);
    await store.discardStages({ vm, pool: "far" }, ["/vms", "/vms/ds/../.."]);
    await assert.rejects(Deno.stat(image.file), Deno.errors.NotFound);
    return store.file(place, "disk0.qcow2");
  };
  const full = await backUp("20260101-000000", undefined, "write -P 1 0 1M");
  const next = await backUp(
    "20260102-000000",
    full,
    "write -z 64k 64k",
    "write -P 0 128k 64k",
    "write -P 2 256k 64k",
  );
  await io(
    next,
    "read -P 1 0 64k",
    "read -P 0 64k 128k",
    "read -P 1 192k 64k",
    "read -P 2 256k 64k",
    "read -P 1 320k 704k",
  );
  await io(full, "read -P 1 0 1M");
});

/** Plans a backup to the pool "far". Each disk has 50 MiB of data in "own" by default. */
async function plan(free: Record<string, number>, disks: readonly Partial<StagedDisk>[], rules = {}) {
  const warnings: string[] = [];
  const requireRoom = (mib: number, pool: string): Promise<void> =>
    mib <= (free[pool] ?? 0) ? Promise.resolve() : Promise.reject(new VirtxError("no_space", "full"));
  const { stages, requireReserve } = await planStages(
    disks.map((disk) => ({ path: "d", pool: "own", bytes: 1 << 30, mib: 49, isFull: true, ...disk })),
    { place: { pool: "far" }, isOffsite: false, requireRoom, ...rules },
    (text) => warnings.push(String(text)),
  );
  const chosen = stages.map((one) => one ? one.pool + (one.isCoarse ? " coarse" : "") : "none").join();
  return { chosen, warned: warnings.join(), requireReserve };
}

Deno.test("staging never fills a pool", async () => {
  const free = { own: 199, "/vms": 100, far: 150 };
  const { chosen, warned, requireReserve } = await plan(free, [{}, {}, {}]);
  assert.equal(chosen, "own,/vms,none");
  assert.match(warned, /^a hung backup pool .* cannot be staged in own: full$/);
  await assert.rejects(plan(free, [{}, {}, {}], { mustStage: true }), /--allow-stall/);
  await assert.rejects(plan(free, [{}, {}, {}, {}]), { message: "full" });
  await assert.rejects(plan({ far: 48 }, [{ pool: "far", isFull: false }]), { message: "full" });
  free.own = 50;
  await requireReserve();
  free.own = 24;
  await assert.rejects(requireReserve(), { code: "no_space" });
});

Deno.test("a stage in the backup's pool only drops holes, or orders an upload", async () => {
  const huge = { bytes: 2 ** 40 },
    far = { pool: "far" },
    disks = [far, { ...far, ...huge }, { ...far, isFull: false }];
  assert.equal((await plan({ far: 9_000 }, disks, { mustStage: true })).chosen, "none,far coarse,none");
  assert.equal((await plan({ far: 9_000 }, disks, { isOffsite: true })).chosen, "far,far coarse,none");
  assert.match((await plan({ far: 60 }, [far], { isOffsite: true })).warned, /^there is no room to reorder/);
  assert.equal(
    (await plan({ own: 3_500, far: 9_000 }, [huge, huge, huge])).chosen,
    "own coarse,own,far coarse",
  );
  await assert.rejects(plan({ far: 9_000 }, [huge], { mustStage: true }), /would stall/);
});

Deno.test("a backup outlasts short hangs of its pool, and is aborted by a long one", async () => {
  let looks = 0, given: AbortSignal | undefined;
  await using shared = await SharedStorage.create();
  const store = await shared.storage().backups();
  store.probe = () => Promise.resolve({ answering: [], hung: [8, 16].includes(++looks) ? [] : ["/vms"] });
  const stuck = (signal: AbortSignal) => new Promise(() => given = signal);
  await assert.rejects(store.guard({ pool: "/vms/ds/gone" }, stuck, signal, 1), /is not mounted/);
  await assert.rejects(store.guard({ pool: "/vms" }, stuck, signal, 1), /pool .vms has stopped answering/);
  assert.deepEqual([looks, given?.aborted], [26, true]);
});

Deno.test("backups at the same time share the free space, and one ends before others fill the pool", async () => {
  await using shared = await SharedStorage.create();
  const storage = shared.storage();
  const store = await storage.backups();
  let free = 12;
  storage.room.freeMiB = () => Promise.resolve(free);
  const room = new SpaceReservations({ store, room: storage.room, watchMs: 1 });
  const placeOf = (n: number) => ({ pool: "/vms", vm: numberedUuid(n), name: "20260101-000000" });
  const first = placeOf(1);
  const second = placeOf(2);
  await room.reserve(first, 6);
  await assert.rejects(room.reserve(second, 6), /12 MiB are free, of which running copies still need 6 MiB/);
  const { file } = await store.createImage(first, 0, 8 << 20);
  await run("qemu-io", "-f", "qcow2", "-c", "write 0 4M", file);
  free -= 4;
  await room.reserve(second, 4);
  await room.release(second.vm);

  const copy = (stop: AbortSignal) =>
    new Promise<void>((_, reject) => {
      stop.addEventListener("abort", () => reject(new Error("killed")));
      free = 0;
    });
  await assert.rejects(room.watching(first, copy, signal), /pool .vms is almost full/);
  await room.release(first.vm);
});
