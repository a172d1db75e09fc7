// SPDX-License-Identifier: GPL-2.0-or-later
import { guestDisks } from "../domain_xml/copies/backups.ts";
import { KeyedMutex } from "../std/mutex.ts";
import { GuestProfile } from "./apparmor.ts";
import { BlockCopyFlag, PIVOT } from "./bindings/constants.ts";
import type { Domain } from "./bindings/domain.ts";
import type { Libvirt } from "./bindings/ffi.ts";
import { cString } from "./bindings/memory.ts";
import { type BlockStats, disksOf } from "./bindings/stats.ts";
import type { Scheduler } from "./calls/scheduler.ts";
import { blockStatistics, unblockStatistics } from "./statistics_block.ts";

// struct _virDomainBlockJobInfo { int type; unsigned long bandwidth; unsigned long long cur, end; }
const INFO_WORDS = 4, DONE = 2, TOTAL = 3;
/** VIR_DOMAIN_BLOCK_COMMIT_ACTIVE */
const COMMIT_ACTIVE = 1 << 2;
/** VIR_DOMAIN_BLOCK_JOB_TYPE_PULL */
const PULL_JOB = 1;
/** virDomainBlockJobType: COMMIT and ACTIVE_COMMIT */
const COMMIT_JOBS: readonly number[] = [3, 4];

/** Whether a block commit runs on any disk of a guest, whoever began it. */
export function isCommitting(domain: Domain): Promise<boolean> {
  return hasJob(domain, COMMIT_JOBS);
}

async function hasJob(domain: Domain, types: readonly number[]): Promise<boolean> {
  for (const { target, tracked } of guestDisks(await domain.liveXml())) {
    if (tracked !== undefined && types.includes(await jobType(domain, target) ?? 0)) return true;
  }
  return false;
}

/** The virDomainBlockJobType of a disk's job, if it has one. */
async function jobType(domain: Domain, disk: string): Promise<number | undefined> {
  const name = cString(disk);
  const info = new Int32Array(2 * INFO_WORDS);
  const jobs = await domain.call((libvirt, d) => libvirt.virDomainGetBlockJobInfo(d, name, info, 0));
  return jobs > 0 ? info[0] : undefined;
}

/** Copies of the disks of running guests. `disk` is libvirt's name: vda. Errors are those of Hypervisor. */
export class Mirrors {
  readonly #scheduler: Scheduler;
  /** By VM. No pull may begin between the check for pulls and the return of the statistics. */
  readonly #pulls = new KeyedMutex();
  /** The VMs whose QEMU can crash if its disk statistics are read now. */
  readonly #fragile = new Set<string>();

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /**
   * virDomainBlockCopy into an existing file. The job ends with the guest. It is asynchronous, because
   * QEMU 7.2 crashes if the guest writes while a synchronous mirror starts or is cancelled.
   * @param isShallow copies only the top layer, into an empty file that libvirt formats. An existing image
   * would only get its backing files at the switch, and QEMU 7.2 can abort then if the disk has an I/O thread
   */
  async begin(uuid: string, disk: string, destination: string, isShallow: boolean = false): Promise<void> {
    const flags = BlockCopyFlag.transientJob |
      (isShallow ? BlockCopyFlag.shallow : BlockCopyFlag.reuse);
    const [name, xml] = [cString(disk), cString(destination)];
    await this.#call("copy", uuid, (libvirt, d) => libvirt.virDomainBlockCopy(d, name, xml, null, 0, flags));
  }

