// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect } from "../diagnostics/defect.ts";
import { errorMessage, isAway, VirtxError } from "../model/error.ts";
import { mention, msg, safe } from "../model/message.ts";
import { OWN_DIRECTORY, SHARED_ROOT } from "../model/paths.ts";
import type { PoolView } from "../model/storage/pool.ts";
import { isUuid } from "../model/uuid.ts";
import { errnoCode, systemReason } from "../posix/errno.ts";
import type { Tree } from "../posix/tree.ts";
import { inBackground } from "../std/background.ts";
import type { FaultHook } from "../std/fault.ts";
import { settlesWithin } from "../std/timeout.ts";
import { LOCKS_TRIED, type PoolFindings, type PoolStep } from "../wire/pool_checks.ts";
import type { PoolWatch } from "./pool_watch.ts";
import type { Pools } from "./pools.ts";

const FILE_BYTES = 4_096;
/** How long a step may take. The host that asks waits longer. */
const STEP_MS = 20_000;
/** After this time a check is ended, also if the host that began it is lost. */
const HOLD_MS = 180_000;
/** Files of checks that are older were left by a host that was killed. */
const LEFTOVER_MS = 2 * HOLD_MS;
/** Each open check has a descriptor. */
const OPEN_MAX = 32;
const NOTHING: PoolFindings = { problems: [], warnings: [], seen: [], tried: [] };

/** Dependencies of {@link PoolProbe}. */
export interface PoolProbeOptions {
  /** The shared storage, /vms. */
  readonly tree: Tree;
  readonly watch: Pick<PoolWatch, "lookAt" | "forget" | "reloadFailures">;
  readonly pools: Pick<Pools, "add" | "forget" | "identity" | "setBackupsOnly">;
  /** Fault points: `pool.step.` and the name of each step, after it. */
  readonly fault?: FaultHook | undefined;
  /** Replace {@link STEP_MS} and {@link HOLD_MS}, for tests. */
  readonly stepMs?: number;
  readonly holdMs?: number;
}

/** This host's file of a check. */
interface OwnFile {
  readonly path: string;
  readonly token: string;
  /** Settles when the file is written and locked, or when that has failed. */
  ready: Promise<unknown>;
  lock?: number | undefined;
  timer?: ReturnType<typeof setTimeout>;
}

/**
 * Carries out this host's part of the check of a pool. Each host writes a file with a random name and locks
 * it. Then each looks for the files of the others, and for their locks. That proves what equal ids do not:
 * a copy of a file system has its id, too.
 */
export class PoolProbe implements Disposable {
  readonly #o: PoolProbeOptions;
  /** By the id of the check. */
  readonly #open = new Map<string, OwnFile>();
  #isDisposed = false;

  constructor(options: PoolProbeOptions) {
    this.#o = options;
  }

  /** The kernel frees the locks when the process ends, and a later check removes the files. */
  [Symbol.dispose](): void {
    this.#isDisposed = true;
    for (const { timer } of this.#open.values()) clearTimeout(timer);
  }

  /** Carries out a step. What goes wrong on the storage is a finding, not an error. */
  async step(request: PoolStep): Promise<PoolFindings> {
    const { stepMs = STEP_MS } = this.#o;
    const work = this.#carryOut(request);
    if (!await settlesWithin(stepMs, work)) {
      return { ...NOTHING, problems: [`${request.path} has not answered within ${stepMs / 1_000} s`] };
    }
    try {
      const findings = await work;
      await this.#o.fault?.(`pool.step.${request.step}`);
      return { ...NOTHING, ...findings };
    } catch (error) {
      if (isDefect(error)) throw error;
      return { ...NOTHING, problems: [problemText(request.path, error)], conclusive: !isAway(error) };
    }
  }

  async #carryOut(
    { step, path, check, backups_only: isBackupsOnly }: PoolStep,
  ): Promise<Partial<PoolFindings>> {
    switch (step) {
      case "write":
        return await this.#write(path, check, !isBackupsOnly);
      case "compare":
        return await this.#compare(path, check);
      case "end": {
        const expired = !this.#open.has(check);
        await this.#end(check);
        return { expired };
      }
      case "identify":
        return { filesystem: await this.#o.pools.identity(path, { assignsId: true }) };
      case "reload":
        await this.#o.watch.reloadFailures(path);
        return {};
      case "add":
        await this.#requireMounted(path, true);
        await this.#o.pools.add(path);
        if (isBackupsOnly !== undefined) await this.#o.pools.setBackupsOnly(path, isBackupsOnly);
        return {};
      case "forget":
        await this.#requireMounted(path, false);
        await this.#o.pools.forget(path);
        this.#o.watch.forget(path);
        return {};
    }
  }

  async #write(path: string, check: string, needsLock: boolean): Promise<Partial<PoolFindings>> {
    const pool = await this.#o.watch.lookAt(path);
    if (pool === undefined || pool.fault?.health === "not_mounted") {
      const problems = [`no file system is mounted at ${path}`];
      return { problems, conclusive: true, ...pool === undefined && { absent: true } };
    }
    if (pool.fault?.health === "silent") return { problems: [pool.fault.reason] };
    const mounted = { filesystem: await this.#o.pools.identity(path), shared: pool.kind !== "local" };
    if (pool.fault !== undefined) return { ...mounted, problems: [pool.fault.reason], conclusive: true };
    try {
      return { ...mounted, ...await this.#begin(pool, check, needsLock) };
    } catch (error) {
      if (isDefect(error)) throw error;
      return { ...mounted, problems: [problemText(path, error)], conclusive: !isAway(error) };
    }
  }

  async #begin(pool: PoolView, check: string, needsLock: boolean): Promise<Partial<PoolFindings>> {
    const { tree } = this.#o;
    const { path } = pool;
    if (this.#open.has(check) || this.#open.size >= OPEN_MAX) {
      return { problems: ["too many checks are in progress on this host; try again in a few minutes"] };
    }
    const token = crypto.randomUUID();
    const directory = checksIn(path);
    const file: OwnFile = {
      path: tree.at(`${directory}/${check}.${token}`),
      token,
      ready: Promise.resolve(),
    };
    this.#open.set(check, file);
    this.#endLater(check, file);
    const written = this.#writeAndLock(directory, file);
    file.ready = written.catch(() => {}); // it is reported below
    const latency = await written;
    const { flaws, warnings = [], client } = pool;
    const unlockable = `files in ${path} cannot be locked, so nothing keeps two hosts from using one disk`;
    const problems = [...flaws, ...needsLock && file.lock === undefined ? [unlockable] : []];
    return {
      token,
      latency,
      problems,
      conclusive: true,
      warnings: [...warnings],
      ...(client !== undefined && { client }),
    };
  }

  /** Returns how long the write took, in milliseconds. */
  async #writeAndLock(directory: string, file: OwnFile): Promise<number> {
    const { tree } = this.#o;
    await tree.make(directory, 0o750); // it also starts the Worker, which is not to be measured
    await tree.files.syncDirectory(tree.at(directory));
    const began = performance.now();
    await tree.files.write(file.path, contentOf(file.token), 0o640);
    const latency = Math.round(performance.now() - began);
    await this.#requireContent(file.path, file.token);
    file.lock = await tree.files.lock(file.path);
    return latency;
  }

