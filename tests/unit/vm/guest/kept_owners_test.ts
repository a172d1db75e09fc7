// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger as log } from "../../../../lib/diagnostics/log.ts";
import { reachesOut } from "../../../../lib/domain_xml/checks/trust.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { variablesPath } from "../../../../lib/model/paths.ts";
import { Tree } from "../../../../lib/posix/tree.ts";
import { ImageReach } from "../../../../lib/storage/image_reach.ts";
import { requireContainedFiles } from "../../../../lib/vm/ownership/contained_files.ts";
import { startKeepingOwners } from "../../../../lib/vm/ownership/kept_owners.ts";
import { run } from "../../../support/run.ts";
import { SharedStorage } from "../../../support/shared_storage.ts";
import { numberedUuid } from "../../../support/vm_info.ts";

const VM = numberedUuid(1);
const QEMU = 64_055;
const LUN = "/dev/disk/by-id/lun";
const AS_ROOT = { ignore: Deno.uid() !== 0 };

const disk = (name: string, more = "") =>
  `<disk device='disk'><driver type='${name.split(".")[1]}'/><source file='/vms/ds/${name}'/>${more}</disk>`;
const domain = (disks: readonly string[], more = "") =>
  `<domain><name>a</name>${more}<devices>${disks.join("")}</devices></domain>`;

