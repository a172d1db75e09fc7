// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { filledUp, TAR_BLOCK, tarEntries, tarHeader } from "../../../lib/storage/formats/tar.ts";
import { run } from "../../support/run.ts";
import { TempDir } from "../../support/temp_dir.ts";

Deno.test("GNU tar and virtxd read the same sizes from a header, also above 8 GiB", async () => {
  await using directory = await TempDir.create();
  for (const size of [5, 2 ** 33 + 1]) {
    const [path, header] = [directory.at("a.tar"), tarHeader("disk.vmdk", size, 0)];
    const whole = 3 * TAR_BLOCK + filledUp(size);
    await Deno.writeFile(path, header);
    await Deno.truncate(path, whole);
    assert.match(await run("tar", "tvf", path), new RegExp(` ${size} .* disk.vmdk\n$`));
    const read = (at: number) => Promise.resolve(at === 0 ? header : new Uint8Array(TAR_BLOCK));
    assert.deepEqual(await tarEntries(read, whole), [{ name: "disk.vmdk", offset: TAR_BLOCK, size }]);
    await assert.rejects(tarEntries(read, TAR_BLOCK + size - 1), /cut short/);
  }
});

Deno.test("an archive of endless empty files is refused", async () => {
  await assert.rejects(tarEntries((at) => Promise.resolve(tarHeader(`a${at}`, 0, 0)), 2 ** 40), {
    kind: "invalid",
  });
});

Deno.test("the size of a 9 GiB file is read from its pax header", async () => {
  await using dir = await TempDir.create();
  await run("sh", "-c", `cd ${dir.path}; truncate -s 9G big; tar c --format=pax big | head -c 2048 > start`);
  const start = await Deno.readFile(dir.at("start"));
  assert.deepEqual(
    await tarEntries((at, length) => Promise.resolve(start.subarray(at, at + length)), 2 ** 34),
    [
      { name: "big", offset: 3 * TAR_BLOCK, size: 9 * 2 ** 30 },
    ],
  );
});
