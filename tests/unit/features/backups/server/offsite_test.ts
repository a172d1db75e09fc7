// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { WorkSlots } from "../../../../../lib/registry/work_slots.ts";
import { dependentSteps } from "../../../../support/dependent_steps.ts";
import { run } from "../../../../support/run.ts";
import { TempDir } from "../../../../support/temp_dir.ts";
import { CONTROL, jobSite, track } from "./job_site.ts";
import { giveNewTpmKey } from "./tpm_key.ts";

const TPM_STATE = new Uint8Array([2, 0, 10, 255]);
const IMAGE = "disk0.qcow2", target = "far", pool = "/vms";

async function flip(path: string): Promise<void> {
  const bytes = await Deno.readFile(path), at = bytes.length >> 1;
  await Deno.chmod(path, 0o600);
  await Deno.writeFile(path, bytes.with(at, (bytes[at] ?? 0) ^ 4));
}

Deno.test("backups reach a restic repository, and come back from it alone", async (t) => {
  const step = dependentSteps(t);
  await using dir = await TempDir.create();
  await using site = await jobSite();
  const login = { url: dir.at("repo"), password: "correct horse" }, { root, tree } = site.host.shared;
  const offsite = await site.backupService.offsite(),
    { targets } = offsite,
    store = await site.host.storage.backups();
  const vm = await site.create("web"), base = "20260102-120000", child = "20260102-120001";
  const path = (name: string): string => store.file({ vm, pool, name }, IMAGE);
  const names = async (): Promise<string[]> => (await offsite.list(target)).map(({ name }) => name);

  await step("a job's upload fails aloud while the target is away, and is made up", async () => {
    assert.equal((await targets.add(target, login, { keep: { last: 1 } }, "")).created, true);
    await site.write("web");
    await site.setJob("all", { target });
    site.pass(24);
    await Deno.rename(login.url, dir.at("away"));
    for (const _ of ["backup", "upload"]) await site.backupService.backUp(track);
    assert.match(site.problems(), /upload of job "all".*"web" to target "far": there is no repository/);
    assert.equal([...site.backupService.backupPlans][0]?.behind, 1);
    await Deno.rename(dir.at("away"), login.url);
    site.pass(1);
    await site.backupService.backUp(track);
    assert.deepEqual([site.problems(), [...site.backupService.backupPlans][0]?.behind], ["", 0]);
    await assert.rejects(targets.remove(target), /job "all" uses it/);
  });

  await step("neither a damaged nor an incomplete chain counts as uploaded", async () => {
    const { manifest } = await store.find(vm, base), place = { vm, pool, name: child };
    await store.createImage(place, 0, 4 << 20, path(base));
    await run("qemu-io", "-f", "qcow2", "-c", "write -P 9 1M 64k", path(child));
    const disks = manifest.disks.map((disk) => ({ ...disk, parent: { name: base, id: manifest.id } }));
    giveNewTpmKey(site.host.storage.tpm);
    await store.saveState(place, "tpm2.permall", TPM_STATE);
    await store.finish(place, { ...manifest, id: crypto.randomUUID(), disks });
    const transfer = { target, vm, name: child };
    await flip(path(base));
    await assert.rejects(offsite.upload(transfer), /is damaged/);
    await offsite.fetch({ target, vm, pool, name: base });
    const follow = (): void => Deno.renameSync(path(child), `${root}/aside`);
    await assert.rejects(offsite.upload(transfer, { ...CONTROL, follow }), /missing or damaged/);
    await Deno.rename(`${root}/aside`, path(child));
    const { bytes } = await offsite.upload(transfer);
    assert.ok(bytes > 65_536 && bytes < 500_000, `${bytes}`);
    assert.deepEqual(await names(), [base, child]);
  });

  await step("the snapshot of an interrupted upload is replaced", async () => {
    const doubtful = (await offsite.list(target))[1]?.snapshot;
    await store.writeState(
      { vm, pool, name: child },
      `uploading.${await targets.idOf(target)}`,
      new Uint8Array(),
    );
    await offsite.upload({ target, vm, name: child });
    assert.deepEqual((await offsite.list(target)).map(({ snapshot }) => snapshot === doubtful), [
      false,
      false,
    ]);
  });

  await step("the daily prune waits for another host, until that is silent", async () => {
    await using _held = await new WorkSlots(tree, "other").take(
      `backup target ${await targets.idOf(target)}`,
    );
    await assert.rejects(targets.check(target, { all: false, prune: true }), /already/);
    await site.backupService.maintainTargets(track);
    assert.equal((await targets.list())[0]?.checked, 0);
    await run(
      "find",
      `${root}/.virtxd/work-slots`,
      "-type",
      "f",
      "-exec",
      "touch",
      "-d",
      "-2 hours",
      "{}",
      "+",
    );
    await site.backupService.maintainTargets(track);
    assert.deepEqual(await names(), [child]);
  });

  await site[Symbol.asyncDispose]();
  await using fresh = await jobSite();
  const there = await fresh.backupService.offsite();

  await step("another cluster needs only the URL and the password", async () => {
    await assert.rejects(
      there.targets.add(target, { ...login, password: "typo" }, {}, ""),
      /password is wrong/,
    );
    const { created, warning } = await there.targets.add(target, login, { keep: { last: 1 } }, "");
    assert.equal(created, false);
    assert.match(String(warning), /not this cluster's .1 of cluster/);
    await assert.rejects(there.targets.forget(target, vm, child), /not this cluster's.*target adopt/);
    assert.deepEqual(await there.targets.adopt(target, {}), { adopted: 1 });
    await there.targets.forget(target, vm, child, { isDryRun: true });
    await there.targets.add(target, login, { appendonly: true }, "");
    giveNewTpmKey(fresh.host.storage.tpm);
    await there.fetch({ target, vm, pool, name: child });
    assert.deepEqual(await fresh.backups.readState(vm, child, "tpm2.permall"), TPM_STATE);
    const { files } = await (await fresh.host.storage.backups()).find(vm, child);
    assert.deepEqual(files?.filter((name) => name.startsWith("tpm")).sort(), [
      "tpm2.sealed",
      "tpm2.sealed.sums",
    ]);
    const { bytes } = await fresh.backups.read({ vm, name: child, disk: 0 }, { offset: 0, length: 4 << 20 });
    assert.deepEqual([bytes[0], bytes.indexOf(9), bytes.indexOf(0)], [1, 1 << 20, 17 << 16]);
    await assert.rejects(there.targets.forget(target, vm, child), /append-only/);
  });

  await step("damage in the repository is reported", async () => {
    // The smallest pack has no trees, whose damage restic would retry for a minute.
    const packs = globSync(`${login.url}/data/*/*`).sort((a, b) =>
      Deno.statSync(a).size - Deno.statSync(b).size
    );
    await flip(packs[0] ?? "");
    await assert.rejects(there.targets.check(target, { all: true, prune: false }), /contains errors/);
    await fresh.backupService.maintainTargets(track);
    assert.match(fresh.problems(), /target "far".*contains errors/);
  });
});
