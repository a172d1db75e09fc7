// SPDX-License-Identifier: GPL-2.0-or-later
/** Whatever virtxd runs and backs up comes back with its shape, through the client and the API. */
import assert from "node:assert/strict";
import { encodeManifest } from "../../../../../lib/storage/backups/backup_manifest.ts";
import { until } from "../../../../../scripts/lab/until.ts";
import { runInProcess } from "../../../../support/cli_in_process.ts";
import { DaemonProcess, daemonStorage } from "../../../../support/daemon_process.ts";
import {
  diskPathsOf,
  FOREIGN_DOMAINS,
  FOREIGN_MEDIA,
  foreignXml,
  machineLines,
} from "../../../../support/foreign_domains.ts";
import { run } from "../../../../support/run.ts";

/** These take every way back. To save time, the others are only restored. */
const THOROUGH = [
  "topology-only",
  "dashed",
  "pxe-on-macvtap",
  "router",
  "instance-00000001",
  "instance-00000008",
];

Deno.test("a VM of another tool", async (t) => {
  await using root = await daemonStorage();
  const real = (path: string) => path.replace("/vms", root.path);
  await Deno.mkdir(root.at("ds/old"));
  await run("qemu-img", "create", "-f", "qcow2", root.at("empty.qcow2"), "1M");
  await Deno.writeFile(root.at("empty.raw"), new Uint8Array(1 << 20));
  for (const path of [...FOREIGN_DOMAINS.flatMap(diskPathsOf), ...FOREIGN_MEDIA]) {
    await Deno.copyFile(root.at(path.endsWith(".qcow2") ? "empty.qcow2" : "empty.raw"), real(path));
  }
  const domains = FOREIGN_DOMAINS.map((domain) => foreignXml(domain, "test"));
  await Deno.writeTextFile(root.at("node.xml"), `<node>${domains.join("")}</node>`);
  await using daemon = DaemonProcess.spawn(root, ["--libvirt-uri", `test://${root.at("node.xml")}`]);
  const server = await daemon.ready();
  const virtx = (line: string) => runInProcess(`${line} --server ${server}`, { env: { HOME: root.path } });
  const must = async (line: string) => {
    const { code, stdout, stderr } = await virtx(line);
    assert.equal(code, 0, `${line}: ${stderr}${stdout}`);
    return { stdout, all: stderr + stdout };
  };
  const json = async (line: string) => JSON.parse((await must(`${line} -o json`)).stdout);
  const api = async (path: string, body?: unknown) => {
    const headers = { "content-type": "application/json" };
    const response = await fetch(
      server + path,
      body ? { method: "POST", headers, body: JSON.stringify(body) } : {},
    );
    return { status: response.status, body: await response.json() };
  };
  const listed: { uuid: string; name: string }[] = await json("vm list");
  const [{ uuid: host }] = await json("host list");
  const uuidOf = (name: string): string => listed.find((vm) => vm.name === name)?.uuid ?? assert.fail(name);
  const xmlOf = (uuid: string) => Deno.readTextFile(root.at(`xml/${host}/${uuid}.xml`));
  const defOf = async (uuid: string) => (await api(`/vms/${uuid}`)).body.def;
  /** What a definition without its XML can keep. */
  const shapeOf = async (uuid: string) => {
    const { cpudef, memory, osdisk, disks, cpu_features, serial_ports, smbios } = await defOf(uuid);
    const drives = [osdisk, ...disks].map(({ device, bus, serial, iops }) => [device, bus, serial, iops]);
    return { cpudef, memory, drives, cpu_features, serial_ports, smbios };
  };
  const created = async (line: string): Promise<string> => (await json(line))[0].uuid;

  assert.ok(FOREIGN_DOMAINS.length >= 30);
  for (const [index, domain] of FOREIGN_DOMAINS.entries()) {
    const { name, title = name, loses, usesHost } = domain;
    const isThorough = THOROUGH.includes(name);
    await t.step(
      `${name} is ${isThorough ? "cloned, re-imported, applied, undeleted and " : ""}restored`,
      async () => {
        const uuid = uuidOf(title);
        await must(`vm import ${uuid} --yes`);
        const original = await xmlOf(uuid);
        const machine = machineLines(loses ? original.replace(loses.xml, "") : original);
        const shape = await shapeOf(uuid);
        const nics = (await defOf(uuid)).nets;
        const [{ backup }] = await json(`vm backup ${uuid}`);
        const [{ verified, unrestorable }] = await json(`backup verify ${uuid}`);
        assert.deepEqual([verified, unrestorable], [[backup], []]);

        const restore = async () => {
          const { all: notes } = await must(`backup restore ${uuid}`);
          assert.doesNotMatch(notes, /settings made with virsh are not restored/);
          if (loses) assert.match(notes, loses.message);
          assert.deepEqual(machineLines(await xmlOf(uuid)), machine, "the restored VM");
          assert.equal((await defOf(uuid)).name, title);
        };
        if (!isThorough) {
          await must(`vm delete ${uuid} --yes`);
          return await restore();
        }

        if (usesHost) {
          assert.match((await virtx(`vm clone ${uuid} clone${index}`)).stderr, /host resources/);
        } else {
          const clone = await created(`vm clone ${uuid} clone${index}`);
          assert.deepEqual(machineLines(await xmlOf(clone)), machine, "the clone");
        }

        const ova = `/vms/ds/${index}.ova`;
        await must(`vm export-ova ${uuid} ${ova}`);
        const connections = nics.map(() => " --net network=default").join("");
        const plain = await created(`vm import-ova ${ova} --name plain${index}${connections}`);
        assert.deepEqual(await shapeOf(plain), shape, "the import");
        assert.equal((await defOf(plain)).nets.length, nics.length);
        const trusted = await created(`vm import-ova ${ova} --name trusted${index} --trust`);
        assert.deepEqual(await shapeOf(trusted), shape, "the trusted import");

        const file = root.at(`${index}.yaml`);
        await Deno.writeTextFile(file, (await must(`vm export ${uuid}`)).stdout);
        await must(`vm update ${uuid} --file ${file} --yes`);
        assert.deepEqual(machineLines(await xmlOf(uuid)), machineLines(original), "after its own file");
        await must(`vm delete ${uuid} --yes`);
        if (!loses) {
          const again = await created(`vm create --file ${file}`);
          assert.deepEqual(await shapeOf(again), shape, "the VM from its file");
          await must(`vm delete ${again} --yes`);
        }

        await restore();
        // The restored disks are unmanaged like the originals, and only a managed one goes to the trash.
        await must(`vm update ${uuid} --disk id=${(await defOf(uuid)).osdisk.id},management=managed`);
        await must(`vm delete ${uuid} --storage --yes`);
        await must(`trash restore ${(await json("trash list"))[0].id} --yes`);
        assert.deepEqual(machineLines(await xmlOf(uuid)), machine, "the undeleted VM");
      },
    );
  }

  await t.step("comes back from virtx export by apply", async () => {
    const uuid = uuidOf("router");
    const shape = await shapeOf(uuid);
    const { stdout } = await must("export --kind vm --selector name=router");
    await Deno.writeTextFile(root.at("router.yaml"), stdout);
    await must(`apply ${root.at("router.yaml")} --yes`);
    await must(`vm delete ${uuid} --storage --yes`);
    await must(`apply ${root.at("router.yaml")} --yes`);
    const { uuid: again } = await json("vm get router");
    assert.deepEqual([await shapeOf(again), (await defOf(again)).nets.length], [shape, 10]);
  });

  await t.step("is a template", async () => {
    await must("vm template instance-00000001 nova");
    const instance = await created("vm create --name nova1 --template nova");
    assert.equal((await defOf(instance)).osdisk.serial.length, 36);
  });

  await t.step("gets a disk back in place that it has lost", async () => {
    const uuid = uuidOf("instance-00000001");
    const { serial, path } = (await defOf(uuid)).osdisk;
    const [{ backup }] = await json(`vm backup ${uuid}`);
    await must(`vm update ${uuid} --disk size=1MiB --remove-disk ${path} --yes`);
    await must(`backup restore ${uuid} ${backup} --yes`);
    assert.equal((await defOf(uuid)).disks[0].serial, serial);
  });

  await t.step("passes its excess on, but nobody can add to it", async () => {
    const uuid = uuidOf("hypervisor-default");
    for (
      const line of [`vm clone ${uuid} ${"n".repeat(33)}`, `backup restore ${uuid} --name ${"n".repeat(33)}`]
    ) {
      assert.match((await virtx(line)).stderr, /at most 32 characters/, line);
    }
    const def = await defOf(uuid);
    const osdisk = { ...def.osdisk, path: "/vms/ds/x/x.qcow2", source: def.osdisk.path, man: 1, prov: 1 };
    const vmdef = { ...def, name: "x", osdisk, nets: [] };
    const more = await api("/vms", { vmdef: { ...vmdef, serial_ports: 5 }, clone_of: uuid });
    assert.deepEqual([more.status, /serial_ports/.test(JSON.stringify(more.body))], [400, true]);
    assert.equal((await api("/vms", { vmdef, clone_of: uuid })).status, 201);
  });

  await t.step("whose stored definition would not restore is reported, but not as damaged", async () => {
    const uuid = uuidOf("smt");
    const [{ backup }] = await json(`vm backup ${uuid}`);
    const file = root.at(`ds/.virtxd/backups/${uuid}/${backup}/backup.json`);
    const { sha256: _, ...manifest } = JSON.parse(await Deno.readTextFile(file));
    manifest.vmdef.cpudef.cores = 4096;
    await Deno.writeFile(file, encodeManifest(manifest));
    const [{ verified, unrestorable }] = JSON.parse((await virtx(`backup verify ${uuid} -o json`)).stdout);
    assert.equal(verified.length, 2);
    assert.deepEqual(unrestorable.map(({ name }: { name: string }) => name), [backup]);
    const { code, stdout, stderr } = await virtx(`backup verify ${uuid}`);
    assert.equal(code, 1);
    assert.match(stdout + stderr, /would not restore: cpudef must not give more than/);
    assert.match(
      (await virtx(`backup restore ${uuid} ${backup} --name y`)).stderr,
      /must not give more than/,
    );
    await must(`backup verify ${uuid} --backup ${verified[0]}`);
    const codes = async (): Promise<string[]> =>
      (await api("/problems")).body.items.map(({ code }: { code: string }) => code);
    await until(
      "the problem",
      async () => (await codes()).includes("backup_unrestorable") || undefined,
      60_000,
    );
    assert.ok(!(await codes()).includes("backup_damaged"));
    await must(`backup delete ${uuid} ${backup} --yes`);
    await until("its end", async () => !(await codes()).includes("backup_unrestorable") || undefined, 90_000);
  });
});
