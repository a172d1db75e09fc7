// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Runstate } from "../../../../../lib/model/enums.ts";
import { VirtxError } from "../../../../../lib/model/error.ts";
import { WorkSlots } from "../../../../../lib/registry/work_slots.ts";
import type { Track } from "../../../../../lib/features/backups/server/plans.ts";
import { Health } from "../../../../../lib/diagnostics/health.ts";
import { BackupsBesideDisks } from "../../../../../lib/features/backups/server/beside_disks.ts";
import { replaced } from "../../../../support/cli_in_process.ts";
import { planNewVm } from "../../../../../lib/features/backups/model/restore/new_vm.ts";
import { backupRuleOf } from "../../../../../lib/model/storage/backup.ts";
import { diskAt } from "../../../../support/shared_storage.ts";
import { jobSite, track } from "./job_site.ts";

Deno.test("jobs and a VM's own schedule run when due, and each prunes only its own backups", async () => {
  await using site = await jobSite();
  const { backupService, list, setJob } = site;
  const after = async (hours: number): Promise<void> => {
    site.pass(hours);
    await site.write("web");
    await backupService.backUp(track);
  };
  const web = await site.create("web", [
    { name: "virtx.backup-every", value: "3d" },
    { name: "virtx.backup-keep", value: "1" },
    { name: "virtx.backup-pool", value: "/vms" },
  ]);
  const left = await site.create("left");
  await site.backups.take(web, { pool: "/vms", full: false, exclude: [], deadline: 1 });
  await setJob("all", { exclude: [left], bandwidth: 100 });
  await setJob("fri", { selector: { name: "we" }, schedule: "fri 02:00" });
  await setJob("off", { enabled: false });
  await setJob("elsewhere", { selector: { host: crypto.randomUUID() } });
  await after(13.9);
  assert.equal(await list(web), "01 manual, 02 own");
  await after(0.1);
  assert.equal(await list(web), "01 manual, 02 all, 02 fri, 02 own");

  const late = await site.create("late");
  await after(1);
  assert.equal(await list(late), "", "a new VM waits for the next run");
  for (const hours of [24, 72, 1]) await after(hours);
  assert.equal(await list(web), "01 manual, 02 fri, 03 all, 06 all, 06 own", "missed runs are made up once");
  assert.equal(await list(late), "03 all", "it has not changed");
  assert.equal(await list(left), "");
  assert.ok([...backupService.backupPlans].every(({ due = 0, good }) => due > site.now() && good));

  await setJob("fri", { requested: site.now() });
  for (const hours of [0, 1]) await after(hours);
  assert.match(await list(web), /06 all, 06 fri, 06 own/);
  await using restarted = await site.host.restart();
  site.pass(24);
  await restarted.backupService.backUp(track);
  assert.equal(await list(web), "01 manual, 02 fri, 06 all, 06 fri, 06 own, 07 all");
});

Deno.test("a VM's schedule risks no stall, and a copy's gets the default pool if it is new", async () => {
  await using site = await jobSite();
  const { vms, storage, host: { hypervisor, monitor } } = site.host;
  const every = { name: "virtx.backup-every", value: "1d" };
  const poolField = { name: "virtx.backup-pool", value: "/vms" };
  const plain = await site.create("plain");
  const old = await site.create("old", [every, poolField]);
  // Earlier releases stored no pool.
  const xml = await hypervisor.definition(old);
  await hypervisor.define(xml.replace(poolField.name, "place"), xml);
  await monitor.refresh(old);

  const take = site.backups.take.bind(site.backups);
  const mustStage: unknown[] = [];
  site.backups.take = (vm, request, control) => {
    mustStage.push(request.mustStage);
    return take(vm, request, control);
  };
  await site.backupService.backUp(track);
  assert.deepEqual(mustStage, [true]);

  const poolOf = async (vm: string) => backupRuleOf((await vms.get(vm)).def.custom)?.pool;
  const backups = await site.backups.list(old);
  const { vmdef } = planNewVm({ backup: backups[0] ?? assert.fail(), backups }, { name: "restored" });
  assert.equal(await poolOf(await vms.create({ vmdef, host: "" })), "/vms");
  storage.pools.forBackups = () => Promise.resolve(["/vms/ds/nas"]);
  for (const [name, original, pool] of [["new", plain, "/vms/ds/nas"], ["kept", old, "/vms"]] as const) {
    const { def } = await vms.get(original);
    const osdisk = diskAt(`/vms/ds/${name}.raw`, { size: 4, source: def.osdisk.path });
    const clone = { ...def, name, osdisk, custom: [every] };
    assert.equal(await poolOf(await vms.create({ vmdef: clone, host: "", clone_of: original })), pool);
  }
});

