// SPDX-License-Identifier: GPL-2.0-or-later
/** `vm update` with a file, by the real client against the real daemon on libvirt's test driver. */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { stringify as toToml } from "smol-toml";
import { stringify as toYaml } from "yaml";
import { VmdefSchema } from "../../../../lib/api/schema/vms.ts";
import { readDefinition } from "../../../../lib/cli/definition/read.ts";
import { runClient } from "../../../../lib/cli/main.ts";
import { allDisks, type Vmdef } from "../../../../lib/model/vm.ts";
import { DaemonProcess, daemonStorage } from "../../../support/daemon_process.ts";
import { anyDefinitionFile } from "../../../support/definition_file_arbitrary.ts";
import { CLI_FEATURES } from "../../../../lib/features/cli.ts";

/** Runs the client in this process, which is much faster than starting it hundreds of times. */
async function client(args: readonly string[]): Promise<{ code: number; text: string }> {
  let text = "";
  using restore = new DisposableStack();
  for (const stream of [Deno.stdout, Deno.stderr]) {
    const { writeSync, isTerminal } = stream;
    restore.defer(() => void Object.assign(stream, { writeSync, isTerminal }));
    stream.isTerminal = () => false;
    stream.writeSync = (bytes) => (text += new TextDecoder().decode(bytes), bytes.length);
  }
  const code = await runClient({
    args,
    program: "virtx",
    version: "0",
    features: CLI_FEATURES,
    secureCluster: () => assert.fail(),
  });
  return { code, text };
}

/** The fields of a zod schema: `disks.size`. */
function schemaFields(schema: unknown, at = ""): readonly string[] {
  const { shape, innerType, element, in: input } = Object(schema).def;
  const inner = innerType ?? element ?? input;
  if (inner) return schemaFields(inner, at);
  return shape ? Object.keys(shape).flatMap((key) => schemaFields(shape[key], `${at}.${key}`)) : [at];
}

/** The same for the fields that have a value in a definition. */
function setFields(value: unknown, at = ""): readonly string[] {
  if (Array.isArray(value)) return value.flatMap((item) => setFields(item, at));
  if (typeof value !== "object") return value === undefined || value === "" || value === 0 ? [] : [at];
  return Object.entries(value ?? {}).flatMap(([key, item]) => setFields(item, `${at}.${key}`));
}

