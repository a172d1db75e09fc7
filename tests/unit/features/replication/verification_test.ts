// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { type Piece, piecesOf } from "../../../../lib/features/replication/model/pieces.ts";
import type { Range } from "../../../../lib/model/storage/disk_ranges.ts";
import {
  afterCycle,
  isDue,
  isOverdue,
  NEW_ROUND,
  UNVERIFIED,
  withDifference,
} from "../../../../lib/features/replication/model/verification.ts";
import { copyBase, neededFor } from "../../../../lib/features/replication/server/common/tracking.ts";
import { Images } from "../../../../lib/storage/nbd/images.ts";
import { Scan } from "../../../../lib/features/replication/server/source/scan.ts";
import { sha256 } from "../../../../lib/std/sha256.ts";
import { must } from "../../../../scripts/command.ts";

const DISKS = [{ key: "a", bytes: 10 }, { key: "b", bytes: 20 }];
const DAY_MS = 86_400_000;
const KIB = 1_024;

Deno.test("a round spans cycles, and only a clean one clears a difference", () => {
  const begun = afterCycle({ verified: 0, round: NEW_ROUND }, DISKS, { a: 10, b: 5 }, 1);
  assert.equal(afterCycle(begun, DISKS, {}, 2).verified, 0);
  const repaired = afterCycle(withDifference(begun, { bytes: 3, parts: ["b"] }), DISKS, { b: 20 }, 3);
  assert.deepEqual(repaired, { verified: 3, difference: { bytes: 3, parts: ["b"], isRepaired: true } });
  assert.deepEqual(afterCycle(repaired, DISKS, { a: 10, b: 20 }, 4), { ...repaired, verified: 4 });
  assert.equal(
    afterCycle({ ...repaired, round: NEW_ROUND }, DISKS, { a: 10, b: 20 }, 5).difference,
    undefined,
  );
});

Deno.test("a verification is due monthly, and at once if there never was one", () => {
  const now = 1_000 * DAY_MS;
  assert.deepEqual([29, 30, -40].map((days) => isDue({ verified: now - days * DAY_MS }, {}, now)), [
    false,
    true,
    true,
  ]);
  assert.ok(isDue(UNVERIFIED, {}, now) && isDue({ verified: now, round: NEW_ROUND }, {}, now));
  assert.ok(!isDue(UNVERIFIED, { verify: 0 }, now) && !isOverdue(now, { verify: 0 }));
  assert.deepEqual([59, 61].map((days) => isOverdue(days * DAY_MS, {})), [false, true]);
});

Deno.test("an unfinished transfer keeps both checkpoints, and means nothing without its record", () => {
  const checkpoints = { old: { a: "file" }, since: { a: "file" }, until: { a: "file" } };
  const tracking = neededFor(
    { checkpoints, transfers: { cut: { a: { since: "since", until: "until" } } } },
    { a: "cut" },
  );
  assert.deepEqual(Object.keys(tracking.checkpoints), ["since", "until"]);
  assert.equal(copyBase(tracking, "a", "cut", false).newerData?.until, "until");
  assert.equal(copyBase({ checkpoints }, "a", "cut", true).origin, undefined);
  assert.deepEqual(copyBase({ checkpoints }, "a", "since", true).newerData, {});
});

Deno.test("scans in slices find each wrong cluster once, except those that a bitmap marks", async () => {
  const directory = await Deno.makeTempDir();
  await using _cleanup = { [Symbol.asyncDispose]: () => Deno.remove(directory, { recursive: true }) };
  const file = `${directory}/disk.qcow2`;
  const replica = new Uint8Array(9 * KIB * KIB + 512);
  await must(["qemu-img", "create", "-q", "-f", "qcow2", file, String(replica.length)]);
  await using image = await new Images(`${directory}/sockets`).open(
    { file, format: "qcow2" },
    { access: "peek" },
  );
  for (const offset of [0, 64 * KIB, 4_096 * KIB - 1, 4_096 * KIB, replica.length - 1]) replica[offset] = 1;
  async function* pieces(offset: number, end: number): AsyncGenerator<Piece> {
    yield* piecesOf({ offset, length: end - offset }, "fill");
  }
  const peer: ConstructorParameters<typeof Scan>[0] = {
    differences: (_key, { bytes }, start = 0) => pieces(start, bytes),
    call(_step, content, schema) {
      const { ranges } = content as { ranges: Range[] };
      const items = ranges.map(({ offset, length }) => sha256(replica.subarray(offset, offset + length)));
      return Promise.resolve(schema.parse({ items }));
    },
  };
  const found: number[] = [];
  const repairs: number[] = [];
  for (let start = 0; start < image.bytes;) {
    const scan = new Scan(peer, "a", start);
    await scan.run(image, () => false);
    await Array.fromAsync(scan.excusing(pieces(0, 64 * KIB)));
    found.push(scan.differingBytes / KIB);
    repairs.push(scan.repairBytes / KIB);
    start = scan.end;
  }
  assert.deepEqual(found, [128, 64, 64]);
  assert.deepEqual(repairs, [512, 256, 256]);
});
