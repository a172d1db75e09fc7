// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { planInPlace } from "../../../../lib/features/backups/model/restore/in_place.ts";
import { planNewVm } from "../../../../lib/features/backups/model/restore/new_vm.ts";
import { buildDomainXml } from "../../../../lib/domain_xml/build.ts";
import { withVariablesFile } from "../../../../lib/domain_xml/copies/variables.ts";
import { Firmware } from "../../../../lib/model/enums.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { variablesPath } from "../../../../lib/model/paths.ts";
import { UNTIL_EMPTIED } from "../../../../lib/model/storage/trash.ts";
import { allDisks } from "../../../../lib/model/vm.ts";
import type { FaultHook } from "../../../../lib/std/fault.ts";
import { DeletedVms } from "../../../../lib/vm/changes/deleted_vms.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const BACKUP = { pool: "/vms", full: true, exclude: [], deadline: 1 };
const VARIABLES_HEAD = "_FVH".padStart(44).padEnd(64);
const [SYSTEM, DATA] = ["/vms/ds/win/disk0.raw", "/vms/ds/win/disk1.raw"];
const bytes = (text: string) => new TextEncoder().encode(text);
const all = (marker: string) => [`${marker} 0`, `${marker} 1`, marker, marker];

/** A VM with two disks, UEFI variables and a TPM, which all hold "saved", and a backup of that. */
async function windows(fault?: FaultHook) {
  await using held = new AsyncDisposableStack();
  const local = held.use(await TempDir.create());
  const options = { tpmRoot: local.path, fault };
  const host = held.use(await VmHost.start(fault, undefined, undefined, undefined, { storage: options }));
  const { vms, shared, storage, host: { hypervisor, monitor, inventory } } = host;
  Object.assign(storage.tpm, { host: monitor.uuid });
  storage.tpm.cipher = {
    encrypt: (vm, state) => Promise.resolve(bytes(JSON.stringify({ [vm]: state.toBase64() }))),
    decrypt(vm, stored) {
      const state = JSON.parse(new TextDecoder().decode(stored))[vm];
      return Promise.resolve(state && Uint8Array.fromBase64(state));
    },
  };
  const [osdisk, data] = [diskAt(SYSTEM, { size: 1 }), diskAt(DATA, { size: 1 })];
  const vmdef = { ...SMALL_VMDEF, name: "win", tpm: true, osdisk, disks: [data] };
  const uuid = await vms.create({ vmdef, host: "" });
  // The test driver has no firmware, so virtxd would give the VM no variables.
  const xml = buildDomainXml(uuid, { ...vmdef, firmware: Firmware.uefi }, monitor.context(Firmware.uefi));
  await hypervisor.define(withVariablesFile(xml, variablesPath(uuid)));
  await monitor.refresh(uuid);
  const tpmOf = (vm: string) => ({ vm, version: "2.0" } as const);
  const paths = async (vm = uuid) => allDisks((await vms.get(vm)).def).map(({ path }) => path);
  const write = async (marker: string) => {
    for (const [at, path] of (await paths()).entries()) {
      using file = await Deno.open(shared.at(path), { write: true });
      await file.write(bytes(`${marker} ${at}`.padEnd(32)));
    }
    await storage.variables.install(uuid, bytes(VARIABLES_HEAD + marker));
    await storage.tpm.install(tpmOf(uuid), bytes(marker), false);
    await vms.tpmMirror.look();
  };
  /** The markers of the disks, the variables and the TPM. */
  const read = async (vm = uuid) => {
    const { def } = await vms.get(vm);
    const disks = allDisks(def).map(({ path }) => Deno.readTextFileSync(shared.at(path)).slice(0, 32).trim());
    const [variables, tpm] = [await storage.variables.readOwn(vm), await storage.tpm.read(tpmOf(vm))];
    const text = (content?: Uint8Array) => content && new TextDecoder().decode(content);
    return [...disks, text(variables)?.slice(VARIABLES_HEAD.length), text(tpm)];
  };
  const trashOf = (service = vms, trash = storage.trash) =>
    new DeletedVms({
      hostUuid: monitor.uuid,
      trash,
      ...service.forTrash,
      inventory,
      registry: host.registry,
      secrets: host.trashSecrets,
      log: silentLogger,
    });
  await write("saved");
  const backup = await (await vms.backupService.backups()).take(uuid, BACKUP);
  const resources = held.move();
  return {
    ...host,
    uuid,
    local,
    backup,
    paths,
    write,
    read,
    trashOf,
    trash: trashOf(),
    remove: async (how = {}) => (await vms.delete(uuid, { deletestorage: true, ...how })).trash?.id ?? "",
    async recreate() {
      const vmdef = JSON.parse(
        JSON.stringify(planNewVm({ backup, backups: [] }).vmdef).replaceAll(".qcow2", ".raw"),
      );
      await vms.create({ vmdef, host: "", uuid }, uuid);
    },
    async restoreInPlace(exclude: readonly string[] = []) {
      const { vmdef } = planInPlace((await vms.get(uuid)).def, { backup, backups: [] }, { exclude });
      return (await vms.update(uuid, { vmdef, deletestorage: true })).trash?.id ?? "";
    },
    /** Copies of state outside the trash, and TPM state that this host has kept beside the VM's. */
    strays: () => [
      ...[...Deno.readDirSync(shared.at("/vms/ds/nvram"))].filter(({ name }) => name.split(".").length > 2),
      ...[...Deno.readDirSync(local.at(uuid))].filter(({ name }) => name !== "tpm2"),
    ],
    /** Turns an entry into one of version 0.3.0. */
    async dropCopies(id: string) {
      const directory = shared.at(`/vms/ds/.virtxd/trash/${id}`);
      const info = JSON.parse(await Deno.readTextFile(`${directory}/info.json`));
      await Deno.remove(`${directory}/${info.files.pop().n}`);
      await Deno.writeTextFile(`${directory}/info.json`, JSON.stringify(info));
    },
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  };
}

