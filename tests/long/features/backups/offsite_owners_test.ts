// SPDX-License-Identifier: GPL-2.0-or-later
/** Two clusters with one repository, and one VM's UUID in both. */
import assert from "node:assert/strict";
import { Health } from "../../../../lib/diagnostics/health.ts";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { latestOffsite } from "../../../../lib/features/backups/model/offsite_writers.ts";
import { Offsite } from "../../../../lib/features/backups/server/offsite.ts";
import { backupServices } from "../../../support/backup_services.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { SharedStorage } from "../../../support/shared_storage.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";
import { track } from "../../../unit/features/backups/server/job_site.ts";

const target = "far";
const pool = "/vms";
const password = "correct horse";
const vm = crypto.randomUUID();

/** A cluster's storage and targets. It has no libvirt, of which a process can open only one. */
async function cluster(url: string) {
  let now = Date.parse("2026-01-01T12:00Z");
  const shared = await SharedStorage.create();
  const storage = shared.storage();
  const store = await storage.backups();
  const services = backupServices(shared, "virt1");
  const health = new Health();
  const offsite = new Offsite(
    {
      ...{ store, storage, health, backupServices: services, clock: () => now, log: silentLogger },
      monitor: { uuid: crypto.randomUUID() },
      work: { closing: new AbortController().signal, awaited: (work: Promise<unknown>) => work },
      vms: { what: (_vm: string, verb: string) => verb },
    } as unknown as ConstructorParameters<typeof Offsite>[0],
  );
  const { targets } = offsite;
  const { warning } = await targets.add(target, { url, password }, { keep: { last: 1 } }, "");
  return {
    ...{ services, store, offsite, targets, warning: warning?.toString() },
    problems: () => health.conditions.map(({ reason }) => reason).join(),
    prune: async () => (await targets.check(target, { all: false, prune: true })).removed,
    delete: async (name: string) => store.delete(await store.find(vm, name)),
    /** As "day own". */
    listed: async () =>
      (await offsite.list(target)).map(({ name, own }) => `${name.slice(6, 8)} ${own ? "own" : "other"}`)
        .join(", "),
    /** Makes a backup after so many hours, and uploads it. */
    async upload(hours: number, vmdef = SMALL_VMDEF): Promise<string> {
      now += Math.round(hours * 3_600_000);
      const place = await store.plan(vm, pool, now);
      const disk = { path: SMALL_VMDEF.osdisk.path, bytes: 1 << 20, why: "" };
      await store.createImage(place, 0, disk.bytes);
      await store.finish(place, {
        ...{
          id: crypto.randomUUID(),
          taken: now,
          follows: place.follows,
          consistency: "off",
          scheduled: false,
        },
        ...{ vmdef, disks: [disk] },
      });
      await offsite.upload({ target, vm, name: place.name });
      return place.name;
    },
    /** Makes the target's snapshots those of an unknown writer: without these tags, and without a record. */
    async untag(): Promise<void> {
      await Deno.remove(store.tree.at(".virtxd/adopted-snapshots"), { recursive: true });
      const { id, host } = await services.identity();
      await (await targets.open(target)).restic.run([
        "tag",
        "--remove",
        `cluster=${id},host=${host},state=complete`,
      ]);
    },
    [Symbol.asyncDispose]: () => shared[Symbol.asyncDispose](),
  };
}

Deno.test("a cluster deletes only what it has written or adopted", async (t) => {
  const step = dependentSteps(t);
  await using dir = await TempDir.create();
  await using a = await cluster(dir.at("repo"));
  const first = await a.upload(0);
  await using b = await cluster(dir.at("repo"));
  const writer = (await a.services.identity()).id.slice(0, 8);

  await step("a recovery exercise leaves the original's backups alone", async () => {
    assert.equal(a.warning, undefined);
    assert.match(b.warning ?? "", new RegExp(`not this cluster's .1 of cluster ${writer}`));
    await b.offsite.fetch({ target, vm, pool, name: first });
    await b.upload(24);
    await b.upload(24);
    assert.deepEqual([await b.prune(), await a.prune()], [1, 0]);
    assert.equal(await b.listed(), "01 other, 03 own");
    assert.equal(latestOffsite(await a.offsite.list(target))?.name, first);
    await assert.rejects(b.targets.forget(target, vm, first), new RegExp(`adopt far .* --writer ${writer}`));
    await b.targets.maintain(track);
    assert.match(b.problems(), /retention leaves backups alone.*1 of cluster/);
  });

  await step("both can have a backup of one name", async () => {
    const name = await a.upload(48.0001);
    assert.equal(await a.listed().then((text) => text.split(", ").sort().join()), "01 own,03 other,03 own");
    const { snapshot } = (await a.offsite.list(target)).findLast(({ own }) => own) ?? {};
    await assert.rejects(b.offsite.fetch({ target, vm, pool, name, snapshot }), /another backup named/);
    await a.targets.forget(target, vm, name);
  });

  await step("an adoption covers what is there, and nothing later", async () => {
    await assert.rejects(b.targets.adopt(target, { writer: "typo" }), /no such backups/);
    assert.deepEqual(await b.targets.adopt(target, { writer }), { adopted: 1 });
    await b.targets.maintain(track);
    assert.equal(b.problems(), "");
    await a.upload(24);
    assert.equal(await b.prune(), 1);
    assert.equal(await b.listed(), "03 own, 04 other");
  });
});

Deno.test("snapshots without a writer's tags are pruned only by the cluster that can vouch for them", async () => {
  await using dir = await TempDir.create();
  await using a = await cluster(dir.at("repo"));
  const first = await a.upload(0);
  const second = await a.upload(24);
  await a.delete(first);
  await a.untag();

  await using b = await cluster(dir.at("repo"));
  assert.match(b.warning ?? "", /2 of an unknown writer/);
  await b.offsite.fetch({ target, vm, pool, name: second });
  await b.store.verify(await b.store.list(vm), 0, {});
  assert.deepEqual([await b.prune(), await b.listed()], [0, "01 other, 02 other"]);

  // The proof is recorded when the daemon first looks, and outlives the backup that gave it.
  await a.targets.maintain(track);
  await a.delete(second);
  await a.upload(24);
  assert.deepEqual([await a.prune(), await a.listed()], [2, "03 own"]);
});

Deno.test("a backup from a clock in the future does not displace later ones in a target", async () => {
  await using dir = await TempDir.create();
  await using a = await cluster(dir.at("repo"));
  const year = 365 * 24;
  const future = await a.upload(year);
  await a.upload(24 - year);
  assert.equal(await a.listed(), "01 own, 02 own");
  await a.delete(future);
  await a.targets.forget(target, vm, "20260102-120000");
  await a.upload(24);
  assert.deepEqual([await a.prune(), await a.listed()], [1, "03 own"]);
});

Deno.test("a partial backup never takes the place of a complete one in a target", async () => {
  await using dir = await TempDir.create();
  await using site = await cluster(dir.at("repo"));
  const withExcludedDisk = { ...SMALL_VMDEF, disks: [{ ...SMALL_VMDEF.osdisk, path: "/vms/ds/data.qcow2" }] };
  const pruned = async () => {
    await site.prune();
    return (await site.offsite.list(target)).map(({ name, state }) => `${name.slice(6, 8)} ${state}`);
  };
  await site.upload(24);
  await site.upload(24, withExcludedDisk);
  await site.upload(24, withExcludedDisk);
  assert.deepEqual(await pruned(), ["02 complete", "04 partial"]);
  await site.upload(24);
  assert.deepEqual(await pruned(), ["05 complete"]);
});
