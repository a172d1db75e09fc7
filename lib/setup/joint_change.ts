// SPDX-License-Identifier: GPL-2.0-or-later
import { errorMessage, VirtxError } from "../model/error.ts";
import { isUuid } from "../model/uuid.ts";
import { errnoCode, systemReason } from "../posix/errno.ts";
import { LocalFiles } from "../posix/local_files.ts";
import { unlessMissing } from "../posix/unless_missing.ts";
import { delay } from "../std/delay.ts";
import { readMark, releaseStorage } from "./cluster_mark.ts";
import { awaitCluster } from "./readiness.ts";
import type { Report } from "./report.ts";
import { onSharedStorage, readShared } from "./shared_files.ts";

/** How a change of all hosts has ended. */
type Outcome = "done" | "undone";

const DIRECTORY = "/vms/.virtxd/securing";
const PAUSE_MS = 1_000;
/** How long the hosts may take to change, and then to decide. */
const CHANGE_MS = 180_000, DECISION_MS = 300_000;

export interface JointChangeOptions {
  /** The UUID of the cluster that the hosts become. */
  readonly cluster: string;
  readonly report: Pick<Report, "line">;
  readonly directory?: string;
  /** Waits until this host sees the others. */
  readonly awaitHosts?: typeof awaitCluster;
}

/**
 * A change of several hosts that either all keep or all undo: a two-phase commit on the shared storage. Each
 * host records there that it has changed. The first one records that it is done when all have, and any host
 * that cannot go on that it is undone. What is recorded first counts for all.
 */
export class JointChange {
  readonly #files = new LocalFiles();
  readonly #directory: string;
  readonly #o: JointChangeOptions;

  constructor(options: JointChangeOptions) {
    this.#o = options;
    this.#directory = `${options.directory ?? DIRECTORY}/${options.cluster}`;
  }

  /**
   * Has the others change, on the first host, and waits until all have done so.
   * @param check throws if the user has aborted it
   * @param begin asks the others
   * @throws VirtxError, or what `check` throws, if the change has to be undone
   */
  async lead(hosts: number, check: () => void, begin: () => Promise<void>): Promise<void> {
    await this.#orUndo(async () => {
      await begin();
      await this.#awaitHosts(hosts, { isWhole: true, check: () => this.#requireOpen(check) });
      await this.#until(CHANGE_MS, "not all hosts have changed", async () => {
        check();
        return await this.#countChanged() >= hosts - 1 || await this.#read() === "undone";
      });
      if (await this.#decide("done") === "undone") throw givenUp();
    });
  }

  /**
   * Waits on another host until the first one has decided.
   * @throws VirtxError if the change has to be undone
   */
  async follow(host: string, hosts: number): Promise<void> {
    await this.#orUndo(async () => {
      await this.#awaitHosts(hosts, { isWhole: true, check: () => this.#requireOpen() });
      await this.#write(host, "");
      await this.#until(DECISION_MS, "the first host has not decided", async () => {
        const outcome = await this.#read();
        if (outcome === "undone") throw givenUp();
        return outcome === "done";
      });
    });
  }

  /** Records that the change is undone if it fails, unless another host has recorded that it is done. */
  async #orUndo(task: () => Promise<void>): Promise<void> {
    try {
      await task();
    } catch (error) {
      if (await this.#decide("undone") === "done") return;
      await releaseStorage(this.#o.cluster).catch(() => {}); // the first host does it as well
      throw error;
    }
  }

  get #awaitHosts(): typeof awaitCluster {
    return this.#o.awaitHosts ?? awaitCluster;
  }

  /** Returns the outcome that counts. Only the storage has it, so this waits until the storage answers. */
  async #decide(outcome: Outcome): Promise<Outcome> {
    for (let isTold = false;; isTold = true) {
      try {
        await this.#write("outcome", outcome);
        const found = await this.#read();
        if (found !== undefined) return found;
      } catch (error) {
        if (!isOfStorage(error)) throw error;
        if (!isTold) this.#o.report.line(`  waiting for the shared storage: ${systemReason(error)}`);
      }
      await delay(PAUSE_MS);
    }
  }

  /** @throws VirtxError conflict if the change was undone; what `check` throws */
  async #requireOpen(check: () => void = () => {}): Promise<void> {
    check();
    if (await this.#read().catch(() => undefined) === "undone") throw givenUp();
  }

  async #until(timeoutMs: number, problem: string, isSo: () => Promise<boolean>): Promise<void> {
    let reason = "";
    for (const end = performance.now() + timeoutMs; performance.now() < end; await delay(PAUSE_MS)) {
      try {
        if (await isSo()) return;
        reason = "";
      } catch (error) {
        if (!isOfStorage(error)) throw error;
        reason = `: ${errorMessage(error)}`; // the storage may be back in a moment
      }
    }
    throw new VirtxError("timeout", `After ${timeoutMs / 1_000} s ${problem}${reason}`);
  }

  async #write(name: string, text: string): Promise<void> {
    await Deno.mkdir(this.#directory, { recursive: true });
    await this.#files.writeOnce(`${this.#directory}/${name}`, new TextEncoder().encode(text), 0o644);
  }

  async #read(): Promise<Outcome | undefined> {
    const text = await readShared(`${this.#directory}/outcome`);
    return text === undefined || text === "done" ? text : "undone";
  }

  async #countChanged(): Promise<number> {
    const names = await onSharedStorage(({ files }) => unlessMissing(files.names(this.#directory)));
    return (names ?? []).filter(isUuid).length;
  }
}

/**
 * Whether the hosts of a cluster have become what they were before `virtx cluster secure`. One that was off
 * meanwhile still has the credentials of that cluster.
 */
export async function wasUndone(cluster: string): Promise<boolean> {
  if (await readShared(`${DIRECTORY}/${cluster}/outcome`) !== "undone") return false;
  return (await readMark())?.cluster !== cluster;
}

/** Whether the system has refused to read or write a file. */
function isOfStorage(error: unknown): boolean {
  // Deno names only some
  return errnoCode(error) !== undefined || /\(os error \d+\)/.test(errorMessage(error));
}

function givenUp(): VirtxError {
  return new VirtxError("conflict", "Not all hosts could join, so all are being rolled back");
}
