// SPDX-License-Identifier: GPL-2.0-or-later
/** Disks with snapshots grow, move, leave and are restored, on a VM that is off. */
import assert from "node:assert/strict";
import { run } from "../../../support/run.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";
import { chainsIn } from "../../../../lib/domain_xml/copies/snapshots.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { allDisks, type Vmdef } from "../../../../lib/model/vm.ts";
import { OperationHandle } from "../../../../lib/vm/operations/operation_handle.ts";
import { planInPlace } from "../../../../lib/features/backups/model/restore/in_place.ts";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { DeletedVms } from "../../../../lib/vm/changes/deleted_vms.ts";

const SYSTEM = "/vms/ds/a.raw";
const DATA = "/vms/ds/b.qcow2";

/** A VM with two disks of 1 MiB and a TPM. Its backup has ones, its snapshot a twos, and it has threes. */
async function setUp() {
  await using held = new AsyncDisposableStack();
  const storage = { tpmRoot: held.use(await TempDir.create()).path };
  const host = held.use(await VmHost.start(undefined, undefined, undefined, undefined, { storage }));
  const { vms, shared, host: { hypervisor, monitor, inventory } } = host;
  const vmdef = {
    ...SMALL_VMDEF,
    name: "web",
    tpm: true,
    osdisk: diskAt(SYSTEM, { size: 1 }),
    disks: [diskAt(DATA, { size: 1 })],
  };
  const vm = await vms.create({ vmdef, host: "" });
  const tpm = { vm, version: "2.0" } as const;
  const snapshots = await vms.disks.snapshots();
  const def = async (): Promise<Vmdef> => (await vms.get(vm)).def;
  const io = (chain: readonly string[], command: string): Promise<string> => {
    const image = chain.reduceRight<object | null>((backing, path) => {
      const file = { driver: "file", filename: shared.at(path) };
      return path.endsWith(".raw") ? { driver: "raw", file } : { driver: "qcow2", file, backing };
    }, null);
    return run("qemu-io", "-c", command, `json:${JSON.stringify(image)}`);
  };
  const onDisks = async (command: string): Promise<void> => {
    for (const chain of chainsIn(await hypervisor.definition(vm)).values()) await io(chain, command);
  };
  const write = async (byte: number): Promise<void> => {
    await onDisks(`write -P ${byte} 0 4k`);
    await host.storage.tpm.install(tpm, Uint8Array.of(byte));
  };
  const take = (name: string): Promise<void> =>
    snapshots.take(vm, { name, description: "", memory: false, exclude: [] });
  await onDisks("write -P 9 512k 4k");
  await write(1);
  const backup = await (await vms.backupService.backups()).take(vm, {
    pool: "/vms",
    full: false,
    exclude: [],
    deadline: 1,
  });
  await write(2);
  await take("a");
  await write(3);
  const trash = new DeletedVms({
    hostUuid: monitor.uuid,
    inventory,
    log: silentLogger,
    trash: host.storage.trash,
    registry: host.registry,
    secrets: host.trashSecrets,
    ...vms.forTrash,
  });
  const owned = held.move();
  return {
    vms,
    vm,
    shared,
    layers: host.storage.layers,
    snapshots,
    trash,
    def,
    io,
    write,
    take,
    tpm: async () => (await host.storage.tpm.read(tpm))?.[0],
    async has(byte: number, sizes: readonly number[] = [1, 1]): Promise<void> {
      await onDisks(`read -P ${byte} 0 4k`);
      await onDisks("read -P 9 512k 4k");
      assert.deepEqual(allDisks(await def()).map(({ size }) => size), sizes);
    },
    update: async (change: (now: Vmdef) => Partial<Vmdef>, deletestorage = true) =>
      vms.update(vm, { vmdef: { ...await def(), ...change(await def()) }, deletestorage }),
    async restore(exclude: readonly string[] = []): Promise<string> {
      const { vmdef } = planInPlace(await def(), { backup, backups: [backup] }, { exclude });
      return (await vms.update(vm, { vmdef, deletestorage: true })).trash?.id ?? "";
    },
    /** Returns the warnings of its dry run. */
    async revert(name: string, definition = false): Promise<string> {
      const workflow = await snapshots.reverting(vm, { name, definition }, vms);
      const { warnings } = await vms.workflows.plan(vm, workflow);
      await vms.workflows.run(vm, workflow, new OperationHandle());
      return warnings.join("; ");
    },
    files: async () => (await shared.names()).filter((name) => name !== "nvram/"),
    attachElsewhere: (path: string) =>
      vms.create({ vmdef: { ...SMALL_VMDEF, name: "other", osdisk: diskAt(path, { size: 0 }) }, host: "" }),
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}

Deno.test("a disk grows and moves with its snapshots, which keep their sizes", async () => {
  await using scene = await setUp();
  const { update, has, revert } = scene;
  await update(({ osdisk }) => ({ osdisk: { ...osdisk, size: 2 } }));
  await scene.take("b");
  await scene.write(4);
  const move = (size: number) =>
    update(({ osdisk }) => ({ osdisk: { ...osdisk, path: "/vms/ds/a.qcow2", source: SYSTEM, size } }));
  await assert.rejects(move(1), /cannot shrink/);
  await move(3);
  await has(4, [3, 1]);
  assert.doesNotMatch(await revert("a"), /disk/);
  await has(2);
  await revert("b");
  for (const name of ["a", "b"]) await scene.snapshots.delete(scene.vm, name);
  await has(3, [2, 1]);
  assert.deepEqual(await scene.files(), ["a.qcow2", "b.qcow2"]);
});

Deno.test("a detached disk has its latest data, and the definition of a snapshot brings back the rest", async () => {
  await using scene = await setUp();
  const before = await scene.def();
  const custom = [{ name: "team", value: "blue" }];
  await scene.update(
    () => ({ disks: [], name: "www", custom, description: "new", memory: { total: 96, hp: false } }),
    false,
  );
  await scene.attachElsewhere(DATA);
  assert.match(
    await scene.revert("a"),
    /only --definition reverts them: memory.total, disks, description, TPM state$/,
  );
  await scene.has(2, [1]);
  assert.equal(await scene.tpm(), 3);
  await scene.revert("a", true);
  await scene.has(2);
  assert.equal(await scene.tpm(), 2);
  const after = await scene.def();
  const disks = after.disks.map((disk) => ({ ...disk, path: DATA }));
  assert.deepEqual({ ...after, disks }, { ...before, name: "www", custom, genid: after.genid });
  await scene.io([DATA], "read -P 3 0 4k");

  for (const { name } of Deno.readDirSync(scene.shared.at("/vms/ds/nvram"))) {
    await Deno.writeTextFile(scene.shared.at(`/vms/ds/nvram/${name}`), " ", { append: true });
  }
  await assert.rejects(scene.revert("a", true), /missing or damaged; revert without --definition/);
  await scene.revert("a");
});

Deno.test("the snapshots before and after a restore in place revert, and the restore can be undone", async () => {
  await using scene = await setUp();
  const { vms, vm, trash, has, revert, restore } = scene;
  await trash.undo(await restore([DATA]));
  await has(3);
  const entry = await restore();
  await assert.rejects(scene.snapshots.forget(vm), /retained disk .* has its latest data in their overlays/);
  await scene.take("b");
  await assert.rejects(scene.attachElsewhere(DATA), /belongs to VM "web"/);
  await revert("a");
  await has(2);
  await assert.rejects(trash.undo(entry), /has used disk .* again/);
  const deleted = await vms.delete(vm, { deletestorage: true });
  assert.deepEqual(await scene.files(), []);
  await trash.restore(deleted.trash?.id ?? "");
  await revert("b");
  for (const name of ["a", "b"]) await scene.snapshots.delete(vm, name);
  await has(1);
  assert.equal((await scene.files()).length, 2);
});

Deno.test("a restore can still be undone when the last snapshot of the old disk is gone", async () => {
  await using scene = await setUp();
  const entry = await scene.restore([DATA]);
  await scene.snapshots.delete(scene.vm, "a");
  const refusal = await scene.trash.undo(entry).then(() => "", String);
  await scene.trash.restore(/virtx trash restore (\S+) first/.exec(refusal)?.[1] ?? refusal);
  await scene.trash.undo(entry);
  await scene.has(3);
});

Deno.test("a damaged disk that a restore has replaced holds up no other merge", async () => {
  await using scene = await setUp();
  await Deno.writeTextFile(scene.shared.at(DATA), "damaged");
  await scene.restore([SYSTEM]);
  await scene.snapshots.delete(scene.vm, "a");
  await scene.io([SYSTEM], "read -P 3 0 4k");
  await assert.rejects(scene.snapshots.tidy(scene.vm), /stays/);
  await Deno.remove(scene.shared.at(DATA));
  await scene.snapshots.tidy(scene.vm);
  assert.equal((await scene.files()).length, 2);
});

Deno.test("a detached disk whose merge has failed is not deleted with the VM", async () => {
  await using scene = await setUp();
  const { vms, vm, layers } = scene;
  const merge = layers.merge.bind(layers);
  layers.merge = () => Promise.reject(new VirtxError("storage", "the pool fails"));
  await scene.update(() => ({ disks: [] }), false);
  await assert.rejects(vms.delete(vm, { deletestorage: true }), /wait until its overlays are merged/);
  layers.merge = merge;
  await scene.snapshots.tidy(vm);
  await vms.delete(vm, { deletestorage: true });
  assert.deepEqual(await scene.files(), ["b.qcow2"]);
  await scene.io([DATA], "read -P 3 0 4k");
});

Deno.test("a disk that a revert has detached is not deleted with the VM", async () => {
  await using scene = await setUp();
  const { vms, vm } = scene;
  const newer = "/vms/ds/c.qcow2";
  await scene.update(({ disks }) => ({ disks: [...disks, diskAt(newer, { size: 1 })] }));
  await scene.take("b");
  await scene.write(4);
  await scene.revert("a", true);
  await assert.rejects(vms.delete(vm, { deletestorage: true }), /c.qcow2.*delete the snapshots first$/);
  await scene.snapshots.delete(vm, "b");
  await vms.delete(vm, { deletestorage: true });
  assert.deepEqual(await scene.files(), ["c.qcow2"]);
  await scene.io([newer], "read -P 4 0 4k");
});
