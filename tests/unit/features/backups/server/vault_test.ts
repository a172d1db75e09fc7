// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Restores } from "../../../../../lib/features/backups/server/restores.ts";
import { VirtxError } from "../../../../../lib/model/error.ts";
import { DiskBus, DiskDevice, DiskManagement, DiskProvisioning } from "../../../../../lib/model/enums.ts";
import { HEADER_BYTES, writeHeader } from "../../../../../lib/model/storage/disk_frames.ts";
import { labelBackup } from "../../../../../lib/storage/backups/labels.ts";
import { diskAt } from "../../../../support/shared_storage.ts";
import { SMALL_VMDEF } from "../../../../support/vmdef_examples.ts";
import { CLUSTER, DAY_MS, range, vaultSite } from "./vault_site.ts";

const MINUTE_MS = 60_000;

Deno.test("a pull sends only what has changed, also after a fold, a new full backup and growth", async () => {
  await using site = await vaultSite();
  const variables = "v".repeat(4 * CLUSTER);
  const sendsOnly = async (clusters: number, what: string) => {
    const { pulled, bytes } = await site.pull();
    assert.equal(pulled, 1, what);
    assert.ok(bytes >= clusters * CLUSTER && bytes <= 1.2 * clusters * CLUSTER, `${what}: ${bytes} bytes`);
    site.pass(DAY_MS);
  };
  await site.backUp({ written: range(0, 40), variables });
  await sendsOnly(44, "the first");
  await site.backUp({ written: [3, 50], zeroed: [7], variables });
  await sendsOnly(2, "an increment");
  await site.backUp({ written: [4, 9], variables });
  await site.foldAtSource();
  await sendsOnly(2, "after a fold");
  await site.backUp({ written: [11, 60], zeroed: [12, 13], isFull: true, variables });
  await sendsOnly(2, "a new full backup");
  await site.backUp({ written: [70, 71], clusters: 80, variables: "new" });
  await sendsOnly(2, "a disk that has grown");
  assert.equal((await site.pull()).pulled, 0);

  await site.requireExact();
  const held = await site.backups.list(site.vm);
  assert.deepEqual(held.map(({ disks }) => disks[0]?.parent), [
    "",
    ...held.slice(0, -1).map(({ name }) => name),
  ]);
  assert.ok(
    ((await site.store.list(site.vm))[0]?.manifest.disks[0]?.length ?? Infinity) < 10 * CLUSTER,
    "it is compressed",
  );
  assert.deepEqual(held.map(({ pulled }) => pulled?.source), Array(5).fill("berlin"));
  const stateOf = async (at: number) =>
    new TextDecoder().decode(await site.backups.readState(site.vm, held.at(at)?.name ?? "", "variables.fd"));
  assert.deepEqual([await stateOf(3), await stateOf(4)], [variables, "new"]);
  assert.equal(await site.problems(), "");
});

Deno.test("a source that deletes all, moves its clock and sends empty backups pushes nothing out", async () => {
  await using site = await vaultSite({ keep: { daily: 3 } });
  for (let day = 0; day < 3; day++) {
    site.pass(DAY_MS);
    await site.backUp({ written: day === 0 ? range(0, 40) : [day] });
    await site.pull();
  }
  const good = await site.names();
  await site.deleteAllAtSource();
  await site.pull();
  assert.match(
    await site.problems(),
    /^vault_backups_suspect: .*"web": the source no longer has any backup of it$/,
  );

  site.clocks.source += 365 * DAY_MS;
  for (let day = 0; day < 4; day++) {
    await site.backUp({ zeroed: range(0, 64) });
    await site.pull();
    site.pass(DAY_MS);
  }
  const all = await site.backups.list(site.vm);
  assert.deepEqual(all.filter(({ doubt }) => !doubt).map(({ name }) => name), good);
  assert.equal(all.length, 7);
  assert.ok(
    all.every(({ name, taken }) => name < "2027" && taken <= site.clocks.vault),
    "the vault's clock counts",
  );
  assert.match(
    await site.problems(),
    new RegExp(`^vault_backups_suspect: .*erased or replaced in backup ${all[3]?.name}$`),
  );
  assert.equal((await site.vaults.vms("berlin")).items[0]?.taken, all[2]?.taken);
  await site.requireExact();

  await site.vaults.puller.accept("berlin", [site.vm]);
  assert.equal(await site.problems(), "");
  assert.equal((await site.pull()).pruned, 4);
  assert.deepEqual(await site.names(), all.slice(-3).map(({ name }) => name));
  await site.requireExact();
});

Deno.test("retention counts arrivals, spares protected backups, and pulls no pruned backup again", async () => {
  await using site = await vaultSite({ keep: { daily: 2 } });
  const first = await site.backUp({ written: range(0, 40) });
  await site.pull();
  await labelBackup(site.store, await site.store.find(site.vm, first), { protected: true });
  site.pass(DAY_MS);
  const yesterday = await site.backUp({ written: [1] });
  await site.pull();
  site.pass(DAY_MS);
  // A flood with the dates of many days still fills only one.
  for (const day of range(1, 3)) {
    site.clocks.source += DAY_MS;
    await site.backUp({ written: [day] });
  }
  assert.deepEqual(await site.pull().then(({ pulled, pruned }) => [pulled, pruned]), [3, 2]);
  assert.deepEqual((await site.names()).slice(0, -1), [first, yesterday]);
  await site.sourceStore.delete((await site.sourceStore.list(site.vm)).at(-1) ?? assert.fail());
  site.clocks.vault += MINUTE_MS;
  const { pulled } = await site.pull();
  assert.equal(pulled, 0);
  await site.requireExact();
});