Deno.test("a change of firmware that fails half-way keeps the variables, and so does the trash", async () => {
  let failing = "";
  await using win = await windows((point) =>
    failing && point.endsWith(failing)
      ? Promise.reject(new VirtxError("storage", "injected"))
      : Promise.resolve()
  );
  const vmdef = { ...(await win.vms.get(win.uuid)).def, firmware: Firmware.bios, secure_boot: false };
  const change = () => win.vms.update(win.uuid, { vmdef, deletestorage: false, dropsecureboot: true });
  for (failing of ["replaced", "defined"]) {
    await assert.rejects(change, /injected/);
    assert.deepEqual(await win.read(), all("saved"));
    assert.equal((await win.vms.get(win.uuid)).def.firmware, Firmware.uefi);
  }
  failing = "";
  const { trash } = await change();
  assert.deepEqual(await win.read(), ["saved 0", "saved 1", undefined, "saved"]);
  await win.trash.undo(trash?.id ?? "", {});
  assert.deepEqual(await win.read(), all("saved"));
  assert.equal((await win.vms.get(win.uuid)).def.firmware, Firmware.uefi);
});

Deno.test("each generation of a VM has its own state in the trash", async (t) => {
  await using win = await windows();
  const { trash, uuid, shared, storage } = win;
  const tpm = { vm: uuid, version: "2.0" } as const;

  await t.step("a permanent deletion of a later one harms nothing", async () => {
    await win.write("first");
    const first = await win.remove();
    const [entry] = await trash.list();
    assert.deepEqual([entry?.kind, entry?.state, entry?.files.length], ["vm", ["variables", "tpm"], 3]);
    const copy = shared.at(`/vms/ds/.virtxd/trash/${first}/3`);
    assert.deepEqual(Object.keys(JSON.parse(await Deno.readTextFile(copy))), [uuid], "encrypted");
    assert.equal((await Deno.stat(copy)).mode, 0o100600);
    await win.recreate();
    assert.deepEqual(await win.read(), all("saved"));
    await assert.rejects(trash.restore(first), /exists; move it away first, or .* --name NAME/);
    await win.remove({ now: true });
    assert.deepEqual((await trash.restore(first)).warnings, []);
    assert.deepEqual([await win.read(), await trash.list(), win.strays()], [all("first"), [], []]);
  });

  await t.step("either of two comes back, also where only the trash has its state", async () => {
    const first = await win.remove();
    await win.recreate();
    await win.write("second");
    const second = await win.remove();
    await Deno.remove(win.local.at(uuid), { recursive: true });
    await trash.restore(first);
    assert.deepEqual(await win.read(), all("first"));
    const third = await win.remove();
    await trash.restore(second);
    assert.deepEqual(await win.read(), all("second"));
    await trash.empty(third, {});
  });

  await t.step("an entry of 0.3.0 gets its copy before a later generation takes its place", async () => {
    const old = await win.remove();
    await win.dropCopies(old);
    await win.recreate();
    await win.remove({ now: true });
    assert.deepEqual((await trash.restore(old)).warnings, []);
    assert.deepEqual(await win.read(), all("second"));
  });

  await t.step("a deletion that keeps the disks keeps their state, until it is emptied", async () => {
    await win.remove({ deletestorage: false });
    await Deno.rename(shared.at("/vms/ds/win"), shared.at("/vms/ds/kept"));
    await win.recreate();
    const [left] = await trash.list();
    assert.deepEqual([left?.kind, left?.until, left?.files], ["leftover", UNTIL_EMPTIED, []]);
    const { entry } = await trash.undo(left?.id ?? "");
    assert.deepEqual(await win.read(), ["saved 0", "saved 1", "second", "second"]);
    await trash.empty(entry, {});
  });

  await t.step("the state of a removed TPM stays with its VM", async () => {
    const setTpm = async (tpm: boolean) =>
      await win.vms.update(uuid, { vmdef: { ...(await win.vms.get(uuid)).def, tpm }, deletestorage: false });
    await setTpm(false);
    const id = await win.remove();
    await win.recreate();
    await win.remove({ now: true });
    await trash.restore(id);
    await setTpm(true);
    assert.deepEqual(await storage.tpm.read(tpm), bytes("second"));
  });

  await t.step("an undelete without the state says so", async () => {
    const id = await win.remove();
    await win.dropCopies(id);
    await storage.tpm.retire(tpm, "now");
    assert.match((await trash.restore(id)).warnings.join(), /does not have its TPM state.*recovery key/);
  });

  await t.step("variables that were on the host come back on the shared storage", async () => {
    const { hypervisor, monitor } = win.host;
    const [xml, local] = [await hypervisor.definition(uuid), "/var/lib/libvirt/qemu/nvram/win_VARS.fd"];
    await hypervisor.define(withVariablesFile(xml, local), xml);
    await monitor.refresh(uuid);
    await storage.variables.removeCopy(uuid);
    const { read } = storage.variables;
    storage.variables.read = (path) => Promise.resolve(bytes(VARIABLES_HEAD + path));
    const id = await win.remove();
    storage.variables.read = read;
    assert.deepEqual((await trash.restore(id)).warnings, []);
    assert.equal((await win.read())[2], local);
    assert.ok((await hypervisor.definition(uuid)).includes(variablesPath(uuid)));
  });

  await t.step("nothing outlasts its entry", async () => {
    await win.write("last");
    await win.remove();
    await trash.emptyAll();
    assert.equal(await storage.tpm.read(tpm), undefined);
    assert.deepEqual([...Deno.readDirSync(shared.at("/vms/ds/nvram"))], []);
  });
});

