// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { planInPlace } from "../../../../../lib/features/backups/model/restore/in_place.ts";
import { planNewVm } from "../../../../../lib/features/backups/model/restore/new_vm.ts";
import { BackupExports } from "../../../../../lib/features/backups/server/vault/exports.ts";
import { TpmStates } from "../../../../../lib/storage/tpm_states.ts";
import { runInProcess } from "../../../../support/cli_in_process.ts";
import { DaemonProcess, daemonStorage } from "../../../../support/daemon_process.ts";
import { run } from "../../../../support/run.ts";
import { diskAt } from "../../../../support/shared_storage.ts";
import { TempDir } from "../../../../support/temp_dir.ts";
import { VmHost } from "../../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../../support/vmdef_examples.ts";
import { giveNewTpmKey } from "./tpm_key.ts";

const BACKUP = { pool: "/vms", full: false, exclude: [], deadline: 1 };
const FOREIGN = `<sound model='ich9'/><graphics type='vnc' passwd='hunter2'/>
  <filesystem type='mount'><source dir='/srv'/><target dir='srv'/></filesystem>`;

Deno.test("a backup brings back the whole machine", async (t) => {
  await using local = await TempDir.create();
  await using host = await VmHost.start(undefined, undefined, undefined, undefined, {
    storage: { tpmRoot: local.path },
  });
  const { vms, storage, shared, host: { hypervisor, monitor } } = host;
  const disks = [diskAt("/vms/ds/b.raw", { size: 1 })];
  const vmdef = {
    ...SMALL_VMDEF,
    name: "web",
    tpm: true,
    osdisk: diskAt("/vms/ds/a.raw", { size: 1 }),
    disks,
  };
  const uuid = await vms.create({ vmdef, host: "" }), tpm = { vm: uuid, version: "2.0" } as const;
  const plain = await hypervisor.definition(uuid);
  await hypervisor.define(
    plain.replace(/<graphics[^]*<\/graphics>/, "").replace("</devices>", `${FOREIGN}</devices>`),
    plain,
  );
  await monitor.refresh(uuid);
  const setTpm = (text: string) => storage.tpm.install(tpm, new TextEncoder().encode(text));
  const tpmOf = (vm: string) => Deno.readTextFile(storage.tpm.path({ ...tpm, vm }));
  await setTpm("key");
  const backups = await vms.backupService.backups(), backup = await backups.take(uuid, BACKUP);
  const file = (name: string) => shared.at(`/vms/ds/.virtxd/backups/${uuid}/${backup.name}/${name}`);
  const source = { backup, backups: [backup] };
  const again = { vmdef: planNewVm(source).vmdef, host: "", uuid };

  await t.step("without passwords", async () => {
    assert.deepEqual(backup.includes, ["domain.xml", "tpm2.permall"]);
    assert.doesNotMatch(await Deno.readTextFile(file("domain.xml")), /hunter2/);
    assert.equal((await Deno.stat(file("tpm2.permall"))).mode, 0o100600);
  });

  await t.step("in place, the TPM goes back only with all disks", async () => {
    await setTpm("later");
    for (const [exclude, state] of [[["/vms/ds/b.raw"], "later"], [[], "key"]] as const) {
      const { vmdef } = planInPlace((await vms.get(uuid)).def, source, { exclude });
      await vms.update(uuid, { vmdef, deletestorage: true });
      assert.equal(await tpmOf(uuid), state);
      await vms.tpmMirror.look();
      const other = new TpmStates(shared.tree, "other", local.at("other"));
      assert.equal(new TextDecoder().decode(await other.read(tpm)), state);
    }
  });

  await t.step("as a copy, but not twice as itself", async () => {
    await assert.rejects(vms.create(again, uuid), /has the UUID/);
    const copy = await vms.create({ vmdef: planNewVm(source, { name: "copy" }).vmdef, host: "" });
    assert.equal(await tpmOf(copy), "key");
    assert.match(await hypervisor.definition(copy), /<sound/);
  });

  await t.step("as itself, unless a file is damaged", async () => {
    await vms.delete(uuid, { deletestorage: true, now: true });
    assert.equal(await storage.tpm.read(tpm), undefined);
    for (const name of backup.includes ?? []) {
      const bytes = await Deno.readFile(file(name));
      await Deno.writeFile(file(name), bytes.with(1, 0));
      await assert.rejects(vms.create(again, uuid), new RegExp(`${name} of backup .* is damaged`));
      await Deno.writeFile(file(name), bytes);
      await backups.verify(uuid);
    }
    assert.match(JSON.stringify((await vms.checkCreate(again)).warnings), /not restored: <filesystem>.*VNC/);
    await vms.create(again, uuid);
    const xml = await hypervisor.definition(uuid);
    assert.match(xml, /<sound/);
    assert.doesNotMatch(xml, new RegExp(`<filesystem|${backup.name}`));
    assert.equal(await tpmOf(uuid), "key");
  });

  await t.step("in /vms, TPM state is encrypted once all hosts can read that", async () => {
    const store = await storage.backups();
    const take = async () => {
      const made = await backups.take(uuid, BACKUP);
      const stored = await store.find(uuid, made.name);
      return { made, stored, files: stored.files?.filter((name) => /^tpm2\.\w+$/.test(name)) };
    };
    const restore = (one: typeof backup, name: string) =>
      vms.create({ vmdef: planNewVm({ backup: one, backups: [one] }, { name }).vmdef, host: "" });
    giveNewTpmKey(storage.tpm);
    await setTpm("secret");
    const { made, stored, files } = await take();
    assert.deepEqual([files, made.includes], [["tpm2.sealed"], backup.includes]);
    assert.deepEqual([made.tpm_encrypted, backup.tpm_encrypted], [true, undefined]);
    assert.match(await Deno.readTextFile(store.file(stored, "tpm2.sealed")), /"ciphertext"/);
    assert.deepEqual((await backups.verify(uuid)).unrestorable, []);
    assert.equal(await tpmOf(await restore(made, "sealed")), "secret");
    assert.equal(await tpmOf(await restore(backup, "older")), "key");

    const forVault = new BackupExports({ store } as ConstructorParameters<typeof BackupExports>[0]);
    const key = { name: made.name, id: stored.manifest.id };
    assert.deepEqual((await forVault.describe(uuid, key)).state.map(({ file }) => file), made.includes);
    const sent = await forVault.state(uuid, { backup: key, file: "tpm2.permall" });
    assert.equal(new TextDecoder().decode(sent), "secret");

    storage.tpm.mayEncryptBackups = () => false;
    assert.deepEqual((await take()).files, ["tpm2.permall"]);

    giveNewTpmKey(storage.tpm);
    assert.deepEqual((await backups.verify(uuid)).unrestorable?.map(({ name }) => name), [made.name]);
    await assert.rejects(restore(made, "keyless"), /a key that this cluster lacks/);
    const salvaged = planNewVm({ backup: made, backups: [made] }, { name: "keyless", salvage: true }).vmdef;
    assert.equal(
      await storage.tpm.read({ ...tpm, vm: await vms.create({ vmdef: salvaged, host: "" }) }),
      undefined,
    );
  });
});

