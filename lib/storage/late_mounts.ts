// SPDX-License-Identifier: GPL-2.0-or-later
/** Makes up for the mounts that have failed at the boot. */
import { isDefect, logFailure } from "../diagnostics/defect.ts";
import type { Logger } from "../diagnostics/log.ts";
import { errorMessage, VirtxError } from "../model/error.ts";
import { hasSystemd } from "../posix/has_systemd.ts";
import { Libc } from "../posix/libc.ts";
import { MOUNTS_FILE, mountsIn } from "../posix/mounts.ts";
import { runTool, type Tool } from "../posix/run_tool.ts";
import { Job } from "../std/regularly.ts";
import { settlesWithin } from "../std/timeout.ts";
import type { Timers } from "../std/timers.ts";
import { type BootMount, isStorageRoot, readBootMounts } from "./boot_mounts.ts";

/** systemd refuses a unit that is started more than five times in 10 s. */
const RETRY_MS = 5_000;
/** How long the storage waits for its pools, whose servers may stay away. */
const POOLS_MS = 20_000;
/** systemd gives a mount 90 s, and as long again to end. mount.nfs by itself tries for two minutes. */
const TOOL_MS = 200_000;
const SYSTEMCTL: Tool = { path: "/usr/bin/systemctl", from: "systemd", timeoutMs: TOOL_MS };
const MOUNT: Tool = { path: "/usr/bin/mount", from: "mount", timeoutMs: TOOL_MS };

/** The mounts of a host. */
export interface MountSystem {
  configured(): Promise<readonly BootMount[]>;
  isMounted(path: string): Promise<boolean>;
  /** @throws VirtxError with the reason */
  mount(mount: BootMount): Promise<void>;
}

/**
 * systemd tries each mount once, and after a power failure a NAS often boots later than its hosts. So this
 * repeats the mounts that are missing when virtxd starts: the storage first, and then the pools in it. What
 * has been mounted once is left alone, since an administrator may unmount it on purpose.
 */
export class LateMounts implements Disposable {
  readonly #system: MountSystem;
  readonly #log: Logger;
  readonly #job: Job;
  readonly #poolsTried = Promise.withResolvers<void>();
  /** Why each mount has failed last, so that it is logged once. */
  readonly #failures = new Map<string, string>();
  /** The paths that are still to be mounted. Undefined before the first round. */
  #pending: Set<string> | undefined;

  /** Begins at once. */
  constructor(log: Logger, system: MountSystem = HOST_MOUNTS, timers?: Timers) {
    this.#system = system;
    this.#log = log;
    this.#job = new Job(() => this.#round(), {
      ...timers && { timers },
      backoff: { firstMs: RETRY_MS, maxMs: RETRY_MS },
      onFailure: (error, failures) => {
        this.#poolsTried.resolve();
        if (failures === 1) logFailure(log, "warn", "cannot check the mounts of the storage", error);
      },
    }).run();
  }

  [Symbol.dispose](): void {
    this.#job[Symbol.dispose]();
  }

  /** Waits until each pool has had an attempt, as a boot does, so that their VMs keep the start order. */
  async poolsTried(): Promise<void> {
    await settlesWithin(POOLS_MS, this.#poolsTried.promise);
  }

  /** Returns whether nothing is left to mount. */
  async #round(): Promise<boolean> {
    const configured = await this.#system.configured();
    const pending = this.#pending ??= await this.#missing(configured);
    const due = configured.filter(({ path }) => pending.has(path));
    for (const root of due.filter(isStorageRoot)) {
      if (!await this.#attempt(root)) return false;
      pending.delete(root.path);
    }
    const pools = due.filter((mount) => !isStorageRoot(mount));
    await Promise.all(pools.map(async (pool) => {
      if (await this.#attempt(pool) || pool.unit !== undefined) pending.delete(pool.path);
    }));
    this.#poolsTried.resolve();
    return !pools.some(({ path }) => pending.has(path));
  }

  /** The unit of a pool is its feature's affair. It only gets the attempt that a late storage has cost it. */
  async #missing(configured: readonly BootMount[]): Promise<Set<string>> {
    const missing: BootMount[] = [];
    for (const mount of configured) {
      // Whatever is inside a missing storage is missing too.
      if (missing.some(isStorageRoot) || !await this.#system.isMounted(mount.path)) missing.push(mount);
    }
    const isStorageLate = missing.some(isStorageRoot);
    if (!isStorageLate) this.#poolsTried.resolve();
    return new Set(missing.filter(({ unit }) => isStorageLate || unit === undefined).map(({ path }) => path));
  }

  /** Returns whether it is mounted now. */
  async #attempt(mount: BootMount): Promise<boolean> {
    const { path } = mount;
    try {
      if (await this.#system.isMounted(path)) return true;
      await this.#system.mount(mount);
      this.#log.info("mounted what was missing", { path });
      return true;
    } catch (error) {
      if (isDefect(error)) throw error;
      const reason = errorMessage(error);
      if (this.#failures.get(path) !== reason) this.#log.warn("cannot mount yet", { path, reason });
      this.#failures.set(path, reason);
      return false;
    }
  }
}

/**
 * virtxd's sandbox forbids it to mount, so systemd does that, and the mount propagates into the sandbox. A
 * host without systemd has no sandbox either.
 */
const HOST_MOUNTS: MountSystem = {
  configured: () => readBootMounts(),

  async isMounted(path) {
    using libc = Libc.open();
    const mounts = mountsIn(libc.readKernelFile(MOUNTS_FILE)).filter((mount) => mount.path === path);
    // To resolve the path would trigger an automount, and wait for it.
    if (mounts.length > 0) return mounts.some(({ type }) => type !== "autofs");
    const real = await Deno.realPath(path).catch(() => path);
    return real !== path && await HOST_MOUNTS.isMounted(real);
  },

  async mount({ path, unit }) {
    // systemctl takes a path for the unit that mounts it.
    const { code, stderr } =
      await (await hasSystemd() ? runTool(SYSTEMCTL, ["start", unit ?? path]) : runTool(MOUNT, [path]));
    if (code !== 0) throw new VirtxError("unavailable", stderr);
  },
};
