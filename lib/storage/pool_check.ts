// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostFailure } from "../model/storage/pool.ts";
import { listed } from "../std/listed.ts";
import { type HostVerdict, LOCKS_TRIED, type PoolFindings, type PoolStep } from "../wire/pool_checks.ts";
import type { FileSystemIdentity } from "./failed_checks.ts";
import { sameClientWarnings } from "./nfs_client.ts";

/** What hosts have answered to a step, by their UUIDs. A text says why a host has not. */
export type StepAnswers = ReadonlyMap<string, PoolFindings | string>;

/** The hosts of a check. */
export interface CheckedHosts {
  /** The names of all hosts, by their UUIDs. */
  readonly names: ReadonlyMap<string, string>;
  /** Whether the pool may be a local one, which only some hosts have, and each for itself. */
  readonly mayBeLocal?: boolean;
  /** Has these hosts carry out a step. */
  ask(hosts: readonly string[], step: PoolStep): Promise<StepAnswers>;
}

/** What a check has found. */
export interface CheckOutcome {
  /** Of all hosts, by name. A local pool has none of the hosts that have never had it. */
  readonly verdicts: readonly HostVerdict[];
  /** What is proved. A host that is down or has timed out proves nothing, whatever its verdict is. */
  readonly failures: readonly HostFailure[];
  /** What the hosts have mounted, by their UUIDs. */
  readonly fileSystems: ReadonlyMap<string, FileSystemIdentity>;
  /** Whether its type is one for several hosts, or one host has found the file of another. */
  readonly isShared: boolean;
}

/** A problem of a host that only shows in comparison with others. */
interface Mismatch {
  readonly problem: string;
  readonly peers: readonly string[];
}

/** A host that has written its file, and looked for those of the others. */
interface Witness extends Pick<PoolFindings, "seen" | "tried"> {
  readonly host: string;
  readonly name: string;
  readonly token: string;
}

/** Checks a pool on all hosts, see PoolProbe. Backups do not rely on file locks. */
export async function checkPool(
  path: string,
  hosts: CheckedHosts,
  isBackupsOnly: boolean = false,
): Promise<CheckOutcome> {
  const check = crypto.randomUUID();
  const all = [...hosts.names.keys()];
  const written = await hosts.ask(all, {
    step: "write",
    path,
    check,
    ...isBackupsOnly && { backups_only: true },
  });
  const answering = all.filter((host) => findingsOf(written, host) !== undefined);
  const writers = all.filter((host) => findingsOf(written, host)?.token !== undefined);
  let compared: StepAnswers;
  let ended: StepAnswers;
  try {
    compared = await hosts.ask(writers, { step: "compare", path, check });
  } finally {
    ended = await hosts.ask(answering, { step: "end", path, check });
  }
  return outcomeOf(path, hosts, { written, compared, ended }, isBackupsOnly);
}

function findingsOf(answers: StepAnswers, host: string): PoolFindings | undefined {
  const answer = answers.get(host);
  return typeof answer === "string" ? undefined : answer;
}

