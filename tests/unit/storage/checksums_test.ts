// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { BLOCK_BYTES, blockSums } from "../../../lib/posix/block_sums.ts";
import { LocalFiles } from "../../../lib/posix/local_files.ts";
import { matchesChecksums, readChecked, writeChecksums } from "../../../lib/storage/backups/checksums.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { seededRandom } from "../../support/virtual_time.ts";

Deno.test("the stored checksum is the standard CRC-32", () => {
  assert.deepEqual([...blockSums(new TextEncoder().encode("123456789"))], [0xcb, 0xf4, 0x39, 0x26]);
});

Deno.test("a flipped bit is found in files of any length", async () => {
  await using dir = await TempDir.create();
  const files = new LocalFiles(), random = seededRandom(1);
  for (const length of [1, BLOCK_BYTES, BLOCK_BYTES + 1, (1 << 20) + 5, 4 << 20, (5 << 20) - 1]) {
    const file = dir.at(`${length}`), data = new Uint8Array(length).fill(7, length >> 1);
    await Deno.writeFile(file, data);
    const checksum = await writeChecksums(files, file, {});
    assert.ok(await matchesChecksums(files, file, checksum, {}));
    assert.equal((await readChecked(files, file, length, 0))?.length, length);
    for (const at of [0, Math.floor(random() * length), length - 1]) {
      await Deno.writeFile(file, data.with(at, (data[at] ?? 0) ^ 1));
      assert.equal(await matchesChecksums(files, file, checksum, {}), false);
      assert.equal(await readChecked(files, file, 1, at), undefined);
    }
  }
});
