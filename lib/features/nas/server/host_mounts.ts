// SPDX-License-Identifier: GPL-2.0-or-later
import { basename } from "node:path/posix";
import type { Core } from "../../../daemon/feature.ts";
import { isDefect } from "../../../diagnostics/defect.ts";
import type { Logger } from "../../../diagnostics/log.ts";
import { errorMessage, VirtxError } from "../../../model/error.ts";
import { isBelow, OWN_DIRECTORY, SHARED_ROOT } from "../../../model/paths.ts";
import {
  directoriesOverlap,
  type NfsExport,
  nfsSource,
  parseNfsExport,
} from "../../../model/storage/nfs_export.ts";
import { installCommand } from "../../../posix/distribution.ts";
import { FSTAB, fstabEntries } from "../../../posix/fstab.ts";
import { isNfs, type Mount, MOUNTS_FILE, mountsParser } from "../../../posix/mounts.ts";
import { readIfAny } from "../../../posix/read_if_any.ts";
import { onStorage } from "../../../posix/storage_error.ts";
import { unlessMissing } from "../../../posix/unless_missing.ts";
import { KeyedMutex } from "../../../std/mutex.ts";
import { IMAGE_DIRECTORY_MODE } from "../../../storage/image_files.ts";
import type { MountOutcome, MountStep } from "../schema/steps.ts";
import { explainRefusal, reachServer } from "./refusals.ts";
import { addMount, keepMount, type NfsMount, ownMounts, removeMount, startMount, unitAt } from "./units.ts";

/** mount(8) only looks for its helpers there. */
const MOUNT_HELPER = "/sbin/mount.nfs";

/** The NFS exports that this host has mounted on request. Repeating an interrupted step finishes it. */
export class HostMounts {
  readonly #lock = new KeyedMutex();
  readonly #mountsIn = mountsParser();
  /** Why each missing pool could not be mounted the last time, so that it is logged once. */
  readonly #failures = new Map<string, string>();

  constructor(private readonly core: Core, private readonly log: Logger) {}