  /**
   * virDomainBlockCommit: writes a file of the disk's chain into its parent. The job ends by itself, unless
   * the guest writes to that file: then the parent is a mirror.
   * @param children the overlays above the file, whose headers QEMU rewrites
   */
  async commit(
    uuid: string,
    disk: string,
    { file, parent, isTop }: { readonly file: string; readonly parent: string; readonly isTop: boolean },
    children: readonly string[],
  ): Promise<void> {
    const [name, top] = [cString(disk), cString(file)];
    const flags = isTop ? COMMIT_ACTIVE : 0;
    await this.#scheduler.relabel("merge a disk of", uuid, async (domain) => {
      const basePath = await domain.libvirtPath(parent);
      const base = cString(basePath);
      // libvirt regenerates the profile when the commit completes.
      await new GuestProfile(uuid).liftWriteDenials(file, [basePath, ...children]);
      await domain.call((libvirt, d) => libvirt.virDomainBlockCommit(d, name, base, top, 0n, flags));
    });
  }

  /**
   * virDomainBlockPull: fills a disk from its backing files, and then drops them. A pull that runs already
   * gets the new speed, and another job on the disk is left alone. See also {@link afterPull}.
   * @param bandwidthMiB per second; 0 is unlimited
   */
  async pull(uuid: string, disk: string, bandwidthMiB: number): Promise<void> {
    const name = cString(disk);
    const speed = BigInt(bandwidthMiB);
    await this.#pulls.run(uuid, () =>
      this.#scheduler.change("fill a disk of", uuid, async (domain) => {
        const type = await jobType(domain, disk);
        if (type !== undefined && type !== PULL_JOB) return;
        if (await blockStatistics(domain)) this.#fragile.add(uuid);
        await domain.call((libvirt, d) =>
          type === PULL_JOB
            ? libvirt.virDomainBlockJobSetSpeed(d, name, speed, 0)
            : libvirt.virDomainBlockPull(d, name, speed, 0)
        );
      }));
  }

  /** Ends the {@link pull} of a disk, if it has one. What has been copied stays. */
  async stopPull(uuid: string, disk: string): Promise<void> {
    if ((await this.progress(uuid, disk)).isPull) {
      await this.cancel(uuid, disk).catch(async (error) => {
        if ((await this.progress(uuid, disk)).isPull) throw error;
      });
    }
    await this.afterPull(uuid);
  }

  /** Call it when a {@link pull} has ended by itself. The last one gives the guest's disk statistics back. */
  async afterPull(uuid: string): Promise<void> {
    await this.#pulls.run(uuid, () =>
      this.#scheduler.change("fill a disk of", uuid, async (domain) => {
        if (await hasJob(domain, [PULL_JOB])) return;
        this.#fragile.delete(uuid);
        await unblockStatistics(domain);
      }));
  }

  /** False while a {@link pull} runs on a QEMU that the query can crash. */
  mayReadStatistics(uuid: string): boolean {
    return !this.#fragile.has(uuid);
  }

  /** Call it when a guest has ended, since its jobs have ended too. */
  noteStop(uuid: string): void {
    this.#fragile.delete(uuid);
  }

  /** virDomainBlockJobSetSpeed. 0 MiB/s is unlimited. */
  async limit(uuid: string, disk: string, bandwidthMiB: number): Promise<void> {
    const name = cString(disk);
    const speed = BigInt(bandwidthMiB);
    await this.#call(
      "limit the copy of",
      uuid,
      (libvirt, d) => libvirt.virDomainBlockJobSetSpeed(d, name, speed, 0),
    );
  }

  /** virDomainGetBlockJobInfo, in bytes. Both are 0 if there is no job. */
  async progress(
    uuid: string,
    disk: string,
  ): Promise<
    { readonly exists: boolean; readonly isPull?: boolean; readonly done: number; readonly total: number }
  > {
    const [name, info] = [cString(disk), new BigUint64Array(INFO_WORDS)];
    const jobs = await this.#call(
      "inspect",
      uuid,
      (libvirt, d) => libvirt.virDomainGetBlockJobInfo(d, name, info, 0),
    );
    const isPull = jobs > 0 && new Int32Array(info.buffer)[0] === PULL_JOB;
    return { exists: jobs > 0, isPull, done: Number(info[DONE]), total: Number(info[TOTAL]) };
  }

  /** How far the file that the guest writes to is filled, in bytes. */
  async allocatedBytes(uuid: string, disk: string): Promise<number> {
    const info = await this.#scheduler.change("measure a disk of", uuid, (domain) => domain.blockInfo(disk));
    return info.allocation;
  }

  /** virDomainListGetStats: the files that a guest writes to, if any. They have no sizes if it is busy. */
  async images(uuid: string): Promise<readonly BlockStats[]> {
    if (!this.mayReadStatistics(uuid)) return [];
    const { block } = await this.#scheduler.change(
      "measure the disks of",
      uuid,
      (domain) => domain.use(disksOf),
    );
    return block;
  }

  /** virDomainBlockJobAbort: the guest goes on with the copy. libvirt changes the definition, too. */
  async switchOver(uuid: string, disk: string): Promise<void> {
    const name = cString(disk);
    await this.#call("switch", uuid, (libvirt, d) => libvirt.virDomainBlockJobAbort(d, name, PIVOT));
  }

  /** virDomainBlockJobAbort: the guest keeps its disk. */
  async cancel(uuid: string, disk: string): Promise<void> {
    const name = cString(disk);
    await this.#call("stop copying", uuid, (libvirt, d) => libvirt.virDomainBlockJobAbort(d, name, 0));
  }

  #call(
    verb: string,
    uuid: string,
    call: (libvirt: Libvirt, domain: Deno.PointerObject) => Promise<number>,
  ): Promise<number> {
    return this.#scheduler.change(`${verb} a disk of`, uuid, (domain) => domain.call(call));
  }
}
