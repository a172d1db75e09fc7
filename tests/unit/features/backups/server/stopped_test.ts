// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { DiskProvisioning } from "../../../../../lib/model/enums.ts";
import { run } from "../../../../support/run.ts";
import { seededRandom } from "../../../../support/virtual_time.ts";
import { track } from "./job_site.ts";
import { BACKUP, DISK, MIB, stoppedSite } from "./stopped_site.ts";

const SNAPSHOT = { description: "", memory: false, exclude: [] };

Deno.test("a stopped VM gets increments through growth and snapshots, and they fold", async () => {
  await using site = await stoppedSite();
  const { vm, backups, expected } = site;
  const snapshots = await site.host.vms.disks.snapshots();
  const random = seededRandom(1);
  const write = async (): Promise<void> => {
    for (const byte of [0, 1 + Math.floor(255 * random())]) {
      const offset = Math.floor(random() * (site.content.length - 200_000));
      await site.fill(byte, offset, 1 + Math.floor(200_000 * random()));
    }
  };
  const grow = () => site.grow(site.content.length / MIB + 1);
  const take = (name: string) => () => snapshots.take(vm, { ...SNAPSHOT, name });
  const drop = (name: string) => () => snapshots.delete(vm, name);
  await site.fill(1, 0, 2 * MIB);
  assert.match(await site.backUp(), /no backup to build on/);
  const rounds = [
    [write],
    [grow],
    [write, grow, write, grow, write],
    [write, take("a"), write, grow, write],
    [
      write,
      take("b"),
      write,
      drop("a"),
    ],
    [write, grow, drop("b"), write],
  ];
  for (const [round, steps] of rounds.entries()) {
    for (const step of steps) await step();
    assert.equal(await site.backUp({ compress: round % 2 === 0 }), "", `round ${round}`);
    const [top, ...lower] = await site.bitmapCounts();
    assert.deepEqual([top, lower.filter(Boolean)], [1, []]);
  }
  const names = [...expected.keys()];
  for (const at of [2, 0, 4, 1]) await backups.fold(vm, names[at] ?? "");
  const { verified } = await backups.verify(vm);
  assert.equal(verified.length, 3);
  for (const name of verified) await site.check(name);
  assert.deepEqual(site.warnings, []);
});

Deno.test("a stopped VM is copied in full whenever its bitmap may lack a change", async (t) => {
  await using site = await stoppedSite();
  const { vm, file } = site;
  const snapshots = await site.host.vms.disks.snapshots();
  const crash = () => site.io("write -q -P 9 0 4k", "flush", "abort").catch(() => {});
  const patch = async (change: (image: Buffer) => void): Promise<void> => {
    const image = Buffer.from(await Deno.readFile(file));
    change(image);
    await Deno.writeFile(file, image);
  };
  const cases: Record<string, [RegExp, () => Promise<unknown>]> = {
    "a crash": [/is lost/, crash],
    "growth after a crash": [/is lost/, () => crash().then(() => site.grow(3))],
    "another file": [
      /was replaced/,
      () => Deno.copyFile(file, `${file}.new`).then(() => Deno.rename(`${file}.new`, file)),
    ],
    "an older copy of the file": [/is lost/, async () => {
      const older = await Deno.readFile(file);
      await site.fill(7, 0, MIB);
      await site.backUp();
      await Deno.writeFile(file, older);
    }],
    "a tool that does not know bitmaps": [/is lost/, () => patch((image) => image[95] = 0)],
    "a tool that does not know qcow2": [/without a record/, async () => {
      await site.fill(0xab, MIB, 4_096);
      await site.backUp();
      await patch((image) => image[image.indexOf(Buffer.alloc(4_096, 0xab))] = 1);
    }],
    "a cut that is made up": [/without a record/, async () => {
      await run("qemu-img", "resize", "--shrink", file, "1M");
      await run("qemu-img", "resize", file, "3M");
    }],
    "a cut before growth": [/size has changed/, async () => {
      await run("qemu-img", "resize", "--shrink", file, "1M");
      await site.grow(4);
    }],
    "growth from within a cluster": [/size has changed/, async () => {
      await site.fill(5, 3 * MIB, MIB);
      await run("qemu-img", "resize", "--shrink", file, `${3 * MIB + 512}`);
      await site.reread();
      assert.match(await site.backUp(), /size has changed/);
      await site.grow(5);
    }],
    "a revert": [/is lost/, async () => {
      await snapshots.take(vm, { ...SNAPSHOT, name: "a" });
      await site.fill(3, 0, 512);
      await snapshots.revert(vm, "a");
    }],
    "a revert past a backup": [/reverted/, async () => {
      await site.fill(4, 0, 512);
      await site.backUp();
      await snapshots.revert(vm, "a");
    }],
  };
  await site.fill(1, 0, 2 * MIB);
  await site.backUp();
  for (const [name, [why, cause]] of Object.entries(cases)) {
    await t.step(name, async () => {
      await cause();
      await site.reread();
      assert.match(await site.backUp(), why);
    });
  }
  await site.fill(2, 0, 512);
  assert.equal(await site.backUp(), "");
});

