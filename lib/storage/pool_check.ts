// SPDX-License-Identifier: GPL-2.0-or-later
import { listed } from "../std/listed.ts";
import type { HostVerdict, PoolFindings, PoolStep } from "../wire/pool_checks.ts";
import { sameClientWarnings } from "./nfs_client.ts";

/** What hosts have answered to a step, by their UUIDs. A text says why a host has not. */
export type StepAnswers = ReadonlyMap<string, PoolFindings | string>;

/** The hosts of a check. */
export interface CheckedHosts {
  /** The names of all hosts, by their UUIDs. */
  readonly names: ReadonlyMap<string, string>;
  /** Has these hosts carry out a step. */
  ask(hosts: readonly string[], step: PoolStep): Promise<StepAnswers>;
}

/** A host that has written its file, and looked for those of the others. */
interface Witness extends Pick<PoolFindings, "seen" | "tried"> {
  readonly host: string;
  readonly name: string;
  readonly token: string;
}

/** Checks a pool on all hosts, see PoolProbe. Returns their verdicts by name. */
export async function checkPool(path: string, hosts: CheckedHosts): Promise<HostVerdict[]> {
  const check = crypto.randomUUID();
  const all = [...hosts.names.keys()];
  const written = await hosts.ask(all, { step: "write", path, check });
  const answering = all.filter((host) => findingsOf(written, host) !== undefined);
  const writers = all.filter((host) => findingsOf(written, host)?.token !== undefined);
  try {
    return verdicts(path, hosts.names, written, await hosts.ask(writers, { step: "compare", path, check }));
  } finally {
    await hosts.ask(answering, { step: "end", path, check });
  }
}

function findingsOf(answers: StepAnswers, host: string): PoolFindings | undefined {
  const answer = answers.get(host);
  return typeof answer === "string" ? undefined : answer;
}

function verdicts(
  path: string,
  names: CheckedHosts["names"],
  written: StepAnswers,
  compared: StepAnswers,
): HostVerdict[] {
  const byName = [...names].sort(([, a], [, b]) => a < b ? -1 : 1);
  const witnesses = byName.flatMap(([host, name]): Witness[] => {
    const [{ token } = {}, second] = [findingsOf(written, host), findingsOf(compared, host)];
    return token === undefined || !second || second.problems.length > 0
      ? []
      : [{ ...second, host, name, token }];
  });
  const [apart, unlocked] = [otherStorage(path, witnesses), unseenLocks(path, witnesses)];
  const clients = Map.groupBy(byName, ([host]) => findingsOf(written, host)?.client);
  return byName.map(([host, name]) => {
    const answers = [written.get(host), compared.get(host)];
    const silence = answers.filter((answer) => typeof answer === "string");
    const { latency, client, warnings = [] } = findingsOf(written, host) ?? {};
    const twins = client === undefined ? [] : (clients.get(client) ?? []).filter(([other]) => other !== host);
    const problems = [
      ...answers.flatMap((answer) => typeof answer === "object" ? answer.problems : []),
      ...[apart.get(host), unlocked.get(host)].filter((problem) => problem !== undefined),
      ...sameClientWarnings(path, client ?? "", listed(twins.map(([, name]) => name))).map(({ message }) =>
        message
      ),
    ];
    return {
      host,
      name,
      verdict: problems.length > 0 ? "failed" : silence.length > 0 ? "unknown" : "ok",
      problems: [...problems, ...silence],
      warnings,
      ...(latency !== undefined && { latency }),
    };
  });
}

/**
 * Finds the hosts that do not have the storage of most others, and returns the problem of each. If no storage
 * has more hosts than all others, each host is told.
 */
function otherStorage(path: string, witnesses: readonly Witness[]): ReadonlyMap<string, string> {
  // A host is only believed as far as others confirm it: they have to find its file, too.
  const seen = new Map(witnesses.map(({ host, seen }) => [host, new Set(seen)]));
  const meet = (a: Witness, b: Witness) => seen.get(a.host)?.has(b.token) && seen.get(b.host)?.has(a.token);
  const strangers = new Map(witnesses.map((one) => [one, witnesses.filter((other) => !meet(one, other))]));
  const count = (one: Witness) => strangers.get(one)?.length ?? 0;
  return new Map(witnesses.flatMap((one) => {
    const others = strangers.get(one) ?? [];
    if (others.every((other) => count(other) > count(one))) return [];
    const names = listed(others.map(({ name }) => name));
    return [[
      one.host,
      `${path} is not the same storage as on ${names}: the files of one are missing on the other`,
    ]];
  }));
}

/** Finds the hosts that miss the locks of others. A host that sees no lock at all is the cause, if any is. */
function unseenLocks(path: string, witnesses: readonly Witness[]): ReadonlyMap<string, string> {
  const byToken = new Map(witnesses.map((one) => [one.token, one]));
  const isBlind = ({ tried }: Witness) => tried.every(({ locked }) => !locked);
  return new Map(witnesses.flatMap((one) => {
    const missed = one.tried.flatMap(({ token, locked }) => locked ? [] : byToken.get(token) ?? [])
      .filter((other) => isBlind(one) || !isBlind(other));
    if (missed.length === 0) return [];
    const problem = `it does not see the locks of ${
      listed(missed.map(({ name }) => name).sort())
    } in ${path}, ` +
      "so QEMU does not notice if both use one disk";
    return [[one.host, problem]];
  }));
}
