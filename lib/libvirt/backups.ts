// SPDX-License-Identifier: GPL-2.0-or-later
import { checkpointXml, guestDisks } from "../domain_xml/copies/backups.ts";
import { layersOver } from "../domain_xml/checks/disk_files.ts";
import { ignoring } from "../model/error.ts";
import { GuestProfile } from "./apparmor.ts";
import type { Domain } from "./bindings/domain.ts";
import { cString, optionalCString, takeString } from "./bindings/memory.ts";
import type { Scheduler } from "./calls/scheduler.ts";

/** VIR_DOMAIN_BACKUP_BEGIN_REUSE_EXTERNAL */
const REUSE = 1 << 0;
/** VIR_DOMAIN_BLOCK_JOB_SPEED_BANDWIDTH_BYTES */
const IN_BYTES = 1 << 0;
/** virDomainCheckpointCreateFlags */
const REDEFINE = 1 << 0, VALIDATE = 1 << 2;
/** VIR_DOMAIN_CHECKPOINT_DELETE_METADATA_ONLY */
const METADATA_ONLY = 1 << 1;
/** virDomainCheckpointXMLFlags */
const NO_DOMAIN = 1 << 1, SIZE = 1 << 2;
/** VIR_MEMORY_PHYSICAL */
const PHYSICAL = 1 << 1;

/** A checkpoint, with a disk that has its bitmap. */
export interface DiskCheckpoint {
  readonly name: string;
  readonly disk: string;
}

/**
 * The calls for backups of running guests. The bitmaps of a checkpoint are in the images, and move with them.
 * libvirt's record of it would stay on this host. So it is only told of a checkpoint for one call at a time.
 * `disk` is libvirt's name: vda. Errors are those of Hypervisor.
 */
export class GuestBackups {
  readonly #scheduler: Scheduler;

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /**
   * virDomainBackupBegin: QEMU copies the disks as they are now, as the domain's job.
   * @param checkpoints record the later changes. libvirt only takes one with the job, so the others begin
   * just before it, and may also mark a few writes that the copy has
   * @param since the checkpoints from which changes are copied
   */
  async begin(
    uuid: string,
    xml: string,
    checkpoints: readonly DiskCheckpoint[],
    since: readonly DiskCheckpoint[],
  ): Promise<void> {
    const [first, ...others] = checkpoints;
    const backup = cString(xml);
    const bitmaps = optionalCString(first && checkpointXml(first.name, [first.disk]));
    const bases = new Map(since.map(({ name, disk }) => [name, disk]));
    await this.#scheduler.change("back up", uuid, async (domain) => {
      for (const checkpoint of others) await create(domain, checkpoint);
      for (const [name, disk] of bases) await redefine(domain, name, disk, 0);
      await domain.call((libvirt, d) => libvirt.virDomainBackupBegin(d, backup, bitmaps, REUSE));
      if (first) await forget(domain, first.name);
      for (const name of bases.keys()) await forget(domain, name);
    });
  }

  /** Records the changes of these disks from now on, and copies nothing. */
  async track(uuid: string, checkpoints: readonly DiskCheckpoint[]): Promise<void> {
    await this.#scheduler.change("make a checkpoint of", uuid, async (domain) => {
      for (const checkpoint of checkpoints) await create(domain, checkpoint);
    });
  }

  /** virDomainBlockJobSetSpeed. Returns false if the disk is not being copied any more. */
  limit(uuid: string, disk: string, bytesPerSecond: number): Promise<boolean> {
    const name = cString(disk), speed = BigInt(Math.ceil(bytesPerSecond));
    return this.#scheduler.change(
      "limit the backup of",
      uuid,
      (domain) =>
        unlessRefused(
          domain.call((libvirt, d) => libvirt.virDomainBlockJobSetSpeed(d, name, speed, IN_BYTES)),
        ),
    );
  }

  /** Whether a disk has recorded all its changes since a checkpoint. */
  hasTracked(uuid: string, name: string, disk: string): Promise<boolean> {
    return this.#scheduler.change("find a checkpoint of", uuid, async (domain) => {
      const isWhole = await unlessRefused(redefine(domain, name, disk, VALIDATE));
      await forget(domain, name);
      return isWhole;
    });
  }

  /** How many bytes of a disk have changed since a checkpoint. Undefined if libvirt cannot tell. */
  changedBytes(uuid: string, name: string, disk: string): Promise<number | undefined> {
    return this.#scheduler.change("measure a checkpoint of", uuid, async (domain) => {
      let size: string | undefined;
      const measure = async (found: Deno.PointerObject): Promise<void> => {
        const xml = await domain.object((libvirt) =>
          libvirt.virDomainCheckpointGetXMLDesc(found, NO_DOMAIN | SIZE)
        );
        size = / size='(\d+)'/.exec(takeString(domain.libvirt, xml))?.[1];
      };
      await unlessRefused(redefine(domain, name, disk, 0).then(() => withCheckpoint(domain, name, measure)));
      await forget(domain, name);
      return size === undefined ? undefined : Number(size);
    });
  }

  /** Removes what is left of a checkpoint: libvirt's record, and its bitmaps in these disks. */
  async drop(uuid: string, name: string, disks: readonly string[]): Promise<void> {
    await this.#scheduler.relabel("remove a checkpoint of", uuid, async (domain) => {
      await forget(domain, name);
      for (const disk of disks) {
        await using _writable = await allowBackingWrites(domain, disk);
        await unlessRefused(redefine(domain, name, disk, 0).then(() => remove(domain, name, 0)));
        await forget(domain, name);
      }
    });
  }
}

