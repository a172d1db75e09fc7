// SPDX-License-Identifier: GPL-2.0-or-later
/** What fits a transfer to a slow or broken line. long/features/replication/lines_test.ts has real ones. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { formatBitrate, parseBitrate } from "../../../../lib/features/replication/model/bitrate.ts";
import {
  LineSpeed,
  nextRequestBytes,
  REQUEST_MIN_BYTES,
} from "../../../../lib/features/replication/model/line_speed.ts";
import { BODY_MAX_BYTES, type Piece, takePiece } from "../../../../lib/features/replication/model/pieces.ts";
import { parseFrames } from "../../../../lib/model/storage/disk_frames.ts";
import {
  compressChunk,
  decompress,
} from "../../../../lib/features/replication/server/remotes/compression.ts";
import { RemoteRequests } from "../../../../lib/features/replication/server/remotes/incoming.ts";
import { untilStalled } from "../../../../lib/peers/stall.ts";
import { RequestBody } from "../../../../lib/features/replication/server/source/request_body.ts";
import { isInvalid, VirtxError } from "../../../../lib/model/error.ts";

const MIB = 1 << 20;

Deno.test("a bandwidth is read in bits and bytes, and reads back as it is shown", async () => {
  assert.deepEqual(["0", "2Mbit", "1.5 mbit/s", "1MiB/s"].map(parseBitrate), [0, 2e6, 1.5e6, 8 * MIB]);
  for (const text of ["", "20", "20M", "20MB", "-1Mbit", "99kbit", "0.1bit", "1001Gbit", "1constructor"]) {
    assert.throws(() => parseBitrate(text), /such as 20Mbit/, text);
  }
  const property = fc.property(
    fc.integer({ min: 100, max: 1e5 }),
    fc.constantFrom(1_000, 1_001, 8_192, 1e6),
    (count, unit) => {
      assert.equal(parseBitrate(formatBitrate(count * unit)), count * unit);
    },
  );
  await fc.assert(property, { seed: 1 });
});

Deno.test("pieces arrive whole, however they are cut into requests and compressed", async () => {
  const source = Uint8Array.from({ length: 2 * MIB }, (_, at) => at * at >> 20);
  const property = fc.property(
    fc.integer({ min: 1, max: MIB }),
    fc.integer({ min: 1, max: MIB }),
    fc.boolean(),
    (cut, wantedBytes, compresses) => {
      const rest: Piece[] = [
        { offset: 0, length: cut, action: "send" },
        { offset: cut, length: source.length - cut, action: "send" },
      ];
      const copy = new Uint8Array(source.length);
      while (rest.length > 0) {
        const body = new RequestBody(new Uint8Array(BODY_MAX_BYTES), compresses);
        for (let piece; !body.isFull(wantedBytes) && (piece = takePiece(rest, wantedBytes));) {
          body.room(piece.length).set(source.subarray(piece.offset, piece.offset + piece.length));
          body.add(piece, false);
        }
        const { content, isCompressed } = body.finish();
        const frames = isCompressed ? decompress(content, new Uint8Array(BODY_MAX_BYTES)) : content;
        for (const { data = [], offset } of parseFrames(frames, copy.length)) copy.set(data, offset);
      }
      assert.deepEqual(copy, source);
    },
  );
  await fc.assert(property, { seed: 1, numRuns: 12 });
});

Deno.test("compressed data that is cut, damaged or too long is refused", async () => {
  const chunk = compressChunk(new Uint8Array(4_096).fill(7));
  assert.ok(chunk.length < 64);
  assert.throws(() => decompress(chunk, new Uint8Array(4_095)), isInvalid);
  for (let length = 1; length < chunk.length; length++) {
    assert.throws(() => decompress(chunk.subarray(0, length), new Uint8Array(MIB)), isInvalid);
  }
  const property = fc.property(fc.nat(11), fc.integer({ min: 1, max: 255 }), (position, bits) => {
    const damaged = chunk.map((byte, at) => at === position ? byte ^ bits : byte);
    assert.throws(() => decompress(damaged, new Uint8Array(MIB)), isInvalid);
  });
  await fc.assert(property, { seed: 1 });
});

Deno.test("requests follow the speed of the line, and only a fast one goes uncompressed", () => {
  const speed = new LineSpeed();
  let bytes = REQUEST_MIN_BYTES;
  let now = 0;
  const settledAt = (megabits: number): [number, boolean] => {
    for (let count = 0; count < 5; count++) {
      const delivery = { bytes, ms: bytes / (125 * megabits), compressionMs: 0 };
      speed.record(delivery, now += delivery.ms);
      bytes = nextRequestBytes(bytes, delivery);
    }
    return [Math.round(bytes / 1_024), speed.isFast];
  };
  assert.deepEqual([2, 100, 1_000, 2, 0.1].map(settledAt), [
    [488, false],
    [4_112, false],
    [4_112, true],
    [488, false],
    [64, false],
  ]);
});

Deno.test("a fast line is still known as fast in the next cycle", () => {
  const speed = new LineSpeed();
  speed.record({ bytes: 4 << 20, ms: 30, compressionMs: 0 }, 30);
  speed.record({ bytes: REQUEST_MIN_BYTES, ms: 5, compressionMs: 0 }, 3_600_000);
  assert.ok(speed.isFast);
});

Deno.test("a request runs once, whichever of its copies is complete first", async () => {
  let now = 0;
  const requests = new RemoteRequests(() => now);
  const work = Promise.withResolvers<object>();
  const late = requests.arrive("one");
  const answer = requests.arrive("one").once(() => work.promise);
  now += 500_000;
  requests.arrive("two");
  assert.equal(requests.idleMsOf("one"), 0, "it is being worked on");
  work.resolve({ point: 1 });
  assert.deepEqual([await answer, await late.once(() => assert.fail())], [{ point: 1 }, { point: 1 }]);
  now += 200_000;
  assert.equal(requests.idleMsOf("one"), 200_000);
  assert.notEqual(requests.arrive(null), requests.arrive(null));
  assert.equal(requests.idleMsOf("one"), undefined);
});

Deno.test("the hosts of a remote are told to pause for what they have sent together", () => {
  const requests = new RemoteRequests(() => 0);
  for (const bitrate of [2e6, 2e6, 2e6, 0, NaN, -1]) requests.charge(250_000, bitrate);
  assert.equal(requests.pauseMs, 3_000);
});

Deno.test("a request stalls 15 s after its last progress, however long it has taken", async () => {
  const stall = async (idleAt: (now: number) => number | undefined): Promise<[boolean, number]> => {
    let now = 0;
    const pause = (ms: number): Promise<void> => Promise.resolve(void (now += ms));
    return [
      await untilStalled(() => Promise.try(idleAt, now), new AbortController().signal, () => now, pause),
      now,
    ];
  };
  assert.deepEqual(await stall(() => undefined), [true, 15_000]);
  assert.deepEqual(await stall((now) => Math.max(0, now - 300_000)), [true, 315_000]);
  assert.deepEqual(
    await stall(() => {
      throw new VirtxError("unreachable", "down");
    }),
    [false, 15_000],
  );
});
