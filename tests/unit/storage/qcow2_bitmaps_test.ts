// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { run } from "../../support/run.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { seededRandom } from "../../support/virtual_time.ts";
import { readBitmaps } from "../../../lib/storage/formats/qcow2_bitmaps.ts";
import { isInvalid } from "../../../lib/model/error.ts";

Deno.test("the bitmaps of an image are read, and damage is either harmless or refused", async () => {
  await using directory = await TempDir.create();
  const file = directory.at("a.qcow2");
  const read = (image: Uint8Array<ArrayBuffer>) =>
    readBitmaps(
      { readStart: (_, bytes, offset = 0) => Promise.resolve(image.slice(offset, offset + bytes)) },
      file,
    );
  await run("qemu-img", "create", "-f", "qcow2", "-o", "cluster_size=512", file, "1M");
  assert.deepEqual(await read(await Deno.readFile(file)), []);
  await run("qemu-img", "bitmap", "--add", file, "first");
  await run("qemu-img", "bitmap", "--add", "--disable", file, "the-second");
  const image = await Deno.readFile(file);
  assert.deepEqual((await read(image)).toSorted((a, b) => a.name.localeCompare(b.name)), [
    { name: "first", isInUse: false, isEnabled: true },
    { name: "the-second", isInUse: false, isEnabled: false },
  ]);
  const random = seededRandom(1);
  for (let round = 0; round < 300; round++) {
    const length = round % 4 === 0 ? Math.floor(random() * image.length) : image.length;
    const damaged = image.slice(0, length).map((byte) => random() < 0.03 ? 256 * random() : byte);
    await read(damaged).catch((error) => assert.ok(isInvalid(error), error));
  }
});