  async #compare(path: string, check: string): Promise<Partial<PoolFindings>> {
    const { tree } = this.#o;
    const own = this.#open.get(check);
    if (own === undefined) return { problems: ["the check has taken too long, or virtxd was restarted"] };
    const directory = tree.at(checksIn(path));
    const names = await tree.files.names(directory);
    const seen = names.filter((name) => name.startsWith(`${check}.`)).map((name) =>
      name.slice(check.length + 1)
    )
      .filter(isUuid).sort();
    // Each host tries those that follow it, so that each lock is tried, and no host tries all.
    const following = [
      ...seen.filter((token) => token > own.token),
      ...seen.filter((token) => token < own.token),
    ];
    const tried = [];
    for (const token of following.slice(0, LOCKS_TRIED)) {
      const file = `${directory}/${check}.${token}`;
      await this.#requireContent(file, token);
      tried.push({ token, locked: await tree.files.isLocked(file) === true });
    }
    await this.#removeLeftovers(directory, names.filter((name) => !name.startsWith(check)), own);
    return { seen, tried };
  }

  async #requireContent(file: string, token: string): Promise<void> {
    const found = await this.#o.tree.files.read(file, FILE_BYTES);
    if (found?.toHex() === contentOf(token).toHex()) return;
    throw new VirtxError("storage", msg`${file} does not have the content that was just written to it`);
  }

  /** Ages are measured against the file that was just written, because the hosts' clocks differ. */
  async #removeLeftovers(directory: string, names: readonly string[], own: OwnFile): Promise<void> {
    const { files } = this.#o.tree;
    const now = (await files.lstat(own.path))?.modifiedAt ?? 0;
    for (const name of names.filter((name) => name.split(".").every(isUuid))) {
      const facts = await files.lstat(`${directory}/${name}`);
      if (facts && now - facts.modifiedAt > LEFTOVER_MS) await files.unlink(`${directory}/${name}`);
    }
  }

  async #end(check: string): Promise<void> {
    const file = this.#open.get(check);
    if (file === undefined) return;
    const { files } = this.#o.tree;
    clearTimeout(file.timer);
    this.#open.delete(check); // so that the descriptor is never closed twice
    await file.ready;
    try {
      if (file.lock !== undefined) await files.unlock(file.path, file.lock);
    } catch (error) {
      // A storage that hangs has refused the call before it began.
      if (error instanceof VirtxError && error.kind === "unavailable") {
        this.#open.set(check, file);
        this.#endLater(check, file);
      }
      throw error;
    }
    await files.unlink(file.path);
  }

  #endLater(check: string, file: OwnFile): void {
    if (this.#isDisposed) return;
    const end = () => inBackground(this.step({ step: "end", path: SHARED_ROOT, check }));
    file.timer = setTimeout(end, this.#o.holdMs ?? HOLD_MS);
  }

  /** @throws VirtxError conflict unless a pool beside /vms is mounted there, or is not, as wanted */
  async #requireMounted(path: string, wanted: boolean): Promise<void> {
    if (path === SHARED_ROOT) throw new VirtxError("conflict", msg`${safe(SHARED_ROOT)} is always a pool`);
    const pool = await this.#o.watch.lookAt(path);
    if ((pool !== undefined && pool.fault?.health !== "not_mounted") === wanted) return;
    throw new VirtxError(
      "conflict",
      msg`${safe(wanted ? "no" : "a")} file system is mounted at ${mention.path(path)}`,
    );
  }
}

/** The directory for the files of checks in a pool, as a name below /vms. */
function checksIn(path: string): string {
  return `${path}/${OWN_DIRECTORY}/checks`.slice(SHARED_ROOT.length + 1);
}

function contentOf(token: string): Uint8Array<ArrayBuffer> {
  return new TextEncoder().encode("".padEnd(FILE_BYTES, token));
}

function problemText(path: string, error: unknown): string {
  const code = errnoCode(error);
  if (code === undefined) return errorMessage(error);
  const hint = ["EACCES", "EPERM"].includes(code) ? "; NFS has to be exported with no_root_squash" : "";
  return `${path} cannot be written and read: ${systemReason(error)}${hint}`;
}
