// SPDX-License-Identifier: GPL-2.0-or-later
import { LocalFiles } from "../../../../lib/posix/local_files.ts";
import { CLUSTER_BYTES, Qcow2Builder, TABLE_ENTRIES } from "../../../../lib/storage/backups/qcow2_builder.ts";
import { run } from "../../../support/run.ts";
import { TempDir } from "../../../support/temp_dir.ts";

Deno.test("qemu-img finds no fault in an image with more refcount blocks than the builder keeps", async () => {
  await using directory = await TempDir.create();
  const file = directory.at("huge.qcow2");
  const blocks = 130;
  const dataBytes = blocks * 2 ** 31;
  await Deno.writeTextFile(file, "");
  const shape = { bytes: 10 * 2 ** 40, base: undefined, isZstd: false, tables: 1, dataBytes };
  const image = new Qcow2Builder(new LocalFiles(), file, shape);
  const entries = new BigUint64Array(TABLE_ENTRIES);
  // The last ones return to blocks that have been written out.
  for (let index = 0; index < blocks + 3; index++) {
    const at = image.end + index % blocks * 2 ** 31 + index * CLUSTER_BYTES;
    entries[index] = BigInt(at) | 1n << 63n;
    await image.reference(at, CLUSTER_BYTES);
  }
  await image.addTable(20_000, entries);
  await image.finish();
  await Deno.truncate(file, image.end + dataBytes);
  await run("qemu-img", "check", file);
});