Deno.test("a deleted VM comes back under another name beside its successor", async () => {
  await using win = await windows();
  const { trash, uuid, vms } = win;
  await win.write("first");
  const id = await win.remove();
  await win.recreate();
  await win.write("second");
  for (const name of ["win", "../up", ""]) {
    await assert.rejects(trash.restore(id, { name }), VirtxError);
  }
  await trash.checkRestore(id, { name: "old" });
  const { vm, files, warnings } = await trash.restore(id, { name: "old" });
  assert.deepEqual([files, warnings], [["/vms/ds/old/disk0.raw", "/vms/ds/old/disk1.raw"], []]);
  assert.deepEqual([await win.read(vm), await win.read(uuid)], [all("first"), all("second")]);
  const [old, successor] = [(await vms.get(vm)).def, (await vms.get(uuid)).def];
  assert.equal(old.name, "old");
  assert.ok(old.nets.every(({ mac }, at) => mac !== successor.nets[at]?.mac));
  assert.deepEqual([await trash.list(), win.strays()], [[], []]);
});

Deno.test("files that an earlier VM of the new name has left are no obstacle", async () => {
  await using win = await windows();
  await win.write("first");
  const id = await win.remove();
  const left = win.shared.at("/vms/ds/old/disk1.raw");
  Deno.mkdirSync(win.shared.at("/vms/ds/old"));
  Deno.writeTextFileSync(left, "another's");
  const { vm, files } = await win.trash.restore(id, { name: "old" });
  assert.deepEqual(files.slice(0, 2), [0, 1].map((n) => `/vms/ds/old-${id.slice(0, 8)}/disk${n}.raw`));
  assert.deepEqual([await win.read(vm), Deno.readTextFileSync(left)], [all("first"), "another's"]);
});

