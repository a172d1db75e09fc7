// SPDX-License-Identifier: GPL-2.0-or-later
import { ifReadable } from "../../domain_xml/xml/if_readable.ts";
import { textOfDisk } from "../../domain_xml/devices/iscsi.ts";
import { COUNTS_AS, type DiskUse, type UsedDisk } from "../../domain_xml/writable_disks.ts";
import { needsLease } from "../../model/storage/disk_ref.ts";
import type { HostPaths } from "../../storage/host_paths.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { Wanted } from "./definition_index.ts";
import type { LinkedClones } from "./linked_clones.ts";
import { claimedDisks } from "../../domain_xml/copies/claimed_disks.ts";

/** A disk that a VM has, by a path of this host. */
export interface HeldDisk {
  readonly path: string;
  /**
   * `base` means that it is the backing file of one of the VM's images. `perhaps` means that it may be a
   * backing file or a disk of the VM: an image cannot be read, or only another host knows where it is.
   */
  readonly use: DiskUse | "base" | "perhaps";
  /** See {@link UsedDisk}. */
  readonly isRaw?: boolean | undefined;
  /** See {@link UsedDisk}. */
  readonly isForeign?: boolean | undefined;
  /** Describes the VM. */
  readonly user: string;
}

export type Depth = Pick<Wanted, "bases" | "isPreliminary">;

/** Knows which VMs hold which disks. */
export interface DiskHolders {
  /**
   * The disks of all VMs except one.
   * @param wanted the disks that matter: if it is not known what a VM has, it may have these
   * @throws VirtxError if that cannot be found out
   */
  held(wanted: readonly string[], except: string, depth?: Depth): Promise<readonly HeldDisk[]>;
}

/**
 * For each use, the disks that VMs have, with a description of one such VM. `any` includes backing files.
 * `read` has those that a VM has as a read-only disk or a CD.
 */
export type FoundUsers = Readonly<Record<HeldDisk["use"] | "read", ReadonlyMap<string, string>>>;

/** Knows of overlays whose headers this host cannot read. */
export interface UnseenOverlays {
  /**
   * The wanted disks that are, or may be, their backing files.
   * @param seen what this host finds by itself. The backing files among that are left out
   */
  held(wanted: readonly string[], except: string, seen: Promise<FoundUsers>): Promise<readonly HeldDisk[]>;
}

/** Dependencies of {@link DiskUsers}. */
export interface DiskUsersOptions {
  /** If several sources know the VM of a disk, the first one describes it. */
  readonly sources: readonly DiskHolders[];
  readonly storage: { readonly paths: Pick<HostPaths, "sameFiles"> } & {
    readonly iscsi: Pick<Storage["iscsi"], "recall">;
  };
  /** Finds backing files. Undefined if they do not matter. */
  readonly clones?: Pick<LinkedClones, "bases"> | undefined;
  readonly unseen?: UnseenOverlays | undefined;
}

/**
 * Finds out which VMs have a disk, even if they name it by another path. Below /vms/ds, other tools use
 * symbolic links, hard links and directories that are mounted twice, which virtxd refuses for its own VMs.
 * One VM may also have a whole LUN, and another one a part of it.
 *
 * This checks the files of all VMs, see DefinitionIndex. So it is only done before an existing disk is
 * given to a VM or deleted. It does not decide between two hosts that want one disk at the same instant; see
 * DiskOwners.
 */
export class DiskUsers {
  readonly #o: DiskUsersOptions;

  constructor(options: DiskUsersOptions) {
    this.#o = options;
  }

  /**
   * Returns the disks that other VMs have, each with a description of its VM.
   * @param except the VM that wants the disks, or has them
   * @param use `own`, the default: the VM has the disk for itself; `write`: or shares it; `any`: or uses it
   * in another way, which prevents a deletion
   * @throws VirtxError if that cannot be found out
   */
  async users(
    paths: readonly string[],
    except: string,
    use: DiskUse = "own",
  ): Promise<ReadonlyMap<string, string>> {
    return (await this.find(paths, except, { bases: use === "any" }))[use];
  }

  /**
   * The same for all uses at once.
   * @param depth bases: also find disks that are backing files, for which most images have to be read
   */
  async find(paths: readonly string[], except: string, depth: Depth = {}): Promise<FoundUsers> {
    const seen = this.#findSeen(paths, except, depth);
    const unseen = paths.length > 0 && depth.bases && !depth.isPreliminary ? this.#o.unseen : undefined;
    const [found, hidden = []] = await Promise.all([seen, unseen?.held(paths, except, seen)]);
    for (const { path, use, user } of hidden) {
      for (const users of [found[use], found.any]) users.getOrInsert(path, user);
    }
    return found;
  }

  async #findSeen(
    paths: readonly string[],
    except: string,
    depth: Depth,
  ): Promise<Record<keyof FoundUsers, Map<string, string>>> {
    const { sources, storage, clones } = this.#o;
    const found = {
      ...{ own: new Map(), write: new Map(), any: new Map() },
      ...{ read: new Map(), base: new Map(), perhaps: new Map() },
    };
    if (paths.length === 0) return found;
    const held = (await Promise.all(sources.map((source) => source.held(paths, except, depth)))).flat();
    if (depth.bases && clones !== undefined) {
      const layered = held.filter(({ isRaw }) => !isRaw);
      const images = new Map(layered.toReversed().map(({ path, user }) => [path, user]));
      const { bases, unread } = await clones.bases(images);
      for (const [path, user] of bases) held.push({ path, use: "base", user });
      for (const [image, error] of unread) {
        const user = `${images.get(image)}, perhaps as the backing file of an image: ${error.message}`;
        held.push(...paths.map((path): HeldDisk => ({ path, use: "perhaps", user })));
      }
    }
    // No record has the identity of these, so only their targets can tell whether they are a wanted LUN.
    const unrecorded = paths.some(needsLease)
      ? held.filter(({ use, isForeign }) => isForeign || use !== "own")
      : [];
    await Promise.all(
      Array.from(new Set(unrecorded.map(({ path }) => path)), (path) => storage.iscsi.recall(path)),
    );
    const others = new Set(held.map(({ path }) => path));
    const same = Map.groupBy(await storage.paths.sameFiles(paths, others), ({ other }) => other);
    const note = (path: string, use: HeldDisk["use"], user: string) => {
      if (use === "any") found.read.set(path, user);
      for (const one of use === "base" || use === "perhaps" ? [use, "any"] as const : COUNTS_AS[use]) {
        if (!found[one].has(path)) found[one].set(path, user);
      }
    };
    for (const { path, use, user } of held) if (paths.includes(path)) note(path, use, user);
    for (const { path: other, use, user } of held) {
      for (const { path } of same.get(other) ?? []) {
        note(path, use, use === "base" ? user : `${user}, as "${other}"`);
      }
    }
    return found;
  }
}

/**
 * The disks in a definition. If it cannot be read, these are all wanted disks whose paths are in its text.
 */
export function disksIn(
  xml: string,
  wanted: readonly string[],
): { readonly name?: string; readonly disks: readonly UsedDisk[] } {
  const named = () => wanted.filter((path) => xml.includes(textOfDisk(path)));
  return ifReadable(() => claimedDisks(xml)) ?? { disks: named().map((source) => ({ source, use: "own" })) };
}

/**
 * What to add to the message that another VM has a disk: how VMs can share a block device, as clusters of
 * guests do. Empty for files.
 */
export function sharingHint(path: string): string {
  return needsLease(path)
    ? "; VMs can only share it if each of them declares it <shareable/> in libvirt's definition (virsh edit)"
    : "";
}
