// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * One cycle's share of a verification. It scans the disks before the capture, also under a running guest. A
 * mismatch that the capture's bitmap does not mark is a true difference, which no cycle would ever repair.
 */
import { Runstate } from "../../../../model/enums.ts";
import { VirtxError } from "../../../../model/error.ts";
import { given } from "../../../../std/given.ts";
import { isSameData } from "../../../../std/json.ts";
import { toMiB } from "../../../../storage/drivers/driver.ts";
import { whilePaused } from "../../../../vm/owed/pauses.ts";
import type * as z from "../../../../wire/zod.ts";
import { mapped } from "../../model/settings.ts";
import {
  afterCycle,
  type Difference,
  NEW_ROUND,
  NO_DIFFERENCE,
  sumOf,
  UNVERIFIED,
  type Verification,
  withDifference,
} from "../../model/verification.ts";
import { type Begun, Done } from "../../schema/protocol.ts";
import type { Site } from "../common/site.ts";
import { readTracking, UNTRACKED, writeTracking } from "../common/tracking.ts";
import type { OpenImage } from "../../../../storage/nbd/images.ts";
import { type CaptureRequest, type DiskChanges, whileLocked, whileReadable } from "./capture.ts";
import { Scan } from "./scan.ts";
import type { Transfer } from "./transfer.ts";

/** Whether a cycle begins a new round, or goes on with one that is under way. */
export type VerifyStep = "restart" | "resume";

/** A scan delays its cycle by half an interval or by this, so the replica of a huge disk is never late. */
const SCAN_MIN_MS = 60_000;

interface VerifyingOptions extends Pick<CaptureRequest, "vm" | "disks" | "signal" | "isScheduled"> {
  readonly transfer: Transfer;
  /** Gets the state as the VM's mark has it. */
  readonly onVerification: (state: Verification) => void;
  /** Gets how far a round is, in bytes. */
  readonly onScanned: (done: number, total: number) => void;
}

export class Verifying {
  /** What this cycle has found. */
  found: Difference = NO_DIFFERENCE;
  readonly #site: Site;
  readonly #o: VerifyingOptions;
  /** By the keys of the disks, as the next. */
  readonly #scans = new Map<string, Scan>();
  readonly #reached: Record<string, number> = {};
  readonly #repairsMiB = new Map<string, number>();
  #state = UNVERIFIED;
  /** The VM's when the scans began. */
  #epoch = "";

  constructor(site: Site, options: VerifyingOptions) {
    this.#site = site;
    this.#o = options;
  }