/** A bitmap that is older than a snapshot is also in backing files, which AppArmor keeps read-only. */
async function allowBackingWrites(domain: Domain, disk: string): Promise<AsyncDisposable | undefined> {
  const profile = new GuestProfile(domain.uuid);
  if (!await profile.exists()) return undefined;
  const live = await domain.liveXml();
  const path = guestDisks(live).find(({ target }) => target === disk)?.path ?? "";
  const [top, ...lower] = layersOver(live, path);
  if (top === undefined) return undefined;
  const lifted = await profile.liftWriteDenials(top, [...lower, await domain.libvirtPath(path)]);
  return {
    async [Symbol.asyncDispose](): Promise<void> {
      await profile.restore(lifted);
      // virtxd may not load profiles. This harmless call makes libvirt do it, for a temporary file.
      const byte = new Uint8Array(1);
      await unlessRefused(
        domain.call((libvirt, d) => libvirt.virDomainMemoryPeek(d, 0n, 1n, byte, PHYSICAL)),
      );
    },
  };
}

/** virDomainCheckpointCreateXML */
async function create(domain: Domain, { name, disk }: DiskCheckpoint): Promise<void> {
  const xml = cString(checkpointXml(name, [disk]));
  const made = await domain.object((libvirt, d) => libvirt.virDomainCheckpointCreateXML(d, xml, 0));
  domain.libvirt.virDomainCheckpointFree(made);
  await forget(domain, name);
}

/** virDomainCheckpointCreateXML */
async function redefine(domain: Domain, name: string, disk: string, flags: number): Promise<void> {
  const xml = cString(checkpointXml(name, [disk]));
  const made = await domain.object((libvirt, d) =>
    libvirt.virDomainCheckpointCreateXML(d, xml, REDEFINE | flags)
  );
  domain.libvirt.virDomainCheckpointFree(made);
}

/** virDomainCheckpointDelete */
async function remove(domain: Domain, name: string, flags: number): Promise<void> {
  await withCheckpoint(
    domain,
    name,
    (found) => domain.call((libvirt) => libvirt.virDomainCheckpointDelete(found, flags)),
  );
}

async function withCheckpoint(
  domain: Domain,
  name: string,
  task: (found: Deno.PointerObject) => Promise<unknown>,
): Promise<void> {
  const text = cString(name);
  const found = await domain.object((libvirt, d) => libvirt.virDomainCheckpointLookupByName(d, text, 0));
  try {
    await task(found);
  } finally {
    domain.libvirt.virDomainCheckpointFree(found);
  }
}

/** Removes libvirt's record, if it has one. */
function forget(domain: Domain, name: string): Promise<boolean> {
  return unlessRefused(remove(domain, name, METADATA_ONLY));
}

/** Returns whether libvirt has done it. */
async function unlessRefused(call: Promise<unknown>): Promise<boolean> {
  return await call.then(() => true, ignoring("refused")) ?? false;
}
