// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { filledUp, TAR_BLOCK, tarEntries, tarHeader } from "../../../lib/storage/tar.ts";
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
  await assert.rejects(tarEntries(() => Promise.resolve(tarHeader("a", 0, 0)), 2 ** 40), { kind: "invalid" });
});
