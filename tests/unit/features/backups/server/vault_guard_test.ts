// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Health } from "../../../../../lib/diagnostics/health.ts";
import { pausesAt } from "../../../../../lib/features/backups/server/vault/pauses.ts";
import { Receipts } from "../../../../../lib/features/backups/server/vault/receipts.ts";
import { JOB_DEFAULTS } from "../../../../../lib/features/backups/model/backup_job.ts";
import { vaultHost } from "../../../../support/backup_services.ts";
import { diskAt } from "../../../../support/shared_storage.ts";
import { SMALL_VMDEF } from "../../../../support/vmdef_examples.ts";
import { DAY_MS, range, vaultSite } from "./vault_site.ts";

const MINUTE_MS = 60_000;
const DATA = { clusters: 20, byte: 1 };

Deno.test("a vault keeps a disk that is first left out and then skipped, and raises the alert", async () => {
  await using site = await vaultSite();
  const complete = await site.backUp({ written: range(0, 60), data: DATA });
  await site.pull();
  await site.backUp({ data: { ...DATA, isLeftOut: true } });
  await site.backUp({ data: { ...DATA, isLeftOut: true, isSkipped: true } });
  await site.pull();
  assert.match(
    await site.problems(),
    /^vault_backups_suspect: .*data.qcow2 was removed or skipped in backup/,
  );
  assert.equal((await site.names())[0], complete);

  await site.vaults.puller.accept("berlin", [site.vm]);
  assert.equal((await site.pull()).pruned, 2);
  const { lacks, complete: whole } = site.receipts.at(-1)?.items[0]?.incomplete ?? assert.fail();
  assert.deepEqual([await site.problems(), lacks, whole], ["", ["/vms/ds/data.qcow2"], 0]);
});

Deno.test("a vault judges a small disk by itself, against a copy that is not the base", async () => {
  await using site = await vaultSite();
  await site.backUp({ written: range(0, 60), data: DATA });
  // Each backup builds on the first, which has both disks. Together they change more than half of the first
  // disk.
  for (
    const backup of [
      { written: range(0, 20), data: { ...DATA, isLeftOut: true } },
      { written: range(20, 20), data: DATA },
    ]
  ) {
    await site.pull();
    site.pass(DAY_MS);
    await site.backUp(backup);
  }
  await site.pull();
  assert.equal(await site.problems(), "");
  await site.backUp({ data: { ...DATA, byte: 2 } });
  await site.pull();
  assert.match(await site.problems(), /^vault_backups_suspect: .*data on .vms.ds.data.qcow2 was overwritten/);
  await site.requireExact();
});

Deno.test("a backup is not displaced by small steps that add up to most of its disk", async () => {
  await using site = await vaultSite({ keep: { daily: 2 } });
  const good = await site.backUp({ written: range(0, 60) });
  const steps = [];
  for (const first of [0, 25]) {
    await site.pull();
    site.pass(MINUTE_MS);
    steps.push(await site.backUp({ written: range(first, 25) }));
  }
  await site.pull();
  assert.deepEqual(await site.names(), steps, `the first step still has most of ${good}`);
  for (const kept of [3, 2]) {
    site.pass(DAY_MS);
    await site.backUp({ written: [1] });
    await site.pull();
    assert.equal((await site.names()).length, kept);
  }
  await site.requireExact();
});

Deno.test("backups that arrive after an outage keep their days, and --latest finds each disk", async () => {
  await using site = await vaultSite();
  const names = [await site.backUp({ written: range(0, 20), data: DATA })];
  for (const isLeftOut of [false, true, true]) {
    site.pass(DAY_MS);
    names.push(await site.backUp({ written: [1], data: { ...DATA, isLeftOut } }));
  }
  assert.equal((await site.pull({ latest: true })).pulled, 2);
  assert.deepEqual([await site.names(), await site.problems()], [[names[1], names[3]], ""]);
  assert.equal((await site.pull({ latest: true })).pulled, 0);

  for (const day of range(2, 3)) {
    site.pass(DAY_MS);
    await site.backUp({ written: [day], data: DATA });
  }
  assert.deepEqual(await site.pull().then(({ pulled, pruned }) => [pulled, pruned]), [3, 0]);
});

Deno.test("a backup that --latest has fetched for a skipped disk is not displaced by the later one", async () => {
  await using site = await vaultSite();
  await site.backUp({ written: [0], data: DATA });
  await site.backUp({ data: { ...DATA, isLeftOut: true, isSkipped: true } });
  assert.equal((await site.pull({ latest: true })).pulled, 2);
  assert.deepEqual([(await site.pull()).pruned, await site.problems()], [0, ""]);
});