Deno.test("restores on bad days", async (t) => {
  await using root = await daemonStorage();
  await using daemon = DaemonProcess.spawn(root);
  const server = await daemon.ready(), at = (path = "") => path.replace("/vms", root.path);
  const virtx = (line: string) => runInProcess(`${line} --server ${server}`);
  const must = async (line: string) => {
    const { code, stdout, stderr } = await virtx(line);
    assert.equal(code, 0, `${line}: ${stderr}`);
    return stdout + stderr;
  };
  const get = async (vm = "web") => JSON.parse((await virtx(`vm get ${vm} -o json`)).stdout);
  const paths = async (vm?: string): Promise<string[]> =>
    (await get(vm)).def.disks.map(({ path = "" }) => path);
  for (const name of ["cd.iso", "shared.raw"]) {
    await Deno.writeFile(root.at(`ds/${name}`), new Uint8Array(1 << 20));
  }
  await must(
    "vm create --name first --memory 64MiB --firmware uefi --disk size=2MiB --disk size=2MiB --disk path=/vms/ds/cd.iso " +
      "--disk path=/vms/ds/shared.raw,readonly=true --net bridge=br0,model=e1000 --net bridge=br1",
  );
  // On the test driver, only a copy has its UEFI variables on shared storage.
  await must("vm clone first web");
  const before = await get(), [system, data] = await paths();
  const variables = root.at(`ds/nvram/${before.uuid}.fd`),
    entries = "_FVH boot entries".padStart(57).padEnd(64);
  await Deno.writeTextFile(variables, entries);
  await run("qemu-io", "-c", "write -P 7 0 1M", at(data));
  const hasData = (path?: string) => run("qemu-io", "-c", "read -P 7 0 1M", at(path));
  await must("vm backup web");

  await t.step("a removed disk comes back alone", async () => {
    await must(`vm update web --remove-disk ${data} --storage --yes`);
    await must("backup restore web --disk disk1.qcow2 --yes");
    assert.equal((await paths())[0], system);
    await hasData((await paths())[3]);
    assert.match((await virtx("backup restore web --disk cd.iso --yes")).stderr, /has no data of disk/);
  });

  await t.step("a lost overlay costs only the snapshots of its disk", async () => {
    await must("snapshot create web one");
    assert.match(await must("backup restore web --dry-run"), /stays for its snapshots \(one\)/);
    await must("snapshot create web two");
    const layers = () =>
      [...Deno.readDirSync(root.at("ds/web"))].filter(({ name }) => name.includes(".layer-"));
    await Deno.remove(root.at(`ds/web/${layers().find(({ name }) => /^disk0.*qcow2/.test(name))?.name}`));
    assert.match(await must("backup restore web --disk disk0.qcow2 --yes"), /snapshots of disk .* given up/);
    await must("snapshot revert web one --yes");
    for (const name of ["one", "two"]) await must(`snapshot delete web ${name} --yes`);
    assert.deepEqual(layers(), []);
  });

  await t.step("all files of the VM are lost", async () => {
    await must("snapshot create web three");
    for (const path of [root.at("ds/web"), variables, root.at("ds/cd.iso")]) {
      await Deno.remove(path, { recursive: true });
    }
    await must("backup restore web --yes");
    await hasData((await paths())[3]);
    assert.equal(await Deno.readTextFile(variables), entries);
  });

  await t.step("a deleted VM comes back without its media, on another network", async () => {
    await must("vm delete web --storage --yes");
    await Deno.remove(root.at("ds/shared.raw"));
    assert.match(
      (await virtx("backup restore web --net from=br7,bridge=x")).stderr,
      /one of \["br0","br1"\]/,
    );
    const said = await must("backup restore web --net from=br0,bridge=new --remove-net br1 --yes");
    assert.match(said, /cd.iso is left out[^]*shared.raw is left out/);
    assert.doesNotMatch(said, /not restored/);
    const { uuid, def } = await get();
    assert.deepEqual([uuid, def.nets], [before.uuid, [{ ...before.def.nets[0], bridge: "new" }]]);
    assert.deepEqual(await paths(), [system, data, ""]);
    assert.equal(await Deno.readTextFile(variables), entries);
    await must(`backup download web ${root.at("out")}`);
    assert.equal(await Deno.readTextFile(root.at("out/variables.fd")), entries);
  });

  await t.step("a backup pool that does not exist is pointed out", async () => {
    assert.match(
      await must("vm update first --backup-pool /vms/ds/nopool"),
      /no file pool at .vms.ds.nopool/,
    );
  });

  await t.step("one disk becomes a VM of its own", async () => {
    assert.doesNotMatch(
      await must("backup restore web --name one --disk disk1.qcow2 --net link=down"),
      /not restored/,
    );
    await hasData((await paths("one"))[0]);
    assert.equal((await get("one")).def.nets[0].link, "down");
  });
});
