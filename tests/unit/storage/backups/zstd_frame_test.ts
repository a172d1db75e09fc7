// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { constants, zstdCompressSync } from "node:zlib";
import { decompressFrame } from "../../../../lib/storage/formats/zstd_frame.ts";
import { seededRandom } from "../../../support/virtual_time.ts";

Deno.test("a zstd frame is read whatever follows it, and refused if it is cut or has another size", () => {
  const random = seededRandom(1);
  for (let round = 0; round < 60; round++) {
    const values = [1, 4, 256][round % 3] ?? 1;
    const content = new Uint8Array(Math.ceil(2 ** (1 + 18 * random()))).map(() => random() * values);
    const params = {
      [constants.ZSTD_c_checksumFlag]: round % 2,
      [constants.ZSTD_c_contentSizeFlag]: Number(round % 4 < 2),
    };
    const frame = zstdCompressSync(content, { params });
    const padded = new Uint8Array(frame.length + 99).map((_, at) => frame[at] ?? random() * 256);
    assert.deepEqual(new Uint8Array(decompressFrame(padded, content.length) ?? []), content);
    assert.equal(decompressFrame(padded, content.length - 1), undefined);
    assert.equal(decompressFrame(frame.subarray(0, frame.length / 2 * random()), content.length), undefined);
  }
});
