// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Qcow2Reader } from "../../../../../lib/storage/qcow2_reader.ts";
import { replaced } from "../../../../support/cli_in_process.ts";
import { DAY_MS, range, vaultSite } from "./vault_site.ts";

type Site = Awaited<ReturnType<typeof vaultSite>>;

/** Pulls, and interrupts the source just before its nth read of a disk. Returns whether it got there. */
async function pullInterrupted(site: Site, nth: number, interruption: () => Promise<void>): Promise<boolean> {
  const { files } = site.sourceTree;
  const { readStart } = files;
  let reads = 0;
  files.readStart = async (path, ...rest) => {
    if (path.endsWith(".qcow2") && ++reads === nth) await interruption();
    return await readStart.call(files, path, ...rest);
  };
  try {
    await site.pull();
  } finally {
    files.readStart = readStart;
  }
  return reads >= nth;
}

Deno.test("a pull succeeds wherever the source folds the chain that it reads", async () => {
  await using site = await vaultSite({ keep: { last: 1 } });
  await site.backUp({ written: range(0, 40) });
  await site.pull();
  let nth = 0;
  do {
    site.pass(DAY_MS);
    await site.backUp({ written: [++nth % 40] });
  } while (await pullInterrupted(site, nth, () => site.foldAtSource()));
  assert.ok(nth > 5, `only ${nth} reads`);
  assert.equal(await site.problems(), "");
  await site.requireExact();
});

Deno.test("a pull does not fail if the source folds the backup that it reads into a newer one", async () => {
  await using site = await vaultSite();
  await site.backUp({ written: range(0, 40) });
  await site.pull();
  for (const nth of [1, 2, 4, 7]) {
    site.pass(DAY_MS);
    await site.backUp({ written: [nth] });
    const hasFolded = await pullInterrupted(site, nth, async () => {
      site.pass(DAY_MS);
      await site.backUp({ written: [nth + 1] });
      await site.foldAtSource();
    });
    assert.ok(hasFolded);
    assert.equal((await site.pull()).pulled, 1);
  }
  assert.equal(await site.problems(), "");
  await site.requireExact();
});

Deno.test("a pull does not fail if a fold deletes a file after the source has found the chain", async () => {
  await using site = await vaultSite();
  await site.backUp({ written: range(0, 40) });
  await site.pull();
  const { open } = Qcow2Reader;
  for (const nth of [1, 2, 3]) {
    site.pass(DAY_MS);
    await site.backUp({ written: [nth] });
    let opened = 0;
    using _folding = replaced(Qcow2Reader, "open", async (files, ...rest) => {
      if (files === site.sourceTree.files && ++opened === nth) {
        site.pass(DAY_MS);
        await site.backUp({ written: [nth + 1] });
        await site.foldAtSource();
      }
      return await open.call(Qcow2Reader, files, ...rest);
    });
    await site.pull();
    assert.ok(opened >= nth);
    assert.equal((await site.pull()).pulled, 1);
  }
  assert.equal(await site.problems(), "");
  await site.requireExact();
});
