// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { HEADER_BYTES, writeHeader } from "../../../../lib/model/storage/disk_frames.ts";
import { withPoint } from "../../../../lib/features/replication/model/points.ts";
import type { Site } from "../../../../lib/features/replication/server/common/site.ts";
import { Images } from "../../../../lib/storage/nbd/images.ts";
import { Session } from "../../../../lib/features/replication/server/target/session.ts";
import { ReplicaStore } from "../../../../lib/features/replication/server/target/store.ts";
import { Tree } from "../../../../lib/posix/tree.ts";
import { SharedStorage } from "../../../support/shared_storage.ts";
import { numberedUuid } from "../../../support/vm_info.ts";

const MIB = 2 ** 20;
const KEY = "0123abcd";
const DISK = { key: KEY, path: "/vms/ds/web.qcow2", bytes: 1_024 * MIB };

Deno.test("a replica's first copy, increments and merges have their room promised", async (t) => {
  await using shared = await SharedStorage.create();
  const storage = shared.storage();
  const { room } = storage;
  room.freeMiB = () => Promise.resolve(200);
  const promisedElsewhere = () =>
    shared.storage({ hostUuid: numberedUuid(2) }).room.promises.promisedMiB("/vms/ds");
  let promisedToMerge = 0;
  const site = {
    storage,
    tree: new Tree(shared.at("/vms/ds"), shared.tree.files),
    images: new Images(shared.dir.at("sockets")),
    work: { closing: new AbortController().signal },
    fault: async () => void (promisedToMerge = await promisedElsewhere()),
  } as unknown as Site;
  const store = new ReplicaStore(site, numberedUuid(1));
  const write = async (session: Session, offsetMiB: number, mib: number) => {
    const body = new Uint8Array(HEADER_BYTES + mib * MIB).fill(7);
    writeHeader(body, 0, { offset: offsetMiB * MIB, length: mib * MIB }, false);
    await session.write(KEY, body, () => {});
    await session.record({ bases: {} });
  };
  const commit = async (session: Session) => {
    const disks = await session.finish({});
    const point = { id: crypto.randomUUID(), taken: 1, disks, state: { xml: "0".repeat(64) } };
    await store.write({ ...session.manifest, ...withPoint(session.manifest, point, 0) });
    assert.equal(await promisedElsewhere(), 0);
  };

  await t.step("a first copy gets the size of its source, or what there is", async () => {
    {
      await using _huge = await Session.open(site, store, [{ ...DISK, usedMiB: 1_000 }], "/vms");
      assert.equal(await promisedElsewhere(), 160);
    }
    await using session = await Session.open(site, store, [{ ...DISK, usedMiB: 41 }], "/vms");
    assert.equal(await promisedElsewhere(), 40, "its empty file has the rest");
    await write(session, 0, 4);
    await commit(session);
  });

  await t.step("an increment gets what its sender reports, and may use that itself", async () => {
    await using session = await Session.open(site, store, [{ ...DISK, usedMiB: 41 }], "/vms");
    assert.equal(await promisedElsewhere(), 0);
    await session.record({ bases: {}, pendingMiB: { [KEY]: 150 } });
    assert.equal(await promisedElsewhere(), 150);
    await write(session, 2, 4);
    assert.equal(await room.promises.promisedMiB("/vms/ds"), 145);
    await commit(session);
  });

  await t.step("a merge waits for room, and in a tight pool only needs what its base lacks", async () => {
    room.freeMiB = () => Promise.resolve(2);
    await assert.rejects(store.compact(await store.read()), /needs up to 2 MiB/);
    room.freeMiB = () => Promise.resolve(4);
    const { points } = await store.compact(await store.read());
    assert.deepEqual([promisedToMerge, await promisedElsewhere()], [2, 0]);
    assert.equal(points[0]?.disks[0]?.files.length, 1);
  });

  await t.step("the merge for a promotion is tried whatever the room", async () => {
    room.freeMiB = () => Promise.resolve(200);
    await using session = await Session.open(site, store, [DISK], "/vms");
    await write(session, 100, 4);
    await commit(session);
    room.freeMiB = () => Promise.resolve(2);
    const { points } = await store.compact(await store.read(), { isUrgent: true });
    assert.equal(points[0]?.disks[0]?.files.length, 1);
  });
});
