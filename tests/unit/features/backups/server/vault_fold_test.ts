// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { planNewVm } from "../../../../../lib/features/backups/model/restore/new_vm.ts";
import { Qcow2Reader } from "../../../../../lib/storage/qcow2_reader.ts";
import { replaced } from "../../../../support/cli_in_process.ts";
import { CONTROL } from "./job_site.ts";
import { giveNewTpmKey } from "./tpm_key.ts";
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

Deno.test("encrypted TPM state outlasts folds at both sites, and restores in the vault", async () => {
  await using site = await vaultSite();
  const { vm, store, sourceStore, backups, host: { vms, storage } } = site;
  giveNewTpmKey(site.sourceTpm);
  giveNewTpmKey(storage.tpm);
  const backUp = async (tpm: string): Promise<void> => {
    site.pass(DAY_MS);
    await site.backUp({ written: [1, tpm.length], vmdef: { tpm: true }, tpm });
  };
  const requireSealed = async (at: typeof store, state: string): Promise<void> => {
    const [only = assert.fail(), ...others] = await at.list(vm);
    const files = only.files?.filter((name) => name.startsWith("tpm")).sort();
    assert.deepEqual([files, others], [["tpm2.sealed", "tpm2.sealed.sums"], []]);
    assert.equal(new TextDecoder().decode(await at.readState(only, "tpm2.permall")), state);
  };
  await backUp("first");
  await backUp("second");
  await site.foldAtSource();
  await requireSealed(sourceStore, "second");
  await site.pull();
  await requireSealed(store, "second");

  await backUp("the third");
  await site.pull();
  const [base = assert.fail(), into = assert.fail()] = await store.list(vm);
  assert.ok(into.manifest.disks[0]?.parent);
  await store.fold(
    { into, bases: [base] },
    { ...CONTROL, requireRoom: () => Promise.resolve(), onRead() {} },
  );
  await store.delete(base);
  await requireSealed(store, "the third");
  await site.requireExact();
  assert.equal(await site.problems(), "");

  const [backup = assert.fail()] = await backups.list(vm);
  const { vmdef } = planNewVm({ backup, backups: [backup] }, { name: "restored" });
  const restored = await vms.create({ vmdef, host: "" });
  const state = await storage.tpm.read({ vm: restored, version: "2.0" });
  assert.equal(new TextDecoder().decode(state), "the third");
});

for (const [source, vault] of [["plain", "sealed"], ["sealed", "plain"]] as const) {
  Deno.test(`TPM state is checked between a ${source} source and a ${vault} vault`, async () => {
    await using site = await vaultSite();
    giveNewTpmKey(source === "sealed" ? site.sourceTpm : site.host.storage.tpm);
    await site.backUp({ written: [1], vmdef: { tpm: true }, tpm: "keys" });
    site.hooks.lies = { state: () => Promise.resolve(new Uint8Array(4)) };
    await assert.rejects(site.pull(), /tpm2.permall does not match its checksum/);
    site.hooks.lies = {};
    await site.pull();
    const [backup = assert.fail()] = await site.store.list(site.vm);
    assert.equal(backup.files?.includes("tpm2.sealed"), vault === "sealed");
    assert.equal(new TextDecoder().decode(await site.store.readState(backup, "tpm2.permall")), "keys");
  });
}