Deno.test("the history from before a source was added keeps its days", async () => {
  await using site = await vaultSite({ keep: { daily: 3 } });
  site.clocks.source -= 10 * DAY_MS;
  const names = await Array.fromAsync(range(0, 4), (day) => {
    site.clocks.source += DAY_MS;
    return site.backUp({ written: day === 0 ? range(0, 40) : [day] });
  });
  await site.pull();
  assert.deepEqual(await site.names(), names.slice(1));
  await site.requireExact();
});

Deno.test("an interrupted pull goes on with what it has, and still sees an overwritten disk", async () => {
  await using site = await vaultSite();
  await site.backUp({ written: range(0, 200), clusters: 200 });
  let reads = 0;
  const failsAt = (count: number) =>
    site.hooks.lies.read = (vm, request) =>
      ++reads >= count
        ? Promise.reject(new VirtxError("unreachable", "cut off"))
        : site.honest.read(vm, request);
  failsAt(3);
  await assert.rejects(site.pull(), /cut off/);
  assert.deepEqual(await site.names(), []);
  assert.match(await site.problems(), /^vault_pull_failed: .*cut off/);
  site.hooks.lies = {};
  assert.ok((await site.pull()).bytes < 80 * CLUSTER, "the first 128 clusters are not sent again");

  site.pass(DAY_MS);
  await site.backUp({ written: range(0, 190) });
  failsAt(reads + 3);
  await assert.rejects(site.pull(), /cut off/);
  site.hooks.lies = {};
  for (const point of ["vault.copied", "vault.finished"]) {
    site.hooks.onFault = (reached) => assert.notEqual(reached, point);
    await assert.rejects(site.pull());
    assert.equal((await site.names()).length, 1, point);
  }
  site.hooks.onFault = undefined;
  // The draft has data of a backup that is gone by now.
  await site.deleteAllAtSource();
  site.pass(MINUTE_MS);
  await site.backUp({ written: [1], zeroed: [2] });
  await site.pull();
  await site.requireExact();
  assert.match(await site.problems(), /^vault_backups_suspect: .*was overwritten/);
});

Deno.test("a source that lies cannot replace a backup, exceed its quota, or stall a pull", async (t) => {
  await using site = await vaultSite({ quota: 8, compress: false });
  const { honest, hooks, vm } = site;
  const first = await site.backUp({ written: range(0, 40) });
  await site.pull();
  await site.deleteAllAtSource();
  const refuses = async (lies: typeof hooks.lies, message: RegExp) => {
    const before = await site.names();
    hooks.lies = lies;
    await assert.rejects(site.pull(), message);
    hooks.lies = {};
    assert.deepEqual(await site.names(), before);
  };

  await t.step("another backup of the same name is left out", async () => {
    assert.equal(await site.backUp({ written: [1] }), first);
    assert.equal((await site.pull()).pulled, 0);
    await site.requireExact();
  });

  site.pass(DAY_MS);
  await site.backUp({ written: [2, 50] });
  await t.step("answers that do not fit their requests are refused", async () => {
    const frame = new Uint8Array(HEADER_BYTES);
    writeHeader(frame, 0, { offset: 0, length: 64 * CLUSTER }, true);
    await refuses({ read: () => Promise.resolve(frame.slice()) }, /other parts of a disk/);
    await refuses({ read: () => Promise.resolve(new Uint8Array()) }, /other parts of a disk/);
    await refuses({
      extents: () => Promise.resolve({ incremental: false, items: [{ offset: 2 ** 40, length: 1 }] }),
    }, /other parts/);
    await refuses(
      { catalog: async () => ({ ...await honest.catalog(), items: [], next: vm }) },
      /has no end/,
    );
    const described = (change: object) => ({
      describe: async (...args: Parameters<typeof honest.describe>) => ({
        ...await honest.describe(...args),
        ...change,
      }),
    });
    await refuses(described({ vmdef: '{"name":7}' }), /definition is not valid/);
    const state = { state: [{ file: "variables.fd", checksum: "0".repeat(64) }] };
    await refuses(
      { ...described(state), state: () => Promise.resolve(new Uint8Array(9)) },
      /does not match its checksum/,
    );
    assert.equal((await site.pull()).pulled, 1);
    await site.requireExact();
  });

  await t.step("the UUID of a VM of the vault itself is refused, and other VMs still arrive", async () => {
    const own = await site.host.vms.create({
      vmdef: { ...SMALL_VMDEF, nets: [], osdisk: diskAt("/vms/ds/own.raw") },
      host: "",
    });
    site.pass(DAY_MS);
    await site.backUp({}, own);
    await site.backUp({ written: [3] });
    await assert.rejects(site.pull({ vms: ["other"] }), /VM "other": this server has a VM with its UUID/);
    assert.equal((await site.pull()).pulled, 1);
    assert.deepEqual([await site.problems(), (await site.vaults.list())[0]?.state], ["", "ok"]);
    const [{ name, backups, note } = assert.fail()] = (await site.vaults.vms("berlin")).items;
    assert.deepEqual([name, backups, note], ["other", 0, "this server has a VM with its UUID"]);
    assert.deepEqual([(await site.store.list(own)).length, (await site.names()).length], [0, 3]);
    await site.sourceStore.delete((await site.sourceStore.list(own))[0] ?? assert.fail());
  });

  await t.step("the quota ends a copy", async () => {
    site.pass(DAY_MS);
    await site.backUp({ written: range(64, 200), clusters: 264 });
    await refuses({}, /has used its quota of 8 MiB/);
    assert.ok(((await site.vaults.list())[0]?.source?.size ?? 99) <= 8);
  });
});

