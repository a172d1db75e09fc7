// SPDX-License-Identifier: GPL-2.0-or-later
/** One cycle: brings a VM's replica up to date. */
import { isAway, VirtxError } from "../../../../model/error.ts";
import type { Difference, Verification } from "../../model/verification.ts";
import type { Replication } from "../../schema/objects.ts";
import { messageAt, type MessageLike, msg } from "../../../../model/message.ts";
import { fromRemote } from "../remotes/link.ts";
import { Begun, Committed, Done } from "../../schema/protocol.ts";
import type { Remotes } from "../remotes/remotes.ts";
import { replaceRecord, type Site } from "../common/site.ts";
import { capture } from "./capture.ts";
import { announcedDisks, requireNoAutostart, sourceDisks, stampOf } from "./disks.ts";
import { Transfer, type TransferOptions } from "./transfer.ts";
import { Verifying, type VerifyStep } from "./verifying.ts";
import { recordLosses, reportOf } from "./report.ts";

/** A comparison, the changes made during it, the same for a repair, and room for a start or a lost bitmap. */
const PASSES_MAX = 6;

export interface CycleOptions {
  readonly signal: AbortSignal;
  /** The result of the VM's last cycle on this host. */
  readonly previous: CycleResult | undefined;
  /** Instead of the setting. */
  readonly keep?: number | undefined;
  readonly verify?: VerifyStep | undefined;
  /** See CaptureRequest. */
  readonly isSuspended?: boolean | undefined;
  /** See CaptureRequest. */
  readonly isScheduled: boolean;
  /** Is called if the remote has no point of the VM. */
  readonly onNoPoint: () => void;
  readonly onVerification: (state: Verification) => void;
  readonly onScanned: TransferOptions["onProgress"];
  readonly beforeComparison: () => void;
  readonly onProgress: TransferOptions["onProgress"];
  readonly onWritten: TransferOptions["onWritten"];
}

export interface CycleResult {
  readonly point: string;
  readonly session: string;
  /** The time that the point shows, UTC milliseconds. */
  readonly taken: number;
  readonly sent: number;
  /** What it has found wrong in the replica, and repaired. */
  readonly found: Difference;
  /** See {@link stampOf}. Only if the VM was off. */
  readonly stamp: string | undefined;
  /** What would keep the remote from promoting the point. */
  readonly obstacle: MessageLike;
}

/** Fault points: `replication.` and `compared`, `differs`, `sent`, `committed`. */
export async function runCycle(
  site: Site,
  remotes: Remotes,
  record: Replication,
  options: CycleOptions,
): Promise<CycleResult> {
  const { signal, previous, keep, verify, isSuspended, isScheduled } = options;
  const { onVerification, onScanned, beforeComparison, onProgress, onWritten } = options;
  const { hypervisor, vms, clock, fault } = site;
  const { vm, generation, settings } = record;
  await requireNoAutostart(site, vm);
  const link = await remotes.link(record.remote);
  const disks = await sourceDisks(site, vm);
  const wanted = await announcedDisks(site, disks, settings);
  const request = {
    generation,
    name: vms.nameOf(vm),
    settings,
    disks: wanted,
    keep,
    verifies: verify !== undefined,
  };
  // The session comes before the capture. So no sender can publish an earlier instant after a later one.
  const begun = await link.call(`/vms/${vm}/begin`, request, Begun, { signal }).catch(async (error) => {
    if (!isAway(error) && !signal.aborted) await remotes.consult(record);
    throw error;
  });
  if (begun.point === undefined) options.onNoPoint();
  const transfer = new Transfer({
    link,
    session: begun.session,
    bandwidth: settings.bandwidth,
    signal,
    onProgress,
    onWritten,
  });
  const verifying = new Verifying(site, {
    vm,
    disks,
    transfer,
    signal,
    isScheduled,
    onVerification,
    onScanned,
  });
  await verifying.begin(begun, verify, settings.every);
  const partial = begun.disks.filter(({ isPartial }) => isPartial).map(({ key }) => key);
  const isAsLeft = begun.point === previous?.point &&
    begun.disks.every((disk) => !disk.isPartial && disk.basis);
  let bases = Object.fromEntries(begun.disks.map(({ key, basis }) => [key, basis]));

  for (let pass = 0; pass < PASSES_MAX; pass++) {
    await using held = new AsyncDisposableStack();
    const knownStamp = pass === 0 && isAsLeft ? previous?.stamp : undefined;
    const { changes: captured, instant, bases: next } = await capture(site, {
      vm,
      disks,
      bases,
      partial,
      knownStamp,
      isSuspended,
      isScheduled,
      beforeComparison,
      held,
      signal,
    });
    const changes = captured.map((disk) => verifying.watching(disk));
    const meanwhile = Object.fromEntries(changes.map(({ key, basisMeanwhile }) => [key, basisMeanwhile]));
    const pendingMiB = Object.fromEntries(changes.flatMap(({ key, mib }) => mib ? [[key, mib]] : []));
    if (changes.length > 0) await transfer.call("bases", { bases: meanwhile, pendingMiB }, Done);
    for (const disk of changes) await transfer.sendDisk(disk);
    if (instant === undefined) {
      bases = next;
      await transfer.call("bases", { bases }, Done);
      await fault?.("replication.compared");
      continue;
    }
    const isExact = instant.stamp === undefined ||
      !await hypervisor.isActive(vm) && instant.stamp === await stampOf(site, disks);
    const revoked = isExact ? await verifying.judge(instant.epoch) : undefined;
    if (revoked) await fault?.("replication.differs");
    if (!isExact || revoked) {
      bases = { ...bases, ...meanwhile, ...revoked };
      continue;
    }
    bases = next;
    const state = await transfer.sendState(instant.state, begun.state);
    await fault?.("replication.sent");
    if (!record.isArmed) await arm(site, record);
    const reported = await reportOf(site, vm, "cached");
    const ageMs = Math.ceil(performance.now() - instant.at);
    const taken = clock() - ageMs;
    const outcome = verifying.outcome();
    const verification = {
      ageMs: outcome.verified > 0 ? Math.max(0, clock() - outcome.verified) : undefined,
    };
    const committed = await transfer.call("commit", {
      bases,
      ageMs,
      state,
      keep,
      verification,
      reported,
    }, Committed);
    const { point, losses } = committed;
    const obstacle = committed.obstacle &&
      msg`remote "${link.target.name}": ${fromRemote(messageAt(committed, "obstacle"))}`;
    await fault?.("replication.committed");
    await verifying.save(outcome);
    await recordLosses(site, record, losses);
    return {
      point,
      session: begun.session,
      taken,
      sent: transfer.sent,
      found: verifying.found,
      stamp: instant.stamp,
      obstacle,
    };
  }
  throw new VirtxError("conflict", "its changes can neither be tracked nor staged; is its pool nearly full?");
}

/** From the first point on, the remote can promote, so starts have to ask it. */
async function arm(site: Site, record: Replication): Promise<void> {
  if (!await replaceRecord(site, record, { isArmed: true })) {
    throw new VirtxError("conflict", "this cluster is no longer its source");
  }
}