  /** What goes wrong is part of the outcome, not an error. */
  async step({ path, source, check_only: isDryRun }: MountStep): Promise<MountOutcome> {
    return await this.#lock.run(path, async () => {
      const unit = await unitAt(path);
      const own = typeof unit === "object" ? unit : undefined;
      const before = own ? "ours" : unit || this.#isMounted(path) ? "foreign" : "none";
      try {
        if (source !== undefined) await this.#mount(path, exportOf(source), unit, isDryRun);
        else if (own) await this.#unmount(own, isDryRun);
        return { before };
      } catch (error) {
        if (isDefect(error)) throw error;
        return { before, obstacle: errorMessage(error) };
      }
    });
  }

  /** systemd tries a mount once, and after a power failure a NAS often starts later than its hosts. */
  async mountMissing(): Promise<void> {
    if (this.core.tree.root !== SHARED_ROOT || await this.core.storage.refusal({ atGlance: true })) return;
    for (const { path } of await ownMounts()) {
      await this.#lock.run(path, async () => {
        const unit = await unitAt(path);
        if (typeof unit !== "object" || this.#isMounted(path)) return;
        try {
          await this.#mount(path, exportOf(unit.source), unit, false);
          this.#failures.delete(path);
        } catch (error) {
          if (isDefect(error)) throw error;
          const reason = errorMessage(error);
          if (this.#failures.get(path) !== reason) this.log.warn("cannot mount a pool", { path, reason });
          this.#failures.set(path, reason);
        }
      });
    }
  }

  /** Only for a mount point that no host uses: on a shared /vms, its removal would end their mounts. */
  async removeMountPoint(path: string): Promise<void> {
    await onStorage(`Cannot remove ${path}`, () => this.core.files.rmdirIfEmpty(path));
  }

  async #mount(
    path: string,
    wanted: NfsExport,
    unit: NfsMount | "foreign" | undefined,
    isDryRun: boolean,
  ): Promise<void> {
    const { tree, storage, poolWatch } = this.core;
    const source = nfsSource(wanted);
    if (tree.root !== SHARED_ROOT) refuse(`this virtxd does not use ${SHARED_ROOT}`);
    const own = typeof unit === "object" ? unit : undefined;
    const mounted = storage.pools.mounted().get(path);
    const present = own?.source ?? mounted?.source.replace(/(?<!:)\/$/, "");
    if (present !== undefined && present !== source) refuse(`${path} is ${present}; choose another name`);
    if (mounted) return own && !isDryRun ? await keepMount(own) : undefined;
    if (!own && (unit || await isInFstab(path))) {
      refuse(`${path} is set up in /etc/fstab or a unit of systemd; mount it, or choose another name`);
    }
    await this.#requireEmpty(path);
    this.#requireApart(path, wanted);
    if (!await unlessMissing(Deno.stat(MOUNT_HELPER))) {
      refuse(`the NFS client is not installed; ${installCommand(["nfs-common"])}`);
    }
    const route = await reachServer(wanted);
    if ("obstacle" in route) refuse(route.obstacle);
    if (isDryRun) return;

    await onStorage(`Cannot create ${path}`, () => tree.make(`ds/${basename(path)}`, IMAGE_DIRECTORY_MODE));
    await (own ? startMount(own) : addMount(path, source)).catch((error) => {
      if (isDefect(error)) throw error;
      refuse(explainRefusal(errorMessage(error), wanted, route.client));
    });
    if (!this.#isMounted(path)) refuse(`virtxd does not see the mount at ${path}`);
    this.#requireApart(path, wanted);
    await poolWatch.lookAt(path);
    this.log.info("mounted a pool", { path, source });
  }

  async #unmount(own: NfsMount, isDryRun: boolean): Promise<void> {
    const { storage, poolWatch } = this.core;
    const { path, source } = own;
    const fault = poolWatch.list().find((pool) => pool.path === path)?.fault;
    const [stream] = await storage.streamPins.needing((base) => isBelow(base, path));
    if (stream) refuse(`disk "${stream.path}" is still being copied from it`);
    if (isDryRun && !fault && await this.#hasReplicas(path)) refuse("it has replicas; delete them first");
    if (isDryRun) return;
    await removeMount(own, { isMounted: this.#isMounted(path), isSilent: fault?.health === "silent" });
    this.log.info("unmounted a pool", { path, source });
  }

  async #hasReplicas(path: string): Promise<boolean> {
    const { files } = this.core;
    const replicas = `${path}/${OWN_DIRECTORY}/replicas`;
    return await onStorage(
      `Cannot read ${replicas}`,
      async () => await files.lstat(replicas) !== undefined && (await files.names(replicas)).length > 0,
    );
  }

  /** A mount would hide what is at its place, and follow a symbolic link out of /vms/ds. */
  async #requireEmpty(path: string): Promise<void> {
    const { files } = this.core;
    const isTaken = await onStorage(`Cannot read ${path}`, async () => {
      const place = await files.lstat(path);
      return place !== undefined && (!place.isDirectory || (await files.names(path)).length > 0);
    });
    if (isTaken) refuse(`${path} is not an empty directory; choose another name`);
  }

  /** Files with two paths could go to two VMs. A mount also tells its server's address. */
  #requireApart(path: string, wanted: NfsExport): void {
    const mounts = this.#mountsIn(this.core.libc.readKernelFile(MOUNTS_FILE)).filter(isNfs)
      .filter((mount) => isBelow(`${mount.path}/.`, SHARED_ROOT));
    const addressOf = (mount: Mount | undefined): string | undefined =>
      mount?.options.find((option) => option.startsWith("addr="));
    const address = addressOf(mounts.find((mount) => mount.path === path));
    for (const mount of mounts.filter((mount) => mount.path !== path)) {
      const other = parseNfsExport(mount.source);
      if (typeof other === "string" || !directoriesOverlap(other, wanted)) continue;
      if (other.server === wanted.server || (address !== undefined && addressOf(mount) === address)) {
        refuse(`it has files in common with pool ${mount.path}, which is ${mount.source}`);
      }
    }
  }

  #isMounted(path: string): boolean {
    return this.core.storage.pools.mounted().has(path);
  }
}

function exportOf(source: string): NfsExport {
  const parsed = parseNfsExport(source);
  return typeof parsed === "string" ? refuse(`${source} ${parsed}`) : parsed;
}

async function isInFstab(path: string): Promise<boolean> {
  return fstabEntries(await readIfAny(FSTAB) ?? "").some((entry) => entry.path === path);
}

function refuse(why: string): never {
  throw new VirtxError("conflict", why);
}
