// SPDX-License-Identifier: GPL-2.0-or-later
/** A disk keeps its ID, owner, management and `keep`, whatever happens to its file. */
import assert from "node:assert/strict";
import { ApiClient } from "../../../../lib/http/client.ts";
import { DiskManagement, DiskProvisioning } from "../../../../lib/model/enums.ts";
import { allDisks, type Disk, type Vmdef } from "../../../../lib/model/vm.ts";
import { run } from "../../../../scripts/command.ts";
import { SecuredDaemon } from "../../../support/secured_daemon.ts";
import { applying } from "../../cli/apply/support/applying.ts";

const SMALL = "--memory 64MiB --disk 1MiB";
const DATA = "--disk name=data,size=2MiB,keep=yes";

Deno.test("the identity of a disk", async (t) => {
  await using daemon = await SecuredDaemon.start();
  using api = new ApiClient({ address: `unix:${daemon.socket}` });
  const { virtx, apply, signIn } = applying(daemon);
  const said = async (line: string, code = 0) => Object.values(await virtx(line, code)).join("");
  const json = async (line: string) => JSON.parse((await virtx(`${line} -o json`)).stdout);
  const routeOf = async (name: string) => `/vms/${(await json(`vm get ${name}`)).uuid}`;
  const defOf = async (name: string): Promise<Vmdef> =>
    Object((await api.request("GET", await routeOf(name))).body).def;
  const disksOf = async (name: string) => allDisks(await defOf(name));
  const lastDisk = async (name: string): Promise<Disk> => (await disksOf(name)).at(-1) ?? assert.fail();
  const exported = async (name: string) => (await virtx(`vm export ${name}`)).stdout;
  const fileOf = (path: string) => daemon.root.at(path.replace("/vms/", ""));
  const exists = (path: string) => Deno.stat(fileOf(path)).then(() => true, () => false);
  const newFile = (path: string) => run(["qemu-img", "create", "-f", "qcow2", fileOf(path), "1M"]);
  const kept = async (name: string): Promise<string[]> =>
    (await json("storage kept")).filter((disk: { name: string }) => disk.name === name)
      .map(({ path }: Disk) => path);
  const entryOf = async (name: string): Promise<string> =>
    Object((await api.request("GET", "/trash")).body).items.find((entry: { name: string }) =>
      entry.name === name
    ).id;

  const ERP = "/vms/ds/erp.qcow2";
  await newFile(ERP);
  await virtx(`vm create erp --memory 64MiB --disk ${ERP}`);
  const erpFile = await exported("erp");
  const erpDef = await defOf("erp");
  await virtx("vm backup erp");

  await t.step("a restored unmanaged disk stays unmanaged, and the former file is named", async () => {
    for (const flag of ["--dry-run", "--yes"]) {
      assert.match(await said(`backup restore erp ${flag}`), /"\/vms\/ds\/erp.qcow2" stays in place/);
    }
    const { id, man, path } = await lastDisk("erp");
    assert.deepEqual([id, man], [erpDef.osdisk.id, DiskManagement.unmanaged]);
    assert.match(path, /restored/);
  });

  await t.step("an older file or request still means the restored disk", async () => {
    const restored = await lastDisk("erp");
    const { done, stderr } = await apply([erpFile], "--yes");
    assert.equal(done, "");
    assert.match(stderr, /former file \/vms\/ds\/erp.qcow2 has older data/);
    assert.equal((await apply([`name: erp\nmemory: 64MiB\ndisks: [${ERP}]\n`], "--yes")).done, "");
    // Clients of 0.5.0 send no IDs.
    for (const osdisk of [erpDef.osdisk, { ...erpDef.osdisk, id: undefined }]) {
      const request = { vmdef: { ...erpDef, osdisk }, deletestorage: false };
      const { body } = await api.request("PUT", `${await routeOf("erp")}?dry_run=true`, request);
      assert.match(JSON.stringify(body), /erp.qcow2\\" is at .*restored/);
      await api.request("PUT", await routeOf("erp"), request);
      assert.deepEqual(await disksOf("erp"), [restored]);
    }
  });

  await t.step("the restore of an unmanaged disk can be undone, and so can the undo", async () => {
    const restored = await lastDisk("erp");
    await virtx("trash restore erp --yes");
    assert.deepEqual(await lastDisk("erp"), erpDef.osdisk);
    await virtx("trash restore erp --yes");
    assert.deepEqual(await lastDisk("erp"), restored);
  });

  await t.step("an undo refuses another VM's file at the former path", async () => {
    await Deno.remove(fileOf(ERP));
    await virtx(`vm create other ${SMALL} --disk path=${ERP},size=1MiB`);
    await virtx(`vm update other --remove-disk ${ERP}`);
    assert.match(await said("trash restore erp --yes", 5), /is now a disk of VM "other"/);
  });

  await t.step("a moved disk stays unmanaged, and outlives its VM", async () => {
    assert.match(await said("vm move-disk erp " + erpDef.osdisk.id + " /vms/ds/moved.qcow2"), /unmanaged/);
    assert.equal((await apply([erpFile], "--yes")).done, "");
    await virtx("vm delete erp --storage --now --yes");
    assert.ok(await exists("/vms/ds/moved.qcow2"));
  });

  await t.step("a deleted VM's disk returns unmanaged, and a copy's is managed", async () => {
    await virtx("backup restore erp");
    assert.equal((await lastDisk("erp")).man, DiskManagement.unmanaged);
    assert.equal((await apply([erpFile], "--yes")).done, "");
    await virtx("backup restore erp --name erp-copy");
    await virtx("vm clone erp erp-clone");
    for (const name of ["erp-copy", "erp-clone"]) {
      assert.equal((await lastDisk(name)).man, DiskManagement.managed);
      assert.equal(Object((await api.request("GET", await routeOf(name))).body).former_paths, undefined);
    }
  });

  await t.step("a former file can still be attached on purpose", async () => {
    await virtx(`vm create swap ${SMALL}`);
    const { path } = await lastDisk("swap");
    await virtx(`vm move-disk swap ${path} /vms/ds/swapped.qcow2 --keep`);
    const swap = `vm update swap --remove-disk /vms/ds/swapped.qcow2 --disk ${path}`;
    assert.match(await said(swap), /is a former file of disk "\/vms\/ds\/swapped.qcow2"/);
    assert.equal((await lastDisk("swap")).path, path);
  });

  await t.step("a new disk avoids a former path, and a file must tell two disks there apart", async () => {
    await virtx(`vm create web ${SMALL}`);
    const [file, first] = [await exported("web"), await lastDisk("web")];
    await virtx(`vm move-disk web ${first.path} /vms/ds/elsewhere.qcow2`);
    await virtx("vm update web --disk 1MiB");
    assert.equal((await lastDisk("web")).path, "/vms/ds/web/disk1.qcow2");
    await virtx(`vm update web --disk path=${first.path},size=1MiB`);
    assert.match((await apply([file], "--yes", 64)).stderr, /several disks have had this path/);
    assert.equal((await apply([await exported("web")])).done, "");
  });

  await t.step("a restore names the kept disk, and a successor gets the one that was left last", async () => {
    await virtx(`vm create db ${SMALL} ${DATA} --disk 3MiB`);
    const [file, before] = [await exported("db"), await disksOf("db")];
    await virtx("vm backup db");
    await virtx("vm delete db --storage --now --yes");
    for (const flag of ["--dry-run", "--yes"]) {
      assert.match(await said(`backup restore db ${flag}`), /"\/vms\/ds\/db\/disk1.qcow2" still exists/);
    }
    // No disk has got the path of another one.
    const restored = await disksOf("db");
    assert.deepEqual(restored.map(({ path }) => path.at(-7)), ["0", "3", "2"]);
    assert.deepEqual(restored.map(({ id }) => id), before.map(({ id }) => id));
    assert.equal((await apply([file], "--yes")).done, "");
    await virtx("vm delete db --storage --now --yes");
    assert.match(await said(`vm create db ${SMALL} ${DATA}`), /disk1.qcow2 is also called "data"/);
    const { id, path } = await lastDisk("db");
    assert.deepEqual([id, path], [before[1]?.id, restored[1]?.path]);
  });

  await t.step(
    "a restore names a kept disk that is newer than the backup, and how to attach it",
    async () => {
      await virtx(`vm create late ${SMALL}`);
      await virtx("vm backup late");
      await virtx(`vm update late ${DATA}`);
      const data = await lastDisk("late");
      await virtx("vm delete late --storage --now --yes");
      const [, command = ""] =
        /is not attached; .* run virtx (.*keep=yes)/.exec(await said("backup restore late")) ?? [];
      await virtx(command);
      assert.deepEqual(await lastDisk("late"), data);
    },
  );

  await t.step("a team never gets another team's kept disk", async () => {
    await signIn("sales", "operator --tag dept=sales");
    for (const [owner, other] of [["team=blue", "team=red"], ["dept=sales", "dept=hr"]] as const) {
      const name = owner.replace("=", "-");
      await virtx(`vm create ${name} --tag ${owner} --tag version=1 ${SMALL} ${DATA}`);
      const def = await defOf(name);
      const { path } = await lastDisk(name);
      await virtx(`vm delete ${name} --storage --now --yes`);
      // This is what a client of 0.5.0 sends.
      const [tag, value] = other.split("=");
      const disks = [{ ...def.disks[0], size: 0, prov: DiskProvisioning.none }];
      const vmdef = { ...def, disks, custom: [{ name: tag, value }] };
      await assert.rejects(api.request("POST", "/vms", { vmdef, host: "" }), new RegExp(`data of ${owner}`));
      assert.match(
        await said(`vm create ${name} --tag ${other} ${SMALL} ${DATA}`),
        new RegExp(`to ${owner}`),
      );
      assert.notEqual((await lastDisk(name)).path, path);
      await virtx(`vm delete ${name} --storage --now --yes`);
      await virtx(`vm create ${name} --tag ${owner} --tag version=2 ${SMALL} ${DATA}`);
      assert.equal((await lastDisk(name)).path, path);
    }
  });

  await t.step("a detached disk is kept, and returns to its VM, also after a rename", async () => {
    await virtx(`vm create mail ${SMALL} ${DATA}`);
    const data = await lastDisk("mail");
    assert.match(await said("vm update mail --remove-disk data"), /is detached, and kept/);
    assert.deepEqual(await kept("mail"), [data.path]);
    await virtx("vm update mail --name post");
    await virtx(`vm create mail ${SMALL} ${DATA}`);
    assert.notEqual((await lastDisk("mail")).path, data.path);
    assert.match(await said(`vm update post ${DATA}`), /was kept when it left this VM/);
    assert.deepEqual(await lastDisk("post"), data);
    await virtx("vm move-disk post data /vms/ds/post.qcow2 --keep");
    await virtx("vm update post --remove-disk data --storage");
    assert.deepEqual(await kept("post"), []);
  });

  await t.step("a revert keeps the disk that it detaches, and apply brings it back", async () => {
    await virtx(`vm create logs ${SMALL}`);
    await virtx("snapshot create logs before");
    await virtx(`vm update logs ${DATA}`);
    const [file, data] = [await exported("logs"), await lastDisk("logs")];
    for (const flag of ["--dry-run", "--yes"]) {
      assert.match(await said(`snapshot revert logs before --definition ${flag}`), /is detached, and kept/);
    }
    assert.deepEqual(await kept("logs"), [data.path]);
    await apply([file], "--yes");
    assert.deepEqual(await lastDisk("logs"), data);
    assert.deepEqual(await kept("logs"), []);
  });

  await t.step("a deletion only takes the snapshots of a kept disk if it is permanent", async () => {
    for (const name of ["tidy", "final", "pruned"]) {
      await virtx(`vm create ${name} ${SMALL} ${DATA}`);
      await virtx(`snapshot create ${name} monday`);
    }
    const refusal = /cannot take the snapshots of its kept disks \(monday\).*snapshot list.*--now/;
    assert.match(await said("vm delete tidy --storage --yes", 5), refusal);
    assert.equal((await json("snapshot list tidy")).length, 1);
    await virtx("snapshot delete tidy monday --yes");
    await virtx("vm delete tidy --storage --yes");
    assert.match(await said("vm delete final --storage --now --yes"), /deleted permanently: monday/);
    await api.request("DELETE", await routeOf("pruned"), { deletestorage: true, pruned: true });
    for (const name of ["tidy", "final", "pruned"]) assert.equal((await kept(name)).length, 1, name);
  });

  await t.step("an undo keeps the disk that the restore has added", async () => {
    await virtx(`vm create shop ${SMALL} ${DATA}`);
    await virtx("vm backup shop");
    await virtx("vm update shop --remove-disk data --storage");
    await virtx(`trash empty ${await entryOf("shop")} --yes`);
    await virtx("backup restore shop --yes");
    const { path } = await lastDisk("shop");
    await virtx("trash restore shop --yes");
    assert.deepEqual(await kept("shop"), [path]);
  });

  await t.step("an undelete follows its kept disk, and never attaches another VM's file", async () => {
    for (const name of ["held", "left"]) {
      await virtx(`vm create ${name} ${SMALL} ${DATA}`);
      const data = await lastDisk(name);
      await virtx(`vm delete ${name} --storage --yes`);
      const entry = await entryOf(name);
      await virtx(`vm create ${name} ${SMALL} ${DATA}`);
      await virtx(`vm move-disk ${name} data /vms/ds/${name}.qcow2`);
      await virtx(`vm update other --disk path=${data.path},size=2MiB`);
      await virtx(`vm update other --remove-disk ${data.path}`);
      if (name === "left") await virtx("vm delete left --storage --now --yes");
      const warning = name === "left" ? /is now at "\/vms\/ds\/left.qcow2"/ : /left out: .* VM "other"/;
      for (const flag of ["--dry-run", "--yes"]) {
        assert.match(await said(`trash restore ${entry} --name old-${name} ${flag}`), warning);
      }
      const expected = name === "left" ? [{ ...data, path: "/vms/ds/left.qcow2" }] : [];
      assert.deepEqual((await defOf(`old-${name}`)).disks, expected);
    }
  });

  await t.step("an undelete does not take the disk that the VM had before its restore", async () => {
    await virtx(`vm create twice ${SMALL} ${DATA}`);
    await virtx("vm backup twice");
    const outdated = await lastDisk("twice");
    await virtx("vm delete twice --storage --now --yes");
    await virtx("backup restore twice");
    const current = await lastDisk("twice");
    await virtx("vm delete twice --storage --yes");
    await Deno.remove(fileOf(current.path));
    assert.match(await said("trash restore twice"), /is left out: it is no longer there/);
    assert.deepEqual((await defOf("twice")).disks, []);
    assert.deepEqual(await kept("twice"), [outdated.path]);
  });

  await t.step("an undelete takes back a file that another VM has only borrowed", async () => {
    await newFile("/vms/ds/lent.qcow2");
    await virtx(`vm create lender ${SMALL} --disk /vms/ds/lent.qcow2`);
    await virtx("vm delete lender --storage --yes");
    await virtx("vm update other --disk /vms/ds/lent.qcow2");
    await virtx("vm update other --remove-disk /vms/ds/lent.qcow2");
    assert.match(await said("trash restore lender"), /has been used by VM "other" since/);
    assert.equal((await lastDisk("lender")).path, "/vms/ds/lent.qcow2");
  });
});
