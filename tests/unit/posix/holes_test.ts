// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { dataExtents, punchZeros } from "../../../lib/posix/holes.ts";
import { Libc } from "../../../lib/posix/libc.ts";
import { TempDir } from "../../support/temp_dir.ts";

const BLOCK = 65_536;

Deno.test("only whole blocks of zeros are freed, and the file reads as before", async () => {
  await using dir = await TempDir.create();
  using libc = Libc.open();
  const bytes = new Uint8Array(200 * BLOCK + 100);
  // The first and last byte of blocks, also where one step ends and the next begins, and the file's tail.
  const marks = [0, 5 * BLOCK - 1, 64 * BLOCK - 1, 64 * BLOCK, 130 * BLOCK + 7, bytes.length - 1];
  for (const at of marks) bytes[at] = 1;
  await Deno.writeFile(dir.at("disk"), bytes);
  const file = await libc.lock(dir.at("disk"));
  assert.ok(file);
  for (let at: number | undefined = 0; at !== undefined;) at = await punchZeros(file, at);
  await libc.close(file);
  assert.equal(Buffer.compare(await Deno.readFile(dir.at("disk")), bytes), 0);
  assert.ok(((await Deno.stat(dir.at("disk"))).blocks ?? Infinity) * 512 <= marks.length * BLOCK);
});

Deno.test("dataExtents lists all data of a sparse file, and none of its holes", async () => {
  await using dir = await TempDir.create();
  using file = await Deno.open(dir.at("disk"), { write: true, create: true });
  await file.truncate(2 ** 40);
  assert.deepEqual(await dataExtents(dir.at("disk"), 0), []);
  const offsets = [0, 2 ** 33, 2 ** 40 - BLOCK];
  for (const offset of offsets) {
    await file.seek(offset, Deno.SeekMode.Start);
    await file.write(new Uint8Array(BLOCK).fill(1));
  }
  assert.deepEqual(
    await dataExtents(dir.at("disk"), 0),
    offsets.map((offset) => ({ offset, length: BLOCK })),
  );
  assert.deepEqual(await dataExtents(dir.at("disk"), 2 ** 40), []);
  await assert.rejects(dataExtents(dir.at("missing"), 0), { code: "storage" });
});
