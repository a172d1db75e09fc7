// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Dependencies } from "../../../scripts/test/dependencies.ts";
import { inputDigests, Passes } from "../../../scripts/test/passes.ts";
import { readSourceTree } from "../../../scripts/test/source_tree.ts";
import { TempDir } from "../../support/temp_dir.ts";

const TESTS = ["tests/long/backups_test.ts", "tests/long/ha_test.ts"];

Deno.test("a pass holds until something that the test depends on changes, or the test fails", async () => {
  await using dir = await TempDir.create();
  for (const path of ["lib/ha", "tests/long", "dist"]) await Deno.mkdir(dir.at(path), { recursive: true });
  const edit = (path: string) =>
    Deno.writeTextFile(dir.at(path), `// ${crypto.getRandomValues(new Uint8Array(9))}`);
  for (const path of [...TESTS, "lib/core.ts", "lib/ha/decide.ts"]) await edit(path);
  const open = (settings: string[] = []) => {
    const tree = readSourceTree(dir.path);
    return Passes.open(dir.at(".lab/passes.txt"), inputDigests(tree, new Dependencies(tree), settings));
  };
  const holding = async (settings?: string[]) => {
    const passes = await open(settings);
    return TESTS.map((test) => passes.holds(test));
  };
  const holdingAfter = async (change: () => Promise<void>) => {
    await (await open()).note(TESTS, { hasPassed: true });
    await change();
    return await holding();
  };

  assert.deepEqual(await holding(), [false, false]);
  assert.deepEqual(await holdingAfter(() => edit("dist/virtxd")), [true, true]);
  assert.deepEqual(await holding(["VIRTX_TEST_ROUNDS=1"]), [false, false]);
  assert.deepEqual(await holdingAfter(() => edit("tests/long/backups_test.ts")), [
    false,
    true,
  ]);
  assert.deepEqual(await holdingAfter(() => edit("lib/ha/decide.ts")), [true, false]);
  assert.deepEqual(await holdingAfter(() => Deno.remove(dir.at("lib/ha/decide.ts"))), [true, false]);
  assert.deepEqual(await holdingAfter(() => edit("lib/core.ts")), [false, false]);
  const failFirst = async () => await (await open()).note(TESTS.slice(0, 1), { hasPassed: false });
  assert.deepEqual(await holdingAfter(failFirst), [false, true]);
});