Deno.test("all that back up to /vms beside a pool for backups are one warning", async () => {
  const health = new Health();
  const jobs = [
    { name: "night", pool: "/vms", enabled: true },
    { name: "off", pool: "/vms", enabled: false },
    { name: "safe", pool: "/vms/ds/nas", enabled: true },
  ];
  const vms = [
    { name: "web", custom: [{ name: "virtx.backup-every", value: "1d" }] },
    { name: "db", custom: [] },
  ];
  let scans = 0;
  let pools: readonly string[] = [];
  const inventory = {
    vmTable: { version: 1 },
    vms(): typeof vms {
      scans++;
      return vms;
    },
  };
  const besideDisks = new BackupsBesideDisks(inventory, { forBackups: () => Promise.resolve(pools) }, health);
  const reasons = async (...forBackups: string[]): Promise<readonly string[]> => {
    pools = forBackups;
    await besideDisks.report(jobs);
    return health.conditions.map(({ reason }) => String(reason));
  };
  assert.match(
    (await reasons("/vms/ds/nas")).join(),
    /^the backups of job "night"(,| and) VM "web" go to [^"]*$/,
  );
  assert.deepEqual(await reasons(), []);
  assert.equal(scans, 1, "no VM has changed");
  vms[0] = { name: "web", custom: [] };
  inventory.vmTable.version++;
  assert.match((await reasons("/vms/ds/nas")).join(), /^the backups of job "night" go to /);
});

Deno.test("a failing job stays overdue and reported until it succeeds", async () => {
  await using site = await jobSite();
  await site.create("web");
  await site.setJob("all", { pool: "/vms/ds/gone" });
  for (const hours of [24, 0, 24]) {
    site.pass(hours);
    await site.backupService.backUp(track);
    assert.match(site.problems(), /job "all".*"web".*no file pool/);
    assert.deepEqual([...site.backupService.backupPlans].map(({ due, good }) => [due, good]), [[
      Date.parse("2026-01-02T02:00Z"),
      0,
    ]]);
  }
  await site.setJob("all", { pool: "/vms" });
  await site.backupService.backUp(track);
  assert.equal(site.problems(), "");
});

Deno.test("a job keeps its limits of concurrency, and does not hold up another job", async () => {
  await using site = await jobSite();
  const vms = await Array.fromAsync(["a1", "a2", "a3", "b"], (name) => site.create(name));
  const other = new WorkSlots(site.host.shared.tree, "other"), slot = "backup job slow 0";
  await site.setJob("slow", { selector: { name: "a" }, parallel: 2, maxhosts: 1 });
  site.pass(24);
  {
    await using _held = await other.take(slot);
    await site.backupService.backUp(track);
    assert.deepEqual(await site.backups.list(), []);
  }
  const [full, go] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  let begun = 0;
  const held: Track = async (...args) => {
    if (++begun === 2) full.resolve();
    await go.promise;
    return await track(...args);
  };
  const slow = site.backupService.backUp(held);
  await full.promise;
  await site.setJob("quick", { selector: { name: "b" }, requested: site.pass(1) });
  await site.backupService.backUp(track);
  assert.deepEqual(await Array.fromAsync(vms, site.list), ["", "", "", "02 quick"]);
  assert.deepEqual([begun, await other.take(slot)], [2, undefined]);
  go.resolve();
  await slow;
  assert.deepEqual([(await site.backups.list()).length, (await other.read(slot)).isTaken], [4, false]);
});

Deno.test("a VM that is off is backed up again if only its settings have changed", async () => {
  await using site = await jobSite();
  const vm = await site.create("web"), { vms } = site.host;
  await site.setJob("all");
  for (const day of [2, 3, 4]) {
    if (day === 4) {
      await vms.update(vm, { vmdef: { ...(await vms.get(vm)).def, name: "www" }, deletestorage: false });
    }
    site.pass(24);
    await site.backupService.backUp(track);
  }
  assert.equal(await site.list(vm), "02 all, 04 all");
});

Deno.test("a job whose pool cannot be read counts as due", async () => {
  await using site = await jobSite();
  await site.create("web");
  (await site.host.storage.backups()).list = () =>
    Promise.reject(new VirtxError("storage_unavailable", "hung"));
  await site.setJob("all");
  await site.backupService.backUp(track);
  assert.equal([...site.backupService.backupPlans][0]?.due, site.now());
});

Deno.test("a backup from a clock in the future is pruned in its turn, and later ones have their own dates", async () => {
  await using site = await jobSite();
  const vm = await site.create("web");
  const decade = 3_652 * 24;
  await site.setJob("all");
  const after = async (hours: number): Promise<string[]> => {
    site.pass(hours);
    await site.write("web");
    await site.backupService.backUp(track);
    return (await site.backups.list(vm)).map(({ name }) => name.slice(0, 8));
  };
  assert.deepEqual(await after(decade), ["20360101"]);
  await after(-decade);
  assert.deepEqual(await after(24), ["20360101", "20260102"]);
  assert.equal((await site.backups.latest([vm])).items[0]?.taken, site.now());
  assert.deepEqual(await after(24), ["20260102", "20260103"]);
});

Deno.test("a job without VMs and a VM that has left its job are problems", async () => {
  await using site = await jobSite();
  const after = async (hours: number, isUnsure = false): Promise<string> => {
    site.pass(hours);
    await site.backupService.backUp(track);
    await site.backupService.reportBackupGaps(isUnsure);
    return site.problems();
  };
  await site.setJob("prod", { selector: { name: "prd" } });
  assert.equal(await after(0), "", "the cluster has no VMs yet");
  const vm = await site.create("prod-web");
  const { vms } = site.host;
  await site.create("prod-db");
  await site.create("never");
  assert.equal(await after(0, true), "", "other hosts may have some");
  assert.equal(await after(0), 'backup job "prod" covers no VM');
  await site.setJob("prod", { selector: { name: "prod" } });
  assert.equal(await after(24), "");
  await site.setJob("prod", { selector: { name: "prod", runstate: Runstate.running } });
  assert.equal(await after(24), "", "it is meant to skip VMs that are off");

  await site.setJob("prod", { selector: { name: "prod" } });
  await site.write("prod-web");
  await after(0);
  await vms.update(vm, { vmdef: { ...(await vms.get(vm)).def, name: "web" }, deletestorage: false });
  assert.equal(await after(1), "", "it has missed no run yet");
  const dropped =
    /^it no longer matches backup job "prod", which last backed it up at 2026-01-03 12:00 UTC, [^,]*$/;
  assert.match(await after(24), dropped);
  const store = await site.host.storage.backups();
  {
    using _ = replaced(store, "list", () => Promise.reject(new VirtxError("storage_unavailable", "hung")));
    site.pass(1);
    await site.backupService.reportBackupGaps();
    assert.match(site.problems(), dropped, "unknown is not resolved");
  }
  await site.setJob("prod", { exclude: [vm] });
  assert.equal(await after(0), "");
  using _ = replaced(store, "probe", () => assert.fail("at rest, no storage is read"));
  await site.backupService.reportBackupGaps();
});

Deno.test("a backup that waits for a slot for ever is late", async () => {
  await using site = await jobSite();
  await site.create("web");
  await site.setJob("all", { maxhosts: 1 });
  const after = async (hours: number): Promise<string> => {
    site.pass(hours);
    await site.backupService.backUp(track);
    await site.backupService.reportBackupGaps();
    return site.problems();
  };
  await after(0);
  {
    await using _held = await new WorkSlots(site.host.shared.tree, "other").take("backup job all 0");
    assert.equal(await after(19.9), "");
    using _ = replaced(
      await site.host.storage.backups(),
      "list",
      () => assert.fail("waiting reads no backups"),
    );
    assert.match(await after(0.1), /^the backup of job "all" was due at 2026-01-02 02:00 UTC; .*--max-hosts/);
  }
  assert.equal(await after(0), "");
});

Deno.test("a pool that this host lacks is unknown, not empty", async () => {
  await using site = await jobSite();
  const web = await site.create("web");
  const db = await site.create("db");
  await site.setJob("web", { selector: { name: "web" }, pool: "/vms/ds/nas" });
  assert.deepEqual(
    [await site.backups.outOfSight(web), await site.backups.outOfSight(db)],
    [["/vms/ds/nas"], []],
  );
  assert.deepEqual((await site.backups.latest([web])).missing, ["/vms/ds/nas"]);
});