function outcomeOf(
  path: string,
  { names, mayBeLocal }: CheckedHosts,
  { written, compared, ended }: Readonly<Record<"written" | "compared" | "ended", StepAnswers>>,
  isBackupsOnly: boolean,
): CheckOutcome {
  const byName = [...names].sort(([, a], [, b]) => a < b ? -1 : 1);
  const witnesses = byName.flatMap(([host, name]): Witness[] => {
    const [{ token } = {}, second] = [findingsOf(written, host), findingsOf(compared, host)];
    return token === undefined || !second || second.problems.length > 0
      ? []
      : [{ ...second, host, name, token }];
  });
  const isShared = byName.some(([host]) => findingsOf(written, host)?.shared) ||
    witnesses.some(({ tried }) => tried.length > 0);
  const isLocal = mayBeLocal === true && !isShared;
  const concerned = byName.filter(([host]) => !isLocal || !findingsOf(written, host)?.absent);
  const apart = otherStorage(path, isLocal ? [] : witnesses);
  const unlocked = unseenLocks(path, isBackupsOnly ? [] : witnesses);
  const clients = Map.groupBy(byName, ([host]) => findingsOf(written, host)?.client);
  // A host that was killed during the check has dropped its lock, so missing that lock proves nothing.
  const hasKeptLock = (host: string): boolean => {
    const last = findingsOf(ended, host);
    return last !== undefined && last.expired !== true;
  };
  const ts = Date.now();
  const failures: HostFailure[] = [];
  const verdicts = concerned.map(([host, name]): HostVerdict => {
    const answers = [written.get(host), compared.get(host)];
    const silence = answers.filter((answer) => typeof answer === "string");
    const { latency, client, warnings = [] } = findingsOf(written, host) ?? {};
    const twins = client === undefined ? [] : (clients.get(client) ?? []).filter(([other]) => other !== host);
    const own = answers.filter((answer) => typeof answer === "object");
    const sameClient = sameClientWarnings(path, client ?? "", listed(twins.map(([, name]) => name)))
      .map(({ message }): Mismatch => ({ problem: message, peers: twins.map(([twin]) => twin) }));
    const stranger = apart.get(host);
    const missed = unlocked.get(host);
    const mismatches = [stranger, missed, ...sameClient].filter((one) => one !== undefined);
    const problems = [...own.flatMap((one) => one.problems), ...mismatches.map(({ problem }) => problem)];
    const holders = missed?.peers.filter(hasKeptLock) ?? [];
    const missesLocks = holders.length > 0;
    const proved = mismatches.filter((one) => one !== missed || missesLocks);
    const provedProblems = [
      ...own.flatMap((one) => one.conclusive ? one.problems : []),
      ...proved.map(({ problem }) => problem),
    ];
    if (provedProblems.length > 0) {
      const peers = missesLocks ? holders : proved.flatMap(({ peers }) => peers).slice(0, LOCKS_TRIED);
      failures.push({ host, name, ts, problems: provedProblems, peers, missesLocks });
    }
    return {
      host,
      name,
      verdict: problems.length > 0 ? "failed" : silence.length > 0 ? "unknown" : "ok",
      problems: [...problems, ...silence],
      warnings,
      ...(latency !== undefined && { latency }),
    };
  });
  const fileSystems = new Map(byName.flatMap(([host]) => {
    const mounted = findingsOf(written, host)?.filesystem;
    return mounted === undefined ? [] : [[host, mounted] as const];
  }));
  return { verdicts, failures, fileSystems, isShared };
}

/**
 * Finds the hosts that do not have the storage of most others, and returns the problem of each. If no storage
 * has more hosts than all others, each host is told.
 */
function otherStorage(path: string, witnesses: readonly Witness[]): ReadonlyMap<string, Mismatch> {
  // A host is only believed as far as others confirm it: they have to find its file, too.
  const seen = new Map(witnesses.map(({ host, seen }) => [host, new Set(seen)]));
  const meet = (a: Witness, b: Witness) => seen.get(a.host)?.has(b.token) && seen.get(b.host)?.has(a.token);
  const strangers = new Map(witnesses.map((one) => [one, witnesses.filter((other) => !meet(one, other))]));
  const count = (one: Witness) => strangers.get(one)?.length ?? 0;
  return new Map(witnesses.flatMap((one) => {
    const others = strangers.get(one) ?? [];
    if (others.every((other) => count(other) > count(one))) return [];
    const names = listed(others.map(({ name }) => name));
    const problem =
      `${path} is not the same storage as on ${names}: the files of one are missing on the other`;
    return [[one.host, { problem, peers: others.map(({ host }) => host) }]];
  }));
}

/** Finds the hosts that miss the locks of others. A host that sees no lock at all is the cause, if any is. */
function unseenLocks(path: string, witnesses: readonly Witness[]): ReadonlyMap<string, Mismatch> {
  const byToken = new Map(witnesses.map((one) => [one.token, one]));
  const isBlind = ({ tried }: Witness) => tried.every(({ locked }) => !locked);
  return new Map(witnesses.flatMap((one) => {
    const missed = one.tried.flatMap(({ token, locked }) => locked ? [] : byToken.get(token) ?? [])
      .filter((other) => isBlind(one) || !isBlind(other));
    if (missed.length === 0) return [];
    const problem =
      `it does not see the locks of ${listed(missed.map(({ name }) => name).sort())} in ${path}, ` +
      "so QEMU does not notice if both use one disk";
    return [[one.host, { problem, peers: missed.map(({ host }) => host) }]];
  }));
}
