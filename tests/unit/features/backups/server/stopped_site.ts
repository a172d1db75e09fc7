// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { layersOver } from "../../../../../lib/domain_xml/checks/disk_files.ts";
import type { Disk } from "../../../../../lib/model/vm.ts";
import { run } from "../../../../support/run.ts";
import { diskAt } from "../../../../support/shared_storage.ts";
import { SMALL_VMDEF } from "../../../../support/vmdef_examples.ts";
import { CONTROL, jobSite } from "./job_site.ts";

export const DISK = "/vms/ds/web.qcow2";
export const MIB = 2 ** 20;
export const BACKUP = { pool: "/vms", full: false, incremental: true, exclude: [], deadline: 1 };

/** A VM that is off, with a qcow2 disk whose whole content is known, as is that of each backup. */
export async function stoppedSite(fields: Partial<Disk> = {}) {
  const site = await jobSite();
  const { host: { vms, shared, storage, host: { hypervisor } }, backups } = site;
  const store = await storage.backups();
  const osdisk = diskAt(DISK, { size: 2, ...fields });
  const vm = await vms.create({ vmdef: { ...SMALL_VMDEF, name: "web", nets: [], osdisk }, host: "" });
  const expected = new Map<string, Buffer>();
  const chain = async () =>
    [...layersOver(await hypervisor.definition(vm), DISK), DISK].map((path) => shared.at(path));
  const image = (files: readonly string[]) => {
    const node = files.reduceRight<object | null>(
      (backing, filename) => ({ driver: "qcow2", backing, file: { driver: "file", filename } }),
      null,
    );
    return `json:${JSON.stringify(node)}`;
  };
  const read = async (image: string): Promise<Buffer> => {
    await run("qemu-img", "convert", image, shared.at("/vms/ds/flat"));
    return Buffer.from(await Deno.readFile(shared.at("/vms/ds/flat")));
  };
  return {
    ...site,
    ...{ vm, store, expected, file: shared.at(DISK) },
    content: Buffer.alloc(2 * MIB) as Buffer,
    warnings: [] as string[],
    async io(...commands: string[]): Promise<void> {
      await run("qemu-io", "-t", "unsafe", ...commands.flatMap((one) => ["-c", one]), image(await chain()));
    },
    /** Writes as QEMU does. A byte of 0 leaves a hole. */
    async fill(byte: number, offset: number, length: number): Promise<void> {
      await this.io(`write -q ${byte ? `-P ${byte}` : "-z -u"} ${offset} ${length}`);
      this.content.fill(byte, offset, offset + length);
    },
    async grow(size: number): Promise<void> {
      const { def } = await vms.get(vm);
      await vms.update(vm, { vmdef: { ...def, osdisk: { ...def.osdisk, size } }, deletestorage: false });
      if (size < 100) this.content = Buffer.concat([this.content], size * MIB);
    },
    /** Takes what another tool has left as the known content. */
    async reread(): Promise<void> {
      this.content = await read(image(await chain()));
    },
    /** Returns why it is full. Empty for an increment. */
    async backUp(options: object = {}): Promise<string> {
      site.pass(1);
      const control = { ...CONTROL, warn: (text: unknown) => void this.warnings.push(String(text)) };
      const { name, disks } = await backups.take(vm, { ...BACKUP, ...options }, control);
      expected.set(name, Buffer.from(this.content));
      await this.check(name);
      return disks[0]?.why ?? "?";
    },
    /** Reads a backup by qemu-img, and by its extents, alone and on top of the backup below it. */
    async check(name: string): Promise<void> {
      const wanted = expected.get(name) ?? assert.fail();
      const backup = await store.find(vm, name);
      assert.ok(wanted.equals(await read(store.file(backup, "disk0.qcow2"))), `${name} by qemu-img`);
      const parent = (await store.describe([backup]))[0]?.disks[0]?.parent || undefined;
      for (const since of new Set([undefined, parent])) {
        let copy = Buffer.from(expected.get(since ?? "") ?? Buffer.alloc(wanted.length));
        for (const extent of (await backups.extents({ vm, name, disk: 0 }, 0, since)).items) {
          const end = extent.offset + extent.length;
          if (end > copy.length) copy = Buffer.concat([copy], end); // as a file grows
          copy.set((await backups.read({ vm, name, disk: 0 }, extent)).bytes, extent.offset);
        }
        assert.ok(wanted.equals(copy), `${name} by its extents since ${since}`);
      }
    },
    async bitmapCounts(): Promise<readonly number[]> {
      const files = [...layersOver(await hypervisor.definition(vm), DISK), DISK];
      return await Array.fromAsync(files, async (file) => (await storage.layers.bitmaps(file)).length);
    },
  };
}
