// SPDX-License-Identifier: GPL-2.0-or-later
import { basename, join } from "node:path/posix";
import type { UsedDisk } from "../../domain_xml/writable_disks.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import { ignoring } from "../../model/error.ts";

/**
 * Finds the paths of disks in definitions. Tools such as Terraform do not write a path, but a volume of a
 * storage pool, which can have another directory on each host. Each pool is looked up once, so use a new
 * object for each task.
 */
export class DiskPaths {
  readonly #hypervisor: Pick<Hypervisor, "poolDirectory">;
  readonly #directories = new Map<string, Promise<string | undefined>>();

  constructor(hypervisor: Pick<Hypervisor, "poolDirectory">) {
    this.#hypervisor = hypervisor;
  }

  /**
   * The path of a disk on this host. Undefined if this host does not have its pool. Disks in pools without a
   * directory, such as those of Ceph, have a name that does not begin with a slash.
   * @throws VirtxError the error of libvirt
   */
  async of(source: UsedDisk["source"]): Promise<string | undefined> {
    if (typeof source === "string") return source;
    const { pool, volume } = source;
    const asked = this.#directories.get(pool) ??
      this.#hypervisor.poolDirectory(pool).catch(ignoring("refused"));
    this.#directories.set(pool, asked); // also if it fails: a pool that hangs is waited for once
    const directory = await asked;
    return directory === undefined ? undefined : join(directory, volume);
  }

  /** The paths of those disks that are files or devices of this host. */
  async ofAll(sources: readonly UsedDisk["source"][]): Promise<readonly string[]> {
    const paths: string[] = [];
    for (const source of sources) {
      const path = await this.of(source);
      if (path !== undefined && diskRef(path).medium !== "network") paths.push(path);
    }
    return paths;
  }

  /**
   * The paths by which a disk may be one of the wanted ones. If this host does not have its pool, or if the
   * pool hangs, only the name of the volume is known. Then only wanted disks with that name count, so that
   * VMs with other disks can still be changed.
   */
  async candidates(
    source: UsedDisk["source"],
    wanted: readonly string[],
  ): Promise<{ readonly paths: readonly string[]; readonly isKnown: boolean }> {
    const path = await this.of(source).catch(ignoring("timeout"));
    if (path !== undefined) {
      return { paths: diskRef(path).identity === "unknown" ? [] : [path], isKnown: true };
    }
    const name = basename(typeof source === "string" ? source : source.volume);
    return { paths: wanted.filter((path) => basename(path) === name), isKnown: false };
  }
}
