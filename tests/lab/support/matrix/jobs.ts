// SPDX-License-Identifier: GPL-2.0-or-later
/** The rows of the matrix. A job updates what its VM must hold, which is compared afterwards. */
import assert from "node:assert/strict";
import { whileEjecting } from "./ejection.ts";
import { DISK_MIB, emptyDisk, newName, Refused, type Subject } from "./subject.ts";

export const DATA_DISK = `size=${DISK_MIB}MiB,bus=virtio-scsi`;

async function backUp(vm: Subject, flags = ""): Promise<string> {
  await vm.virtx(`vm backup VM ${flags}`.trim());
  return JSON.parse(await vm.virtx("backup list VM -o json")).at(-1).name;
}

export const JOBS = {
  async "Grow a disk"(vm) {
    const [first = assert.fail(), ...others] = vm.content;
    const grown = new Uint8Array(first.length + (DISK_MIB << 20));
    grown.set(first);
    await vm.virtx(`vm update VM --disk ${(await vm.paths())[0]},size=${grown.length >> 20}MiB`);
    vm.content = [grown, ...others];
  },

  async "Snapshot and revert"(vm) {
    const name = await vm.snapshot();
    await vm.revert(name);
    await vm.write();
    await vm.virtx(`snapshot delete VM ${name} --yes`);
    vm.snapshots.delete(name);
  },

  async "Clone"(vm) {
    await vm.requireCopy("vm clone VM COPY");
  },

  async "Make a template"(vm) {
    const name = newName("template");
    await vm.virtx(`vm template VM ${name}`);
    await vm.requireCopy(`vm create --name COPY --template ${name} --host ${vm.host}`);
  },

  async "Export an OVA"(vm) {
    const file = `/vms/ds/${newName("export")}.ova`;
    await vm.virtx(`vm export-ova VM ${file}`);
    await vm.requireCopy(`vm import-ova ${file} --name COPY --new-ids --host ${vm.host}`);
  },

  async "Back up and restore"(vm) {
    await backUp(vm);
    await vm.requireCopy(`backup restore VM --name COPY --host ${vm.host}`);
  },

  async "Fold backups"(vm) {
    const older = await backUp(vm, "--compress");
    await vm.write();
    await backUp(vm, "--compress");
    await vm.virtx(`backup delete VM ${older} --fold --yes`);
    await vm.requireCopy(`backup restore VM --name COPY --host ${vm.host}`);
  },

  async "Restore live"(vm) {
    await backUp(vm);
    await vm.requireCopy(`backup restore VM --name COPY --host ${vm.host} --live`);
  },

  async "Sparsify"(vm) {
    const { code, stdout, stderr } = await vm.site.virtx(vm.host, `vm sparsify ${vm.uuid}`);
    if (code !== 0 || /skipped/.test(stdout + stderr)) throw new Refused(stdout + stderr);
  },

  async "Rename"(vm) {
    await vm.virtx(`vm update VM --name ${newName("renamed")}`);
  },

  async "Migrate"(vm) {
    const other = vm.site.hosts.find((host) => host !== vm.host) ?? assert.fail();
    await vm.virtx(`vm migrate VM --host ${other}${vm.isLocal ? " --copy-disks" : ""}`);
    vm.host = other;
  },

  async "Restore in place"(vm) {
    const { content, firmware } = vm;
    await backUp(vm);
    await vm.write();
    await vm.virtx(`backup restore VM --yes${vm.isRunning ? " --restart" : ""}`);
    vm.content = content;
    vm.firmware = firmware;
  },

  async "Move a disk"(vm) {
    await vm.virtx(`vm move-disk VM ${(await vm.paths())[0]} fast`);
    assert.match((await vm.paths())[0] ?? "", /^\/vms\/ds\/fast\//);
  },

  async "Detach a disk"(vm) {
    const path = (await vm.paths()).at(-1);
    await whileEjecting(vm, vm.virtx(`vm update VM --remove-disk ${path} --apply now-or-refuse`));
    vm.content = vm.content.slice(0, -1);
    for (const [name, content] of vm.snapshots) vm.snapshots.set(name, content.slice(0, vm.content.length));
  },

  async "Add a disk"(vm) {
    await vm.virtx(`vm update VM --disk ${DATA_DISK}${vm.diskOptions} --apply now-or-refuse`);
    vm.content = [...vm.content, emptyDisk()];
  },

  async "Delete and undelete"(vm) {
    await vm.virtx("vm delete VM --storage --yes");
    const { id } = JSON.parse(await vm.virtx("trash list -o json")).at(-1);
    await vm.virtx(`trash restore ${id} --host ${vm.host}`);
  },

  async "Switch over and back"(vm) {
    const home = vm.host;
    await vm.replicate();
    for (const host of [vm.site.remote?.host ?? assert.fail(), home]) {
      await vm.virtx("replica sync VM");
      await vm.virtx("vm switchover VM --force --yes");
      vm.host = host;
      vm.host = (await vm.virtx("vm get VM --state -o template={host}")).trim();
      await vm.verify();
      await vm.write();
    }
    vm.snapshots.clear(); // they stay behind, in the trash
  },
} satisfies Record<string, (vm: Subject) => Promise<void>>;

export type Job = keyof typeof JOBS;

/** After these, a VM may be of another kind: a linked disk that has moved is a full copy. */
export const CONVERTING: readonly Job[] = ["Restore in place", "Move a disk"];
