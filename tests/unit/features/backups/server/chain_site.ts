// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { StoredBackup } from "../../../../../lib/storage/backups/backup_store.ts";
import { run } from "../../../../support/run.ts";
import { diskAt } from "../../../../support/shared_storage.ts";
import { seededRandom } from "../../../../support/virtual_time.ts";
import { VmHost } from "../../../../support/vm_host.ts";
import { SMALL_VMDEF } from "../../../../support/vmdef_examples.ts";
import { CONTROL } from "./job_site.ts";
import type { Extent } from "../../../../../lib/model/api.gen.ts";

export const POOL = "/vms";
export const DISK = "/vms/ds/web.qcow2";
const CLUSTER = 2 ** 16;
/** The part of the disk that is written. It spans two L2 tables, and ends with a partial cluster. */
const WINDOW = { offset: 2 ** 29 - 20 * CLUSTER, length: 40 * CLUSTER + 1_024 };
const BYTES = WINDOW.offset + WINDOW.length;

/** Builds a chain of backups with seeded writes, as a running guest would, and knows what each must hold. */
export async function chainSite(seed: number) {
  const random = seededRandom(seed);
  const hooks: { onFault?: ((point: string) => Promise<void> | void) | undefined } = {};
  const host = await VmHost.start(undefined, undefined, undefined, undefined, {
    storage: { fault: (point) => hooks.onFault?.(point) },
  });
  const store = await host.storage.backups();
  const backups = await host.vms.backupService.backups();
  const vm = crypto.randomUUID();
  const vmdef = { ...SMALL_VMDEF, name: "web", osdisk: diskAt(DISK) };
  const disk = new Uint8Array(WINDOW.length);
  const expected = new Map<string, Uint8Array>();
  const scratch = host.shared.at("/vms/ds/scratch");
  const file = (name: string, file = "disk0.qcow2"): string => store.file({ vm, pool: POOL, name }, file);

  /** Zeros, data that compresses, and data that does not. */
  const writeTo = async (image: string, share: number): Promise<Extent[]> => {
    const changes: Extent[] = [];
    const commands: string[] = [];
    for (let at = 0; at < disk.length; at += CLUSTER) {
      if (random() >= share) continue;
      const cluster = disk.subarray(at, at + CLUSTER);
      const values = [0, 2, 16, 256][Math.floor(4 * random())] ?? 0;
      cluster.set(cluster.map(() => random() * values));
      changes.push({ offset: WINDOW.offset + at, length: cluster.length });
      await Deno.writeFile(scratch + at, cluster);
      commands.push(
        "-c",
        `write ${values ? `-s ${scratch}${at}` : "-z"} ${WINDOW.offset + at} ${cluster.length}`,
      );
    }
    await run("qemu-io", "-t", "unsafe", ...commands, "-c", "flush", image);
    return changes;
  };

  return {
    ...{ host, store, backups, vm, hooks, file },
    /** @param share of the clusters that change */
    async add(share: number, isCompressed: boolean = true): Promise<string> {
      const previous = (await store.list(vm)).at(-1);
      const place = await store.plan(vm, POOL, 1.7e12 + 1_000 * expected.size);
      const below = previous && (() => store.content(previous, DISK));
      const compression = isCompressed ? { isOrdered: true, below } : undefined;
      const stage = { pool: POOL, isCoarse: false };
      const image = await store.createImage(
        place,
        0,
        BYTES,
        previous && file(previous.name),
        stage,
        compression,
      );
      if (expected.size === 2) {
        // As from the snapshot of a volume.
        await Deno.copyFile(image.file, scratch);
        const changes = ReadableStream.from([await writeTo(scratch, share)]);
        await image.fillRanges(
          { file: scratch, format: "qcow2", bytes: BYTES, physicalMiB: 1 },
          changes,
          CONTROL.signal,
        );
      } else {
        await writeTo(image.file, share);
        await image.unstage(CONTROL.signal);
      }
      const parent = previous && { name: previous.name, id: previous.manifest.id };
      const disks = [{ path: DISK, bytes: BYTES, why: "", parent }];
      await store.finish(place, {
        id: crypto.randomUUID(),
        taken: 1,
        consistency: "crash",
        scheduled: true,
        vmdef,
        disks,
      });
      expected.set(place.name, disk.slice());
      return place.name;
    },
    async requireContent(backup: StoredBackup): Promise<void> {
      assert.deepEqual(await store.bytes(backup, DISK, WINDOW), expected.get(backup.name));
    },
    /** Exactly these are listed, and both virtxd and plain qemu-img read the right data from them. */
    async requireRestorable(names: readonly string[]): Promise<void> {
      assert.deepEqual((await backups.verify(vm)).verified, names);
      for (const backup of await store.list(vm)) {
        await this.requireContent(backup);
        const [top] = await store.images(backup, DISK);
        await run("qemu-img", "check", top ?? "");
        const window = `driver=raw,offset=${WINDOW.offset},file.driver=qcow2,file.file.filename=${
          file(backup.name)
        }`;
        await run("qemu-img", "convert", "--image-opts", window, scratch);
        assert.deepEqual(await Deno.readFile(scratch), expected.get(backup.name));
      }
    },
    directories: (): string[] =>
      Array.from(Deno.readDirSync(host.shared.at(`/vms/ds/.virtxd/backups/${vm}`)), ({ name }) => name)
        .sort(),
    [Symbol.asyncDispose]: () => host[Symbol.asyncDispose](),
  };
}
