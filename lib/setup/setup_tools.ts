// SPDX-License-Identifier: GPL-2.0-or-later
import { haltingFault, testHooks } from "../daemon/test_hooks.ts";
import { errorMessage, VirtxError } from "../model/error.ts";
import { type FaultHook, noFault } from "../std/fault.ts";
import { ChangedFiles } from "./changed_files.ts";
import type { Report } from "./report.ts";
import { Systemd } from "./systemd.ts";

/** What carries out the steps of a setup. */
export interface SetupTools {
  readonly files: ChangedFiles;
  readonly report: Report;
  /** Undefined on a host without systemd. */
  readonly systemd: Systemd | undefined;
  /** Adds what is undone at the very end, because the shared storage may hang. */
  readonly undoLast: (undo: () => Promise<void>) => void;
  /** Called after each step with the path or the service that it was about, for tests. */
  readonly fault: FaultHook;
}

/** Its lock, flock(2), keeps two setups of this host apart. The kernel releases it however they end. */
const LOCK = "/run/virtxd/setup.lock";

/**
 * Runs a setup. If it fails, this host becomes what it was before.
 * @throws VirtxError conflict if another one runs; the errors of the task
 */
export async function allOrNothing<T>(report: Report, task: (tools: SetupTools) => Promise<T>): Promise<T> {
  await Deno.mkdir("/run/virtxd", { recursive: true, mode: 0o750 });
  using lock = await Deno.open(LOCK, { write: true, create: true, mode: 0o600 });
  if (!await lock.tryLock(true)) {
    throw new VirtxError(
      "conflict",
      "Another virtxd init, join, leave, install or uninstall is running on this host: wait for it to finish",
    );
  }
  using files = new ChangedFiles();
  const systemd = await Systemd.find();
  const log = {
    warn: (message: string, fields: object = {}) => report.line(`${message}: ${JSON.stringify(fields)}`),
  };
  const fault = haltingFault(testHooks(Deno.env), log) ?? noFault;
  const last: (() => Promise<void>)[] = [];
  try {
    return await task({ files, report, systemd, fault, undoLast: (undo) => last.push(undo) });
  } catch (error) {
    await files.restore();
    await systemd?.restore();
    for (const undo of last.reverse()) {
      // the first error is the one to throw
      await undo().catch((error) => report.line(`  ${errorMessage(error)}`));
    }
    report.line("  All changes to this host were rolled back.");
    throw error;
  }
}
