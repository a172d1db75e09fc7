// SPDX-License-Identifier: GPL-2.0-or-later
/** Decides what is remembered of the check of a pool, and which earlier failures it disproves. */
import { isDefect } from "../diagnostics/defect.ts";
import { errorMessage, VirtxError } from "../model/error.ts";
import { msg, safe } from "../model/message.ts";
import { SHARED_ROOT } from "../model/paths.ts";
import { worstPerHost } from "./check_failures.ts";
import type { HostFailure } from "../model/storage/pool.ts";
import { settlesWithin } from "../std/timeout.ts";
import type { HostVerdict } from "../wire/pool_checks.ts";
import { type CheckRecord, type FailedChecks, type FileSystemIdentity, isAbout } from "./failed_checks.ts";
import { type CheckedHosts, type CheckOutcome, checkPool } from "./pool_check.ts";

/** A check has to report on a /vms that hangs, so it does not wait longer than this for the records. */
const RECORDS_TIMEOUT_MS = 10_000;

/** Checks a pool on all hosts, and stores what that has proved. Returns the verdicts by the hosts' names. */
export async function checkAndRemember(
  path: string,
  hosts: CheckedHosts,
  records: Pick<FailedChecks, "read" | "replace">,
  isBackupsOnly: boolean = false,
): Promise<readonly HostVerdict[]> {
  const errors: string[] = [];
  const attempt = async <T>(task: Promise<T>): Promise<T | undefined> => {
    try {
      if (await settlesWithin(RECORDS_TIMEOUT_MS, task)) return await task;
      throw new VirtxError("timeout", msg`${safe(SHARED_ROOT)} does not answer`);
    } catch (error) {
      if (isDefect(error)) throw error;
      errors.push(errorMessage(error));
    }
  };
  const before = await attempt(records.read(path)) ?? [];
  const outcome = await checkPool(path, hosts, isBackupsOnly);
  const fileSystems = await fileSystemsOf(path, outcome, hosts);
  const old = before.filter((record) =>
    path === SHARED_ROOT || fileSystems.some((one) => isAbout(record, one))
  );
  const earlier = old.flatMap(({ failures }) => failures);
  const standing = earlier.filter((failure) => !isSuperseded(failure, outcome));
  // Local pools differ between hosts by design, and a path where nothing is mounted is no pool.
  const found = path === SHARED_ROOT || outcome.isShared ? outcome.failures : [];
  if (found.length > 0 || standing.length < earlier.length) {
    const failures = worstPerHost([...standing, ...found]);
    const known = distinct([...fileSystems, ...standing.length > 0 ? old.flatMap(identifiedIn) : []]);
    await attempt(records.replace(path, old, { fileSystems: known, failures }));
    const reached = outcome.verdicts.filter(({ verdict }) => verdict !== "unknown").map(({ host }) => host);
    await hosts.ask(reached, { step: "reload", path, check: crypto.randomUUID() });
  }
  if (errors.length === 0) return outcome.verdicts;
  const warning = {
    code: "not_recorded",
    message: `the result could not be stored: ${errors[0]}; check again`,
  };
  return outcome.verdicts.map((verdict) => ({ ...verdict, warnings: [...verdict.warnings, warning] }));
}

/** What the hosts have mounted. A file system that has missed locks gets an ID, since it will be refused. */
async function fileSystemsOf(
  path: string,
  { fileSystems, failures }: CheckOutcome,
  hosts: CheckedHosts,
): Promise<readonly FileSystemIdentity[]> {
  const involved = new Set(failures.flatMap((one) => one.missesLocks ? [one.host, ...one.peers] : []));
  if (involved.size === 0 || path === SHARED_ROOT) return distinct([...fileSystems.values()]);
  const answers = await hosts.ask([...involved], { step: "identify", path, check: crypto.randomUUID() });
  const identified = [...answers.values()].flatMap((answer) =>
    typeof answer === "object" && answer.filesystem?.id !== undefined ? [answer.filesystem] : []
  );
  const others = [...fileSystems.values()].filter(({ id }) => id !== undefined || identified.length === 0);
  return distinct([...identified, ...others]);
}

/** The file systems of a record that have an ID, including those of hosts that are down now. */
function identifiedIn({ fileSystems }: CheckRecord): readonly FileSystemIdentity[] {
  return fileSystems.filter(({ id }) => id !== undefined);
}

function distinct(fileSystems: readonly FileSystemIdentity[]): readonly FileSystemIdentity[] {
  return [...new Map(fileSystems.map((one) => [one.id ?? one.source, one])).values()];
}

/**
 * Whether a check replaces an earlier failure. That needs a conclusive result of all hosts that had a part in
 * it. For missed locks they must have passed: a host that cannot write has tried no lock.
 */
function isSuperseded(failure: HostFailure, { verdicts, failures }: CheckOutcome): boolean {
  const passed = new Set(verdicts.filter(({ verdict }) => verdict === "ok").map(({ host }) => host));
  if (passed.size === verdicts.length) return true;
  const involved = [failure.host, ...failure.peers];
  if (failure.missesLocks) return involved.every((host) => passed.has(host));
  return involved.every((host) =>
    passed.has(host) || failures.some((one) => one.host === host) ||
    verdicts.every((one) => one.host !== host)
  );
}