Deno.test("vm update with a file", async (t) => {
  await using root = await daemonStorage();
  await using daemon = DaemonProcess.spawn(root);
  const server = await daemon.ready();
  const virtx = (line: string) => client([...line.split(" "), "--server", server]);
  const must = async (line: string) => {
    const { code, text } = await virtx(line);
    assert.equal(code, 0, `${line}: ${text}`);
    return text;
  };
  const write = (
    text: string,
    name = "vm.yaml",
  ) => (Deno.writeTextFileSync(root.at(name), text), root.at(name));
  const exported = async (vm: string) => JSON.parse(await must(`vm export ${vm} --format json`));
  const defOf = async (vm: string): Promise<Vmdef> => readDefinition(await exported(vm), vm);
  const disksOf = async (vm: string) =>
    allDisks(await defOf(vm)).map(({ path, size }) => `${path.replace(/.*\/|\..*/g, "")}=${size}`).join(" ");
  const covered = new Set<string>();
  const unchanged = async (line: string) =>
    assert.match(await must(`vm update ${line}`), /^(No|Nothing) changes\.$/m);
  const file = (name: string, sizes: readonly number[], more = "") =>
    write(`name: ${name}\nmemory: 64MiB\ndisks: [${sizes.map((size) => `size: ${size}MiB`)}]\n${more}`);
  for (const name of ["base.raw", "own.raw", "cd.iso"]) write("x".repeat(2 ** 20), `ds/${name}`);
  await must("image add base /vms/ds/base.raw");

  await t.step("the file that made a VM changes nothing, in any format", async () => {
    let count = 0;
    await fc.assert(
      fc.property(anyDefinitionFile, fc.boolean(), async (fileOf, isYaml) => {
        const name = `vm${count++}`, data = fileOf(name), def = readDefinition(data, name);
        for (const field of setFields(def)) covered.add(field);
        const files = [
          write(toYaml(data)),
          write(toToml(data), "vm.toml"),
          write(JSON.stringify(data), "vm.json"),
          write(JSON.stringify({ vmdef: def }), "api.json"),
        ];
        const uuid = (await must(`vm create -q --host ${Deno.hostname()} -f ${files[count % files.length]}`))
          .trim();
        for (const path of files) await unchanged(`${name} ${path}`);
        // Nor does the rest of the file change anything when one field does.
        const before = await defOf(name);
        await must(`vm update ${name} ${files[isYaml ? 0 : 3]} --description other`);
        assert.deepEqual(await defOf(name), { ...before, description: "other" });
        if (def.deletion_protection) await must(`vm update ${name} --deletion-protection no`);
        await must(`vm delete ${uuid} --storage --now --yes`);
      }),
      { seed: 30, numRuns: 20, endOnFailure: true },
    );
  });

  await t.step("nor after a disk move, a restore or a rename", async () => {
    const path = file("moved", [1, 1]);
    await must(`vm create ${path}`);
    const named = write(await must("vm export moved"), "named.yaml");
    await must("vm move-disk moved disk0.qcow2 /vms/ds/elsewhere/disk0.raw");
    await must("vm backup moved");
    await must("backup restore moved --yes");
    for (const one of [path, named]) await unchanged(`moved ${one}`);
    await must("vm update moved --name renamed");
    await unchanged(`renamed ${path} --name renamed`);
    await must(`vm move-disk renamed ${(await defOf("renamed")).osdisk.path} /vms/ds/root.qcow2`);
    // The disk never had this path, so an empty one must not take its place unasked.
    const other = write((await Deno.readTextFile(named)).replace("disk0.qcow2", "other.qcow2"), "other.yaml");
    assert.equal((await virtx(`vm update renamed ${other}`)).code, 64);
    await must(`vm update renamed ${named}`);
    assert.equal((await defOf("moved")).osdisk.path, "/vms/ds/root.qcow2");
    await must("vm update moved --name renamed");
    await unchanged(`renamed ${path} --name renamed`);
  });

  await t.step("a copy of a disk or of a backup is made once", async () => {
    await must(`vm create ${file("copied", [1])}`);
    await must("vm backup copied");
    const { uuid } = JSON.parse(await must("vm get copied -o json"));
    const [{ name }] = JSON.parse(await must("backup list copied -o json"));
    const disks = [
      { path: "/vms/ds/copy.qcow2", size: "1MiB", source: "/vms/ds/copied/disk0.qcow2" },
      { size: "1MiB", backup: `${uuid}/${name}/0` },
    ];
    const data = { name: "copied", memory: "64MiB", disks };
    await must(`vm update copied ${write(toYaml(data))}`);
    await unchanged(`copied ${write(toYaml(data))}`);
    for (const field of setFields(readDefinition(data, ""))) covered.add(field);
  });

  await t.step("nor with NICs on a managed network", async () => {
    await must("network create lan --subnet 198.51.100.0/24");
    for (const group of ["web", "ssh"]) await must(`firewall create ${group}`);
    const nets =
      "nets: [{managed: lan, ip: 198.51.100.9, extra_ips: [198.51.100.10], firewall: [web, ssh]}, " +
      "{managed: lan, firewall: []}]";
    await must(`vm create ${file("wired", [1], nets)} --host ${Deno.hostname()}`);
    await unchanged(`wired ${file("wired", [1], nets)}`);
    for (const field of setFields(await defOf("wired"))) if (field.startsWith(".nets")) covered.add(field);
    await must(`vm update wired ${file("wired", [1], nets.replace("web, ", ""))}`);
    assert.deepEqual((await defOf("wired")).nets.map(({ firewall }) => firewall), [["ssh"], undefined]);
  });

  await t.step("named devices keep their IDs wherever their VM goes", async () => {
    const text = (image: string) =>
      `name: kept\nmemory: 64MiB\nnets: [{name: lan, bridge: br0}]\n` +
      `disks: [{name: os, size: 1MiB, image: ${image}}, {name: data, size: 2MiB}]`;
    await must(`vm create ${write(text("base"))}`);
    const recorded = async (vm: string): Promise<Vmdef> => {
      const { uuid } = JSON.parse(await must(`vm get ${vm} -o json`));
      return (await (await fetch(`${server}/vms/${uuid}`)).json()).def;
    };
    const identities = async (vm: string) => {
      const def = await recorded(vm);
      return [...allDisks(def), ...def.nets].map(({ id, label }) => `${label} ${id}`);
    };
    const before = await identities("kept");
    const { osdisk, disks: [data] } = await recorded("kept");
    for (const field of setFields(await recorded("kept"))) covered.add(field);
    await unchanged(`kept ${write(JSON.stringify(await recorded("kept")), "api.json")}`);
    assert.match(await must(`vm update kept ${write(text("v2"))}`), /image v2 is ignored: .* made from base/);
    for (const line of ["vm get kept", "vm disks kept"]) {
      assert.match(await must(line), new RegExp(`disk1.qcow2 .* data +${data?.id}`));
    }
    const { devices } = JSON.parse(await must("vm get kept -o json"));
    assert.deepEqual(devices[1], { id: data?.id, name: "data", path: data?.path });
    await must("vm delete kept --storage --yes");
    await must("trash restore kept");
    assert.deepEqual(await identities("kept"), before);
    await must("vm backup kept");
    const [backup] = JSON.parse(await must("backup list kept -o json"));
    assert.deepEqual(backup.disks.map(({ id }: { id: string }) => id), [osdisk.id, data?.id]);
    for (
      const line of [
        "vm move-disk kept data /vms/ds/elsewhere/other.qcow2",
        "vm update kept --disk name=data,size=3MiB --net name=lan,link=down",
        "backup restore kept --disk os --yes",
        "vm delete kept --storage --now --yes",
        "backup restore kept",
      ]
    ) {
      await must(line);
      if (!line.startsWith("vm delete")) assert.deepEqual(await identities("kept"), before, line);
    }
    await must("vm update kept --remove-disk data --storage --yes");
    await must(`vm update kept ${write(text("base"))}`);
    const [now] = (await recorded("kept")).disks;
    assert.deepEqual([now?.path, now?.label, now?.id === data?.id], [data?.path, "data", false]);
  });

  await t.step("a file with user-data and a kept disk changes nothing the second time", async () => {
    const path = write(
      'name: seeded\nmemory: 64MiB\nuser_data: "#cloud-config\\n"\n' +
        "disks: [size: 1MiB, {name: data, size: 1MiB, keep: true}]",
    );
    await must(`vm create ${path}`);
    await unchanged(`seeded ${path}`);
    await unchanged(`seeded ${write(await must("vm export seeded"))}`);
    const { uuid } = JSON.parse(await must("vm get seeded -o json"));
    const { def } = await (await fetch(`${server}/vms/${uuid}`)).json();
    for (const field of setFields(def)) covered.add(field);
  });

  await t.step("a file that exceeds the limits for new VMs changes nothing the second time", async () => {
    const name = "a-name-that-is-longer-than-new-vms-may-have";
    const text = `name: ${name}\nmemory: 64MiB\nrelaxed_limits: true\n` +
      "disks: [size: 1MiB, {size: 1MiB, bus: virtio-blk, iothread: false, skip_backup: true}]";
    const path = write(text);
    await must(`vm create ${path}`);
    await unchanged(`${name} ${path}`);
    await unchanged(`${name} ${write(await must(`vm export ${name}`))}`);
    for (const field of setFields(await defOf(name))) covered.add(field);
  });

  await t.step("those files had every field of the API's definition", () => {
    const merged = (fields: Iterable<string>) =>
      new Set([...fields].map((one) => one.replace("osdisk", "disks")));
    assert.deepEqual(merged(covered), merged(schemaFields(VmdefSchema)), "extend anyDefinitionFile");
  });

  await t.step("a VM from a preset, an image or another VM's file stays as it is", async () => {
    await must("preset set small --memory 64MiB --image base --net bridge=br0");
    await must("vm create --name first --preset small");
    await unchanged(`first ${write("memory: 64MiB\ndisks: [size: 1MiB]\nnets: [bridge: br0]")}`);
    await must("vm update first --address 192.0.2.5/24 --genid auto --disk /vms/ds/data.raw,size=2MiB");
    const path = write(await must("vm export first"));
    await must(`vm create ${path} --name second`);
    await unchanged(`second ${path} --name second`);
  });

  await t.step("an edited file changes the devices that it means, and removals need a flag", async () => {
    const nets = (...vlans: number[]) => `nets: [${vlans.map((vlan) => `{bridge: br0, vlan: ${vlan}}`)}]`;
    await must(`vm create ${file("app", [1, 2, 3], nets(10, 20))} --custom tier=app`);
    const before = await defOf("app");
    const refused = await virtx(`vm update app ${file("app", [1, 3], nets(20))} --storage`);
    assert.equal(refused.code, 64);
    assert.match(refused.text, /leaves out disk \S+disk1.qcow2, NIC \S+ on br0, custom field tier\. .*--yes/);
    assert.deepEqual(await defOf("app"), before);
    await must(
      `vm update app ${file("app", [1, 3], nets(20))} --remove-disk /vms/ds/app/disk1.qcow2 ` +
        `--remove-net ${before.nets[0]?.mac} --remove-custom tier`,
    );
    assert.deepEqual((await defOf("app")).nets, before.nets.slice(1));
    const unclear = await virtx(`vm update app ${file("app", [3, 4, 5])} --yes`);
    assert.equal(unclear.code, 64);
    assert.match(unclear.text, /disks\[1\] is ambiguous: add "path: \S+disk2.qcow2" \(3 MiB\)/);
    assert.equal(await disksOf("app"), "disk0=1 disk2=3");
    // disk1.qcow2 is still on the storage, so new disks skip that name.
    const disks = "disks: [size: 3MiB, {size: 4MiB, path: /vms/ds/app/disk2.qcow2}, size: 5MiB]";
    await must(`vm update app ${write(`memory: 64MiB\n${disks}`)} --yes`);
    await must("vm update app --disk size=6MiB");
    assert.equal(await disksOf("app"), "disk0=3 disk2=4 disk3=5 disk4=6");
  });

  await t.step("an export only removes what it lacks after a confirmation, also in a script", async () => {
    await must(`vm create ${file("script", [1, 2])} --tpm`);
    const data = await exported("script");
    const update = (change: object) => virtx(`vm update script ${write(toYaml({ ...data, ...change }))}`);
    assert.equal(
      (await update({ disks: [{ path: "/vms/ds/new.raw", size: "1MiB", image: "base" }] })).code,
      64,
    );
    assert.equal((await update({ tpm: false })).code, 64);
    assert.equal((await update({ disks: [{ path: "/vms/ds/empty.raw", size: "1MiB" }] })).code, 64);
    await must("vm update script --disk size=3MiB --tag team=red --deletion-protection yes");
    assert.match(
      (await update({})).text,
      /leaves out disk \S+disk2.qcow2, custom field team, the deletion protection\. .*--yes/,
    );
    await must("vm update script --deletion-protection no");
    await must(`vm update script ${write(toYaml(data))} --yes`);
    assert.equal(await disksOf("script"), "disk0=1 disk1=2");
  });
});