Deno.test("a source is a problem once no backup has arrived for its time, and is pulled when due", async () => {
  await using site = await vaultSite();
  await site.backUp({ written: [0] });
  await site.tick();
  await site.pull({ vms: ["web"] }); // it waits for the scheduled one
  assert.equal((await site.vaults.list())[0]?.state, "ok");
  site.pass(2 * DAY_MS + MINUTE_MS);
  assert.match(
    await site.problems(),
    /^vault_source_silent: no backup has arrived from "berlin" since 2026-01-01 12:00 UTC$/,
  );
  assert.equal((await site.names()).length, 1);
  await assert.rejects(site.pull({ vms: ["db"] }), /no backup of "db"/);
  await assert.rejects(
    site.vaults.update("berlin", { keep: { daily: 0, last: 5 } }),
    /must also keep backups by days/,
  );
  await site.vaults.delete("berlin");
  assert.deepEqual([await site.problems(), (await site.names()).length], ["", 1]);
});

Deno.test("a chain in a vault stays short enough for a libvirt with the limit of Debian 13", async () => {
  await using site = await vaultSite({ keep: {} }, 11_003_000);
  for (const day of range(0, 22)) {
    site.pass(DAY_MS);
    await site.backUp({ written: day === 0 ? range(0, 20) : [day] });
  }
  await site.pull();
  const lengths = await Array.fromAsync(
    await site.store.list(site.vm),
    async (backup) => (await site.store.chain(backup, "/vms/ds/web.qcow2")).length,
  );
  assert.deepEqual(lengths, [...range(1, 19), 1, 2, 3]);
  await site.requireExact();
});

Deno.test("a pulled backup becomes its VM only once the original is declared off, without foreign files", async () => {
  await using site = await vaultSite();
  const unmanaged = { man: DiskManagement.unmanaged, prov: DiskProvisioning.none, size: 0 };
  const secret = {
    ...diskAt("/vms/ds/secret.iso"),
    ...unmanaged,
    device: DiskDevice.cdrom,
    bus: DiskBus.sata,
  };
  await Deno.writeFile(site.host.shared.at(secret.path), new Uint8Array(2_048));
  const older = await site.backUp({ written: range(0, 20), vmdef: { disks: [secret] } });
  site.pass(DAY_MS);
  const newer = await site.backUp({ written: [1] });
  await site.pull({ latest: true });
  await site.pull({ latest: true, before: newer });
  assert.deepEqual(await site.names(), [older, newer]);
  await site.requireExact();

  const restores = new Restores({ vms: site.host.vms, service: site.host.vms.backupService });
  await assert.rejects(
    restores.checkNewVm(site.vm, { backup: older }),
    /run twice if its original still runs at "berlin"/,
  );
  for (const choice of [{ original_off: true }, { name: "copy" }]) {
    const { fits, vmdef, warnings } = await restores.checkNewVm(site.vm, { backup: older, ...choice });
    assert.deepEqual([fits, vmdef.disks.map(({ path }) => path)], [true, [""]]);
    assert.match(
      warnings.map(({ message }) => message).join(),
      /secret.iso is left out: it is a file of another cluster/,
    );
  }
});

Deno.test("a lost source is a cause of its own while one of its pools stays unreadable", async () => {
  await using site = await vaultSite();
  await site.backUp({ written: range(0, 2) });
  const pool = "the source's host cannot read its pool /vms/ds/far";
  const causesWith = async (isLost: boolean) => {
    site.hooks.lies.catalog = async (after) => {
      if (isLost) throw new VirtxError("unreachable", "cut off");
      return { ...await site.honest.catalog(after), missing: ["/vms/ds/far"] };
    };
    await assert.rejects(site.pull());
    return await site.causes();
  };
  assert.deepEqual(await causesWith(false), [pool]);
  assert.deepEqual(await causesWith(true), ["cut off", pool]);
  assert.deepEqual(await causesWith(false), [pool]);
  site.hooks.lies = {};
  await site.pull();
  assert.deepEqual(await site.causes(), []);
});