Deno.test("a vault pulls the VMs that it has chosen, and misses one whose backups stop", async () => {
  await using site = await vaultSite({ selector: { custom: { name: "env", value: "prod" } } });
  const other = crypto.randomUUID();
  const prod = { vmdef: { custom: [{ name: "env", value: "prod" }] } };
  const held = async () =>
    (await site.vaults.vms("berlin")).items.map(({ name, note }) => `${name}: ${note}`);
  await site.backUp(prod);
  await site.backUp({}, other);
  await site.pull();
  assert.deepEqual(await held(), ["web: "]);
  await site.vaults.update("berlin", { selector: {}, exclude: ["web"] });
  await site.pull();
  assert.deepEqual(await held(), ["other: ", "web: not selected"]);

  const afterDays = async (days: number) => {
    site.pass(days * DAY_MS);
    await site.backUp(prod, other);
    await site.pull();
    return await site.problems();
  };
  assert.equal(await afterDays(3), "");
  // The source cannot take a VM out of the vault unseen by removing its tag.
  await site.vaults.update("berlin", { selector: { custom: { name: "env", value: "prod" } }, exclude: [] });
  await site.backUp({});
  assert.match(await afterDays(1), /^vault_vm_silent: .*"web": no backup .* since 2026-01-01 12:00 UTC$/);
  site.hooks.pause = 7 * 86_400;
  await site.backUp(prod);
  assert.equal(await afterDays(1), "");
  site.hooks.pause = 365 * 86_400;
  assert.equal(await afterDays(7), "", "its next backup was not due before");
  assert.match(await afterDays(2), /^vault_vm_silent/);
  await site.vaults.puller.accept("berlin", [site.vm]);
  assert.equal(await site.problems(), "");
  await site.vaults.delete("berlin");
  assert.deepEqual(site.receipts.at(-1), { items: [], more: true, ended: true });
});

Deno.test("a vault misses no VM before a pull has heard of its source's schedules", async () => {
  await using site = await vaultSite();
  const daily = crypto.randomUUID();
  const afterDays = async (days: number) => {
    site.pass(days * DAY_MS);
    await site.backUp({}, daily);
    await site.pull();
    return await site.problems();
  };
  site.hooks.pause = 3_600;
  await site.backUp({});
  assert.equal(await afterDays(0), "");
  site.pass(3 * DAY_MS);
  await site.backUp({}, daily);
  await site.pull({ vms: [daily] });
  assert.equal(await site.problems(), "", "after an outage, one VM has had its turn");
  site.hooks.pause = 0;
  assert.match(await afterDays(0), /^vault_vm_silent: .*"web"/);
});

Deno.test("a source reports failed drills and a silent vault, and says when a VM's backup is due", async () => {
  await using site = await vaultSite();
  const { host: { inventory, monitor }, shared, vms } = site.host;
  const vm = await vms.create({
    vmdef: { ...SMALL_VMDEF, nets: [], osdisk: diskAt("/vms/ds/own.raw") },
    host: "",
  });
  const own = vaultHost(shared, monitor.uuid);
  const health = new Health();
  const receipts = new Receipts({ ...own, inventory, health, clock: () => site.clocks.source });
  const vault = { name: "cellar", id: crypto.randomUUID(), keyDigest: "0".repeat(64) };
  await own.vaults.change("cellar", () => vault);
  const after = async (receipt: object, passed = false) => {
    const items = [vm, crypto.randomUUID()].map((vm) => ({ vm, taken: 1, tested: 2, passed }));
    await receipts.keep(vault, { items, more: false, every: 3_600, test: 60, ...receipt });
    return health.conditions.map(({ code }) => code).join();
  };
  assert.equal(await after({}), "vault_drill_failed");
  assert.match(String(await receipts.trouble(vault)), /drill has failed: 1$/);
  assert.equal(await after({ test: 0 }), "");
  assert.equal(await after({ ended: true }, true), "vault_silent");
  assert.equal(await after({}, true), "");
  site.pass(DAY_MS + 1);
  await receipts.report();
  assert.equal(health.conditions[0]?.code, "vault_silent");
  assert.ok(((await receipts.held(vault)).expires ?? Infinity) < site.clocks.source);

  const now = Date.parse("2026-01-01T12:00Z");
  const job = {
    ...JOB_DEFAULTS,
    pool: "/vms",
    name: "night",
    selector: {},
    schedule: "13:00",
    keep: {},
    since: 0,
    requested: 0,
  };
  assert.equal(pausesAt(now, inventory, [job])(vm, 0), 3_600, "a VM that is off needs no backup meanwhile");
  assert.equal(pausesAt(now, inventory, [{ ...job, enabled: false }])(vm, 0), undefined);
});
