// SPDX-License-Identifier: GPL-2.0-or-later
import { JobOperation, JobType } from "../../libvirt/bindings/constants.ts";
import { patientPoll } from "../../libvirt/calls/job_poll.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { delay } from "../../std/delay.ts";
import { notify } from "../../std/notices.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import { libvirtName } from "../../domain_xml/libvirt_name.ts";

/** How often libvirt is asked whether the copy is ready: soon at first, because most are small. */
const FIRST_LOOK_MS = 20, LOOK_MS = 250;
/** How often the free space beside the stages is checked. */
const RESERVE_MS = 5_000;

/** Call it before a backup job begins. After its end, the result throws unless it has succeeded. */
export function backupJobCheck(hypervisor: Hypervisor, uuid: string, live: string): () => Promise<void> {
  const pid = hypervisor.qemuPid(uuid, libvirtName(live));
  return async () => {
    const job = await hypervisor.migrations.completed(uuid);
    const isSameGuest = hypervisor.qemuPid(uuid, libvirtName(live)) === pid;
    if (isSameGuest && job?.operation === JobOperation.backup && job.type === JobType.completed) return;
    throw new VirtxError(
      "storage",
      msg`QEMU has stopped copying: ${job?.error ?? msg`the guest or its job has ended`}`,
    );
  };
}

/** Ends the backup job of a running guest, if it has one. */
export async function abortBackupJob(hypervisor: Hypervisor, uuid: string): Promise<void> {
  if ((await hypervisor.job(uuid))?.operation !== JobOperation.backup) return;
  await hypervisor.migrations.abort(uuid);
  await backupJobEnded(hypervisor, uuid, AbortSignal.timeout(60_000));
}

/**
 * Waits until a guest has no backup job, whatever its outcome.
 * @param check throws to end the wait
 * @param stallMs how long the job may make no progress
 */
export async function backupJobEnded(
  hypervisor: Hypervisor,
  uuid: string,
  signal: AbortSignal,
  control?: OperationControl,
  check?: () => Promise<void>,
  stallMs: number = Infinity,
): Promise<void> {
  let advance: { readonly bytes?: number | undefined; readonly at: number } = { at: performance.now() };
  const poll = patientPoll(hypervisor, async () => {
    const job = await hypervisor.job(uuid).catch(async (error) => {
      throw await hypervisor.isActive(uuid) ? error : new VirtxError("conflict", msg`the guest has ended`);
    });
    if (job?.operation !== JobOperation.backup) return "ended";
    if (job.dataProcessed !== advance.bytes) {
      advance = { bytes: job.dataProcessed, at: performance.now() };
      notify(signal, { hasAdvanced: true });
    }
    const [done = 0, total = 0] = [job.dataProcessed, job.dataTotal].map((bytes = 0) =>
      Math.ceil(bytes / 2 ** 20)
    );
    control?.follow(() => ({ done, total, rate: 0, timeleft: 0 }));
  });
  for (let ms = FIRST_LOOK_MS, checked = performance.now();; ms = Math.min(2 * ms, LOOK_MS)) {
    if (await poll() === "ended") return;
    if (signal.aborted) {
      throw signal.reason instanceof VirtxError
        ? signal.reason
        : new VirtxError("timeout", msg`its job does not end`);
    }
    if (performance.now() - advance.at >= stallMs) {
      throw new VirtxError(
        "timeout",
        msg`QEMU made no progress for ${stallMs / 1_000} s (provision-timeout)`,
      );
    }
    if (performance.now() - checked >= RESERVE_MS) {
      await check?.();
      checked = performance.now();
    }
    await delay(ms);
  }
}