Deno.test("a restore in place is undone as a whole", async (t) => {
  await using win = await windows();
  const { trash, uuid, vms } = win;
  await win.write("later");
  const ids = async () => allDisks((await vms.get(uuid)).def).map(({ id }) => id);
  const before = await ids();

  await t.step("and so is the undo", async () => {
    const id = await win.restoreInPlace();
    const restored = await win.paths();
    const disks = [SYSTEM, DATA].map((earlier, at) => ({ id: before[at], present: restored[at], earlier }));
    const plan = { vm: uuid, disks, state: ["variables", "tpm"], entry: "", warnings: [] };
    assert.deepEqual(await trash.undo(id, { isDryRun: true }), plan);
    assert.deepEqual([await win.read(), win.strays()], [all("saved"), []]);
    const { entry } = await trash.undo(id);
    assert.deepEqual([await win.read(), await win.paths()], [all("later"), [SYSTEM, DATA]]);
    assert.deepEqual((await trash.list()).map(({ id, kind }) => [id, kind]), [[entry, "undo"]]);
    const again = await trash.undo(entry);
    assert.deepEqual(await win.read(), all("saved"));
    await trash.empty((await trash.undo(again.entry)).entry, {});
    assert.deepEqual([await win.read(), await ids(), win.strays()], [all("later"), before, []]);
  });

  await t.step("after a second restore, and with a new file at an old path", async () => {
    const first = await win.restoreInPlace();
    await win.restoreInPlace();
    await Deno.writeTextFile(win.shared.at(SYSTEM), "another's");
    await trash.undo(first);
    assert.deepEqual(await win.read(), all("later"));
    assert.equal(await Deno.readTextFile(win.shared.at(SYSTEM)), "another's");
    await trash.emptyAll();
  });

  await t.step("with a disk that was removed since", async () => {
    const id = await win.restoreInPlace();
    await vms.update(uuid, { vmdef: { ...(await vms.get(uuid)).def, disks: [] }, deletestorage: true });
    const { entry } = await trash.undo(id);
    assert.deepEqual([await win.read(), await ids()], [all("later"), before]);
    const redone = await trash.undo(entry);
    assert.deepEqual(await win.read(), ["saved 0", "saved", "saved"]);
    await trash.undo(redone.entry);
    await trash.emptyAll();
  });

  await t.step("a restore of one disk leaves the state alone, and so does its undo", async () => {
    const id = await win.restoreInPlace([SYSTEM]);
    assert.deepEqual(await win.read(), ["later 0", "saved 1", "later", "later"]);
    assert.deepEqual((await trash.undo(id)).state, []);
    assert.deepEqual(await win.read(), all("later"));
    await trash.emptyAll();
  });

  await t.step("but not while the VM runs; the files alone come back, and their state is kept", async () => {
    const earlier = await win.paths();
    const id = await win.restoreInPlace();
    await vms.boot(uuid, { cloud_init: [] });
    await assert.rejects(trash.undo(id), { kind: "conflict" });
    const { files, warnings } = await trash.restore(id);
    assert.deepEqual([files, await win.read()], [earlier, all("saved")]);
    assert.match(warnings.join(), /may need their own UEFI variables or TPM state, which stay in the trash/);
    assert.deepEqual([(await trash.list()).map(({ kind }) => kind), win.strays()], [["leftover"], []]);
  });
});

const CHANGE_POINTS = ["update.prepared", "update.replaced", "update.defined", "update.committed"];
const POINTS = {
  restore: [...CHANGE_POINTS, "trash.recorded"],
  undo: ["trash.linked", ...CHANGE_POINTS, "trash.moved", "update.released", "trash.emptied"],
};

Deno.test("a restore or an undo that is cut off leaves one whole state, and the other in the trash", async (t) => {
  let halt: { point: string; reached: () => void } | undefined;
  const hook: FaultHook = (point) => {
    if (point !== halt?.point) return;
    halt.reached();
    halt = undefined;
    return new Promise(() => {});
  };
  await using win = await windows(hook);
  // Each interrupted service hangs for ever, as if its process had been killed.
  const restart = async () => {
    const vms = win.startVms();
    await vms.recover();
    const trash = win.trashOf(vms, win.shared.storage({ fault: hook }).trash);
    await trash.settle();
    return { vms, trash };
  };
  let { vms, trash } = await restart();
  const restore = async () => {
    const { vmdef } = planInPlace((await vms.get(win.uuid)).def, { backup: win.backup, backups: [] });
    return (await vms.update(win.uuid, { vmdef, deletestorage: true })).trash?.id ?? "";
  };
  for (const [what, points] of Object.entries(POINTS)) {
    for (const point of points) {
      await t.step(`${what}: ${point}`, async () => {
        await win.write("later");
        const id = what === "undo" ? await restore() : "";
        await new Promise<void>((reached, reject) => {
          halt = { point, reached };
          (what === "undo" ? trash.undo(id) : restore()).then(() => reject(new Error("not reached")), reject);
        });
        ({ vms, trash } = await restart());
        const [marker] = (await win.read()).slice(-1);
        assert.deepEqual(await win.read(), all(marker ?? ""));
        const entries = await trash.list();
        if (what === "restore" && marker === "later") return assert.deepEqual(entries, []);
        assert.equal(entries.length, 1);
        await trash.undo(entries[0]?.id ?? "");
        assert.deepEqual(await win.read(), all(marker === "later" ? "saved" : "later"));
        assert.deepEqual(win.strays().filter(({ name }) => name.endsWith(".fd")), []);
        await trash.emptyAll();
      });
    }
  }
});
