// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { readTree } from "../../../../lib/domain_xml/copies/snapshots.ts";
import { nextStep } from "../../../../lib/model/storage/snapshot_tree.ts";
import { runInProcess } from "../../../support/cli_in_process.ts";
import { DaemonProcess, daemonStorage } from "../../../support/daemon_process.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { run } from "../../../support/run.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

Deno.test("a clone of a snapshot has the VM of that time", async (t) => {
  const step = dependentSteps(t);
  await using root = await daemonStorage();
  await using daemon = DaemonProcess.spawn(root);
  const server = await daemon.ready();
  const virtx = (line: string) => runInProcess(`${line} --server ${server}`);
  const must = async (line: string) => {
    const { code, stdout, stderr } = await virtx(line);
    assert.equal(code, 0, `${line}: ${stderr}`);
    return stdout + stderr;
  };
  const vmOf = async (vm: string) => JSON.parse((await virtx(`vm get ${vm} -o json`)).stdout);
  const local = (path: string): string => path.replace("/vms", root.path);
  /** Writes to the top of a disk of web. Whole clusters need no backing file. */
  const write = async (disk: number, byte: number) => {
    const names = [...Deno.readDirSync(root.at("ds/web"))].map(({ name }) => root.at(`ds/web/${name}`))
      .filter((file) => file.includes(`/disk${disk}.`) && file.endsWith(".qcow2"));
    const top = names.sort((a, b) => Number(Deno.statSync(a).birthtime) - Number(Deno.statSync(b).birthtime))
      .at(-1);
    const node = { driver: "qcow2", backing: null, file: { driver: "file", filename: top } };
    await run("qemu-io", "-c", `write -P ${byte} 0 128k`, `json:${JSON.stringify(node)}`);
  };
  let clones = 0;
  /** Returns what the command has said, and the clone's memory and disk sizes. */
  const clone = async (snapshot: string, ...bytes: readonly number[]) => {
    const name = `clone${++clones}`;
    const said = await must(`vm clone web ${name} --snapshot ${snapshot}`);
    const { memory, disks } = (await vmOf(name)).def;
    assert.equal(disks.length, bytes.length);
    for (const [at, { path }] of disks.entries()) {
      await run("qemu-io", "-c", `read -P ${bytes[at]} 0 128k`, local(path));
    }
    return { said, shape: [memory, ...disks.map(({ size }: { size: string }) => size)] };
  };

  await must("vm create --name web --memory 64MiB --disk size=1MiB --disk size=1MiB,name=data");
  await Promise.all([write(0, 1), write(1, 2)]);
  await must("snapshot create web first");
  await must("vm update web --memory 96MiB --disk name=data,size=2MiB");
  await Promise.all([write(0, 3), write(1, 4)]);
  await must("snapshot create web second");
  await write(0, 5);
  await must("snapshot create web partial --exclude data");
  await write(0, 6);

  await step("with its data, its hardware and the sizes of its disks", async () => {
    assert.deepEqual((await clone("first", 1, 2)).shape, ["64MiB", "1MiB", "1MiB"]);
    assert.deepEqual((await clone("second", 3, 4)).shape, ["96MiB", "1MiB", "2MiB"]);
  });

  await step("without a disk that the snapshot has left out, which it names", async () => {
    assert.match((await clone("partial", 5)).said, /disk1.qcow2" is left out: it is not in the snapshot/);
  });

  await step("after a disk was deleted and another added", async () => {
    await must("vm update web --remove-disk data --storage --disk size=3MiB,name=later --yes");
    assert.deepEqual((await clone("second", 3, 4)).shape, ["96MiB", "1MiB", "2MiB"]);
  });

  await step("after a restore has replaced the disks, and a revert has left the branch", async () => {
    await must("vm backup web");
    await must("backup restore web --yes");
    await clone("second", 3, 4);
    await must("snapshot revert web first --yes");
    await clone("partial", 5);
  });

  await step("and nothing else can be named as a source", async () => {
    assert.match((await virtx("vm clone web other --snapshot none")).stderr, /has no snapshot "none"/);
    const { uuid } = await vmOf("web");
    const vmdef = await (await fetch(`${server}/vms/${uuid}/snapshots/definition?name=partial`)).json();
    const create = async (source: string, fields: object) => {
      const osdisk = { ...vmdef.osdisk, path: "/vms/ds/other.qcow2", source };
      const body = JSON.stringify({ vmdef: { ...vmdef, name: "other", osdisk }, host: "", ...fields });
      const headers = { "content-type": "application/json" };
      return await (await fetch(`${server}/vms`, { method: "POST", headers, body })).text();
    };
    const [later] = (await vmOf("web")).def.disks.slice(-1);
    for (const source of [later.path, "/vms/ds/clone1/disk0.qcow2"]) {
      assert.match(await create(source, { clone_of: uuid, snapshot: "partial" }), /is not a disk of the VM/);
    }
    assert.match(await create(vmdef.osdisk.path, { snapshot: "partial" }), /needs clone_of/);
  });
});

Deno.test("a snapshot that is being read only holds up its own deletion, and merges", async () => {
  await using host = await VmHost.start();
  const osdisk = diskAt("/vms/ds/web.qcow2", { size: 1 });
  const vm = await host.vms.create({ vmdef: { ...SMALL_VMDEF, name: "web", nets: [], osdisk }, host: "" });
  const snapshots = await host.vms.disks.snapshots();
  const take = (name: string) => snapshots.take(vm, { name, description: "", memory: false, exclude: [] });
  const pending = async () => nextStep(readTree(await host.host.hypervisor.definition(vm)))?.kind;
  await take("older");
  await take("read");
  const read = await snapshots.openMachine(vm, "read");
  {
    using _held = read;
    using _second = await snapshots.openDisks(vm, "", "read");
    await take("newer");
    await snapshots.update(vm, "read", { name: "renamed" });
    await assert.rejects(snapshots.check.delete(vm, "renamed"), { code: "vm_busy" });
    await assert.rejects(snapshots.delete(vm, "renamed"), { code: "vm_busy" });
    await snapshots.delete(vm, "older");
    await assert.rejects(snapshots.tidy(vm), { code: "vm_busy" });
    assert.equal(await pending(), "merge");
    await read.requireUnchanged();
  }
  // Another host would not know of the reader, which then has to notice the merge.
  await snapshots.tidy(vm);
  assert.equal(await pending(), undefined);
  await assert.rejects(read.requireUnchanged(), /has changed while it was read/);
});