  /** Takes note of what the remote has said, and scans if there is a step. @param everyS the interval */
  async begin(begun: z.DataOf<typeof Begun>, step: VerifyStep | undefined, everyS: number): Promise<void> {
    const { vm, onVerification } = this.#o;
    this.#state = readTracking(await this.#site.hypervisor.definition(vm))?.verification ?? UNVERIFIED;
    onVerification(this.#state);
    if (begun.isFromOldSource) await this.save({ ...this.#state, verified: 0, round: undefined });
    if (step) await this.save({ ...this.#state, round: step === "resume" && this.#state.round || NEW_ROUND });
    // The remote repeats it until the repair is complete.
    if (begun.damage && this.#state.difference?.isRepaired !== false) await this.#report(begun.damage);
    // The disks without a basis are compared anyway.
    const keys = begun.disks.filter(({ basis }) => basis !== "").map(({ key }) => key);
    if (step) await this.#scan(keys, Math.max(SCAN_MIN_MS, 1_000 * everyS / 2));
  }

  /** All changes of the cycle must be sent through this. A repair gets the size that its scan has found. */
  watching(changes: DiskChanges): DiskChanges {
    const { key, image, pieces } = changes;
    if (pieces) return { ...changes, pieces: this.#scans.get(key)?.excusing(pieces) ?? pieces };
    this.#scans.delete(key);
    this.#reached[key] = image.bytes;
    const mib = this.#repairsMiB.get(key);
    this.#repairsMiB.delete(key);
    return mib === undefined ? changes : { ...changes, mib };
  }

  /**
   * Judges the scans, once the changes up to an instant are sent. A disk that differs loses its basis, so
   * the replica gets no further point before all of it was compared.
   * @returns the new bases of those disks, if there are any
   */
  async judge(epoch: string): Promise<Readonly<Record<string, string>> | undefined> {
    // After a restart or a revert, the scans may have seen writes that the bitmaps do not have.
    const scans = new Map(epoch === this.#epoch ? this.#scans : []);
    this.#scans.clear();
    for (const [key, { end }] of scans) this.#reached[key] = end;
    const differing = this.#o.disks.filter(({ key }) => scans.get(key)?.differingBytes);
    if (differing.length === 0) return undefined;
    for (const { key } of differing) this.#repairsMiB.set(key, toMiB(scans.get(key)?.repairBytes ?? 0));
    const bases = Object.fromEntries(differing.map(({ key }) => [key, ""]));
    await this.#o.transfer.call("bases", { bases, differs: true }, Done);
    await this.#report({
      bytes: scans.values().reduce((sum, { differingBytes }) => sum + differingBytes, 0),
      parts: differing.map(({ path }) => path),
    });
    return bases;
  }

  /** The state that is to be saved once the cycle has its point. */
  outcome(): Verification {
    return afterCycle(this.#state, this.#o.disks, this.#reached, this.#site.clock());
  }

  async save(verification: Verification): Promise<void> {
    const { hypervisor } = this.#site;
    const { vm, onVerification } = this.#o;
    if (isSameData(given({ ...verification }), given({ ...this.#state }))) return;
    await whileLocked(this.#site, this.#o, async () => {
      const tracking = readTracking(await hypervisor.definition(vm)) ?? UNTRACKED;
      await writeTracking(this.#site, vm, { ...tracking, verification });
    });
    this.#state = verification;
    onVerification(verification);
  }

  async #report(found: Difference): Promise<void> {
    const { bytes, parts } = found;
    this.#site.log.warn("a replica differs from its source", { vm: this.#o.vm, bytes, parts: parts.join() });
    this.found = sumOf(this.found, found);
    await this.save(withDifference(this.#state, found));
  }

  async #scan(keys: readonly string[], budgetMs: number): Promise<void> {
    const site = this.#site;
    const { vm, disks, transfer, onScanned } = this.#o;
    const startOf = (key: string): number => mapped(this.#state.round?.offsets ?? {}, key) ?? 0;
    const left = disks.filter(({ key, bytes }) => keys.includes(key) && startOf(key) < bytes);
    await using held = new AsyncDisposableStack();
    const images = new Map<string, OpenImage>();
    await whileReadable(site, this.#o, async ({ runstate, epoch }) => {
      if (site.monitor.ioPauses.has(vm)) throw new VirtxError("conflict", "an I/O error has paused it");
      // The files must show all that was written before the replica's checkpoint.
      if (runstate === Runstate.running) {
        await whilePaused(site, vm, "the verification of its replica", () => Promise.resolve());
      }
      this.#epoch = epoch;
      for (const { key, chain } of left) {
        const content = await site.storage.layers.content(chain);
        images.set(key, held.use(await site.images.open(content, { access: "peek" })));
      }
    });
    const deadline = performance.now() + budgetMs;
    const total = disks.reduce((sum, { bytes }) => sum + bytes, 0);
    let done = left.reduce((rest, { bytes }) => rest - bytes, total);
    for (const [key, image] of images) {
      const scan = new Scan(transfer, key, startOf(key));
      this.#scans.set(key, scan);
      await scan.run(image, (offset) => {
        onScanned(done + offset, total);
        return performance.now() < deadline;
      });
      if (scan.end < image.bytes) return;
      done += image.bytes;
    }
  }
}