/** A host that has NFS, except below /vms/ds/ceph. All files are root's at first. */
async function fixture(shared: SharedStorage, files: readonly string[]) {
  const at = (name: string) => shared.at(`/vms/ds/${name}`);
  await Deno.mkdir(at("ceph"));
  for (const name of files) await Deno.writeTextFile(at(name), "", { mode: 0o600 });
  const reach = new ImageReach(new Tree(shared.at("/vms/ds"), shared.tree.files), (path) => path === LUN);
  const storage = { reach, paths: { isOnNfs: (path: string) => !path.startsWith("/vms/ds/ceph/") } };
  const libvirt = { definition: "", started: "" };
  return {
    at,
    libvirt,
    owners: (...names: string[]) => names.map((name) => Deno.statSync(at(name)).uid),
    async overlay(name: string, base: string) {
      await run("qemu-img", "create", "-q", "-f", "qcow2", "-u", "-F", "raw", "-b", base, at(name), "8M");
      await Deno.chmod(at(name), 0o600);
    },
    /** Returns the files that the guest has labels for, below /vms/ds. */
    async start(xml: string, { user = QEMU, meanwhile = () => {} } = {}): Promise<readonly string[]> {
      libvirt.definition = xml;
      const hypervisor = {
        poolDirectory: () => Promise.resolve("/vms/ds"),
        capabilities: () =>
          Promise.resolve(`<capabilities><host><secmodel><model>apparmor</model></secmodel><secmodel>
            <model>dac</model><baselabel type='kvm'>+${user}:+${user}</baselabel></secmodel></host></capabilities>`),
        definitionWithSecrets: () => Promise.resolve(libvirt.definition),
        replaceDefinition: (_: string, before: string, next: string) =>
          Promise.resolve(libvirt.definition === before ? libvirt.definition = next : undefined),
        start: () => Promise.resolve(libvirt.started = libvirt.definition).then(meanwhile),
      };
      const chains = await requireContainedFiles({ hypervisor, reach }, { uuid: VM, xml }, "Cannot start");
      await startKeepingOwners({ hypervisor, storage, log }, VM, chains, "start");
      const labelled = /file=.\/vms\/ds\/([^'"]+).>\s*<seclabel model=.dac. relabel=.no.\/>/g;
      return Array.from(libvirt.started.matchAll(labelled), ([, name = ""]) => name);
    },
  };
}

Deno.test("a guest on NFS owns its images, and only it has the labels for that", AS_ROOT, async () => {
  await using shared = await SharedStorage.create();
  const files = ["own.raw", "ceph/own.raw", "read.raw", "shared.raw", "joes.raw"];
  const { at, libvirt, owners, start } = await fixture(shared, files);
  await Deno.chown(at("joes.raw"), 7, 7);
  const more: Record<string, string> = { "read.raw": "<readonly/>", "shared.raw": "<shareable/>" };
  const xml = domain(
    files.map((name) => disk(name, more[name])),
    `<os><nvram>${variablesPath(VM)}</nvram></os>`,
  );

  assert.deepEqual(await start(xml, { user: 0 }), []);
  assert.deepEqual(await start(domain([disk("own.raw")], "<seclabel type='static' model='dac'/>")), []);
  assert.deepEqual(owners(...files), [0, 0, 0, 0, 7]);
  assert.deepEqual(await start(xml), [`nvram/${VM}.fd`, "own.raw"]);
  assert.deepEqual(owners(...files), [QEMU, 0, 0, 0, 7]);
  assert.equal(libvirt.definition, xml);
});

Deno.test("libvirt keeps an image whose backing files virtxd cannot make usable", AS_ROOT, async () => {
  await using shared = await SharedStorage.create();
  const bases = ["closed.raw", "public.raw", "joes.raw", "named.raw"];
  const { at, overlay, owners, start } = await fixture(shared, [...bases, "e.qcow2", "f.qcow2"]);
  await Deno.chmod(at("public.raw"), 0o644);
  await Deno.chown(at("joes.raw"), 7, 7);
  const headers = { a: "closed.raw", b: "public.raw", c: "joes.raw", d: LUN };
  for (const [name, base] of Object.entries(headers)) await overlay(`${name}.qcow2`, base);
  const backedBy = (file: string) => `<backingStore><source file='${file}'/><backingStore/></backingStore>`;
  const xml = domain([
    ...Object.keys(headers).map((name) => disk(`${name}.qcow2`)),
    disk("e.qcow2", backedBy("/vms/ds/named.raw")),
    disk("f.qcow2", backedBy("/var/lib/libvirt/images/local.raw")),
  ]);

  assert.deepEqual(await start(xml), ["a.qcow2", "b.qcow2", "e.qcow2"]);
  assert.deepEqual(owners(...bases), [QEMU, 0, 7, QEMU]);
});

Deno.test("the labels go after a failed start, and do no harm if they stay", AS_ROOT, async () => {
  await using shared = await SharedStorage.create();
  const { at, libvirt, owners, start } = await fixture(shared, ["own.raw"]);
  const xml = domain([disk("own.raw")]);
  const refusal = new VirtxError("refused", "no");
  await assert.rejects(start(xml, { meanwhile: () => assert.fail(refusal) }), refusal);
  assert.equal(libvirt.definition, xml);

  await start(xml, { meanwhile: () => void (libvirt.definition += "<!-- by virsh -->") });
  const left = libvirt.definition;
  assert.match(left, /seclabel[^]*by virsh/);
  assert.deepEqual(reachesOut(left, { emulators: [], allowsDevice: () => false }), []);
  await Deno.chown(at("own.raw"), 0, 0);
  assert.deepEqual(await start(left), ["own.raw"]);
  assert.deepEqual([libvirt.started, ...owners("own.raw")], [left, QEMU]);
});

Deno.test("a linked clone with a snapshot starts with its whole chain, for AppArmor", AS_ROOT, async () => {
  await using shared = await SharedStorage.create();
  const { libvirt, overlay, start } = await fixture(shared, ["image.raw"]);
  for (const [pool, base] of [["", "/vms/ds/image.raw"], ["ceph/", LUN]] as const) {
    await overlay(`${pool}a.qcow2`, base);
    const own = `<format type='qcow2'/><source file='/vms/ds/${pool}a.qcow2'/>`;
    const xml = domain([disk(`${pool}a.layer-01234567.qcow2`, `<backingStore>${own}</backingStore>`)]);
    await start(xml);
    const [type, key] = base === LUN ? ["block", "dev"] : ["file", "file"];
    const added = `<backingStore type='${type}'><format type='raw'/><source ${key}='${base}'/>`;
    const started = libvirt.started.replaceAll('"', "'").replaceAll(/>\s+</g, "><");
    assert.ok(started.includes(own + added), started);
    assert.equal(libvirt.definition, xml);
  }
});