Deno.test("a stopped VM's file of version 2 is copied in full", async () => {
  await using site = await stoppedSite();
  await run("qemu-img", "create", "-f", "qcow2", "-o", "compat=0.10", site.file, "2M");
  for (const byte of [1, 2]) {
    await site.fill(byte, 0, 512);
    assert.match(await site.backUp(), /version 2/);
  }
  assert.deepEqual(site.warnings, []);
});

Deno.test("a thick disk stays thick when it grows, and shows nothing of its former bitmaps", async () => {
  await using site = await stoppedSite({ prov: DiskProvisioning.thick });
  for (const byte of [1, 2, 3]) {
    await site.fill(byte, 0, MIB);
    await site.backUp();
  }
  await site.grow(8);
  await site.io("read -q -P 0 2M 6M");
  assert.ok(await site.host.storage.layers.physicalMiB(DISK) >= 8);
  assert.equal(await site.backUp(), "");
});

Deno.test("an increment of a stopped VM costs what has changed, whatever the disk's size", async () => {
  await using site = await stoppedSite();
  const { vm, backups } = site;
  const take = async (options: object = {}) => {
    site.pass(1);
    return (await backups.take(vm, { ...BACKUP, ...options })).disks[0];
  };
  await site.fill(1, 0, 2 * MIB);
  await site.backUp();
  await site.grow(10 * 2 ** 20);
  await site.io("write -q -P 2 9T 64k");
  await assert.rejects(backups.checkTake(vm, { ...BACKUP, quota: 1, full: true }), /quota exceeded/);
  await backups.checkTake(vm, { ...BACKUP, quota: 1 });
  assert.deepEqual(await take({ quota: 1, compress: true }).then((disk) => [disk?.why, disk?.physical]), [
    "",
    1,
  ]);
  await site.io("write -q -z -u 1G 1G", "write -q -z -u 2G 1G");
  assert.match((await take())?.why ?? "", /discarded/);
});

Deno.test("a failed backup of a stopped VM leaves its chain whole, and a reader only costs the next bitmap", async () => {
  await using site = await stoppedSite();
  const { vm, backups, store } = site;
  await site.fill(1, 0, MIB);
  await site.backUp();
  await site.fill(2, 0, 512);
  const { createImage } = store;
  store.createImage = async (...args) => {
    const image = await createImage(...args);
    return {
      ...image,
      fillRanges: (...args) => image.fillRanges(...args).then(() => site.fill(3, MIB, 512)),
    };
  };
  site.pass(1);
  await assert.rejects(backups.take(vm, BACKUP), /in use while they were copied/);
  store.createImage = createImage;
  assert.deepEqual(await site.bitmapCounts(), [1]);
  assert.equal(await site.backUp(), "");

  await site.fill(4, 0, 512);
  {
    const args = ["-r", site.file];
    await using reader = new Deno.Command("qemu-io", { args, stdin: "piped", stdout: "piped" }).spawn();
    const prompts = reader.stdout.getReader();
    await prompts.read();
    assert.equal(await site.backUp(), "");
    await Promise.all([reader.stdin.close(), prompts.cancel()]);
  }
  assert.match(site.warnings.join(), /cannot record changes, so its next backup reads all of it/);
  assert.match(await site.backUp({ compress: true }), /were not recorded/);
});

Deno.test("jobs skip a stopped VM that has not changed, although each renews its bitmap", async () => {
  await using site = await stoppedSite();
  for (const job of ["one", "two"]) await site.setJob(job, { keep: { last: 9 } });
  for (const byte of [1, 2]) {
    await site.fill(byte, 0, 512);
    for (const _ of ["changed", "unchanged"]) {
      site.pass(24);
      await site.backupService.backUp(track);
    }
  }
  const made = await site.backups.list(site.vm);
  assert.deepEqual(made.map(({ disks }) => disks[0]?.parent !== ""), [false, true, true, true]);
});

Deno.test("a stopped VM's backups can be deleted in any order, as when each was full", async () => {
  await using site = await stoppedSite();
  const { vm, backups, store, expected } = site;
  for (const byte of [1, 2, 3]) {
    await site.fill(byte, byte * 2 ** 16, 512);
    await site.backUp();
  }
  const [first = "", second = "", third = ""] = expected.keys();
  await backups.delete(vm, second, { isDryRun: true });
  for (const name of [second, first]) await backups.delete(vm, name);
  assert.deepEqual((await backups.verify(vm)).verified, [third]);
  await site.check(third);
  await backups.delete(vm, third);
  assert.deepEqual([...await store.vms(["/vms"])], []);
});

Deno.test("a plain backup of a stopped VM stands alone, and an increment can build on it", async () => {
  await using site = await stoppedSite();
  for (const byte of [1, 2]) {
    await site.fill(byte, byte * 512, 512);
    assert.equal(await site.backUp({ incremental: undefined }), "the VM is off");
  }
  const latest = await site.store.find(site.vm, [...site.expected.keys()].at(-1) ?? "");
  assert.doesNotMatch(await run("qemu-img", "info", site.store.file(latest, "disk0.qcow2")), /backing/);
  await site.fill(3, MIB, 512);
  assert.equal(await site.backUp(), "");
});
