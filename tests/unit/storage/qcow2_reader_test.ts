// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { LocalFiles } from "../../../lib/posix/local_files.ts";
import { Qcow2Reader } from "../../../lib/storage/qcow2_reader.ts";
import { run } from "../../support/run.ts";
import { SharedStorage } from "../../support/shared_storage.ts";

Deno.test("the reader finds what QEMU has written, across tables and up to an odd end", async () => {
  await using shared = await SharedStorage.create();
  const file = shared.at("/vms/ds/a.qcow2"), open = () => Qcow2Reader.open(new LocalFiles(), file);
  const [table, end] = [512 * 2 ** 20, 600 * 2 ** 20 + 512];
  await run("qemu-img", "create", "-f", "qcow2", file, String(end));
  assert.ok((await open()).isEmpty);
  for (const write of [`-P 1 ${table - 512} 1024`, `-P 2 ${end - 512} 512`, "-P 3 0 64k", "-z 0 64k"]) {
    await run("qemu-io", "-c", `write ${write}`, file);
  }
  const reader = await open();
  const read = async (offset: number) => {
    const bytes = new Uint8Array(2).fill(9);
    await reader.readInto(bytes, offset);
    return bytes.join();
  };
  const offsets = [65_535, table - 513, table - 1, table + 511, end - 2];
  assert.deepEqual(await Promise.all(offsets.map(read)), ["0,9", "0,1", "1,1", "1,0", "2,2"]);
  await run("qemu-io", "-c", "write -c -P 4 1M 64k", file);
  await assert.rejects((await open()).runs(0, end), /another tool/);
});
