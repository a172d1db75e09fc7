// SPDX-License-Identifier: GPL-2.0-or-later
import type { CommandOutput } from "../../../scripts/command.ts";
import { Deadline } from "../../../scripts/deadline.ts";
import { stderr } from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { CliHost, DESK } from "../../lab/support/cli_host.ts";
import { LabCluster } from "../../lab/support/lab_cluster.ts";
import { untilJoined } from "../../lab/support/leased_lab.ts";
import { TestLab } from "../../lab/support/test_lab.ts";
import { TwoSites } from "../../lab/support/two_sites.ts";
import { APPLY_LINES, DAY_LINES, FIFTH_DAY_LINES, HARMLESS_LINES } from "./day_lines.ts";
import { FIRST_RELEASE, isSince, recordings } from "./recordings.ts";
import {
  COMMON_LINES,
  FIFTH_LINES,
  FIRST_LINES,
  FOURTH_LINES,
  LATER_LINES,
  SEVENTH_LINES,
  SIXTH_LINES,
  THIRD_LINES,
} from "./session_lines.ts";
import { shapeOf } from "./shape.ts";
import {
  AT_B,
  FIFTH_SITE_LINES,
  HANDED_OVER,
  SEVENTH_SITE_LINES,
  SITE_LINES,
  SIXTH_SITE_LINES,
} from "./site_lines.ts";
import { TEAM_LINES } from "./team_lines.ts";

/** A shell line, with the exit code and the shape of the output that a release gave. */
export interface Exchange {
  readonly line: string;
  readonly code: number;
  readonly shape: readonly string[];
}

/** Where lines run. */
interface Desk {
  sh(line: string): Promise<CommandOutput>;
  readonly cluster: { agreed(): Promise<unknown> };
}

/** Two clusters of one host each, which have nobody to agree with. */
export function deskOf(sites: Pick<TwoSites, "desk">): Desk {
  return {
    sh: async (line) => {
      const [here, there] = line.endsWith(AT_B) ? [2, 1] : [1, 2];
      const output = await sites.desk(here).sh(line);
      if (line.includes(`> ${HANDED_OVER}`)) {
        const stdin = await sites.desk(here).must(`cat ${HANDED_OVER}`);
        await sites.desk(there).host.exec(["tee", `${DESK}/${HANDED_OVER}`], { stdin });
      }
      return output;
    },
    cluster: { agreed: () => Promise.resolve() },
  };
}

/** Daemon flags for a session, so that statistics arrive soon. */
export const SESSION_FLAGS: readonly string[] = ["--sample-interval", "1s"];

/** Lines that only read. Their output can lag behind a change, by gossip or sampling. */
const READS =
  /^virtx (\w+ ){0,2}(list|get|log|top|status|verify|inventory|explain|plan|audit|disks|check)\b|^virtx (storage (files|kept)|(remote|vault) vms|remote overview|vm diagnose|search|report -o)|--dry-run|\/metrics$/;
const LAG_MS = 30_000;

/** A field's type implies that the field exists. */
function isImplied(fact: string, facts: readonly string[]): boolean {
  return facts.some((other) => other.startsWith(`${fact}: `));
}

/** Runs the session with the executable of a release, on a new lab. */
export async function recordSession(release: string, executable: string): Promise<Exchange[]> {
  const isFirst = release === FIRST_RELEASE;
  await using lab = await TestLab.up({ hosts: 2, certified: !isFirst, sanlock: !isFirst });
  await using cluster = await LabCluster.start(lab, { executable, args: SESSION_FLAGS });
  if (!isFirst) await untilJoined(cluster);
  return await record(await CliHost.set(cluster), [
    ...COMMON_LINES,
    ...isFirst ? FIRST_LINES : LATER_LINES,
    ...isSince(release, "0.3.0") ? THIRD_LINES : [],
    ...isSince(release, "0.4.0") ? FOURTH_LINES : [],
    ...isSince(release, "0.5.0") ? FIFTH_LINES : [],
    ...isSince(release, "0.6.0") ? SIXTH_LINES : [],
    ...isSince(release, "0.7.0") ? SEVENTH_LINES : [],
  ], previous(release, "session.json"));
}

/** Runs the lines of replication with the executable of a release, on a new lab. */
export async function recordSites(release: string, executable: string): Promise<Exchange[]> {
  await using sites = await TwoSites.up(2, { executable });
  const lines = [
    ...SITE_LINES,
    ...isSince(release, "0.5.0") ? FIFTH_SITE_LINES : [],
    ...isSince(release, "0.6.0") ? SIXTH_SITE_LINES : [],
    ...isSince(release, "0.7.0") ? SEVENTH_SITE_LINES : [],
  ];
  return await record(deskOf(sites), lines, previous(release, "sites.json"));
}

/** Runs the lines of day_lines.ts with the executable of a release, on a new lab. */
export async function recordDay(release: string, executable: string): Promise<Exchange[]> {
  await using lab = await TestLab.up({ hosts: 1, certified: true });
  await using cluster = await LabCluster.start(lab, { executable });
  const lines = [
    ...DAY_LINES,
    ...isSince(release, "0.3.0") ? APPLY_LINES : [],
    ...release === "0.3.0" ? [] : HARMLESS_LINES,
    ...isSince(release, "0.5.0") ? FIFTH_DAY_LINES : [],
  ];
  return await record(await CliHost.set(cluster), lines, [], 0);
}

/** Runs the lines of team_lines.ts with the executable of a release, on a new lab. */
export async function recordTeams(executable: string): Promise<Exchange[]> {
  await using lab = await TestLab.up({ hosts: 1, certified: true });
  await using cluster = await LabCluster.start(lab, { executable });
  return await record(await CliHost.set(cluster), TEAM_LINES, [], 0);
}

/** The recording that the one of a release should cover. That of the first release is always replayed. */
function previous(release: string, file: string): readonly Exchange[] {
  const isEarlier = (other: string): boolean => other !== FIRST_RELEASE && !isSince(other, release);
  return recordings<readonly Exchange[]>(file).findLast(([other]) => isEarlier(other))?.[1] ?? [];
}

/** What a program would miss in an output. */
function missing({ line, code, shape }: Exchange, now: CommandOutput): string[] {
  if (now.code !== code) {
    return [`${line}: exits with ${now.code} instead of ${code}: ${now.stderr}${now.stdout}`];
  }
  const facts = new Set(shapeOf(now.stdout));
  return shape.filter((fact) => !facts.has(fact)).map((fact) => `${line}: lacks ${fact}`);
}

/** Runs a recorded line. One that only reads is repeated for up to `lagMs`, until nothing is missing. */
async function rerun(desk: Desk, exchange: Exchange, lagMs: number, prelude = ""): Promise<CommandOutput> {
  const deadline = new Deadline(READS.test(exchange.line) ? lagMs : 0);
  for (;; await sleep(500)) {
    const now = await desk.sh(prelude + exchange.line);
    if (missing(exchange, now).length === 0 || deadline.remainingMs <= 0) return now;
  }
}

async function record(
  desk: Desk,
  lines: readonly string[],
  earlier: readonly Exchange[],
  settleMs = 2_500,
): Promise<Exchange[]> {
  const session: Exchange[] = [];
  for (const [at, line] of lines.entries()) {
    await outwaitNightlyJobs(line);
    await desk.cluster.agreed();
    // Record the settled output, which a replay can wait for.
    if (READS.test(line) && !READS.test(session.at(-1)?.line ?? "")) await sleep(settleMs);
    const promised = earlier[at]?.line === line ? earlier[at] : undefined;
    const output = promised ? await rerun(desk, promised, LAG_MS) : await desk.sh(line);
    for (const lack of promised ? missing(promised, output) : []) stderr.write(`Not covered: ${lack}\n`);
    const { code, stdout, stderr: reason } = output;
    // A mistake in a line would be recorded as a promise.
    if (code !== 0 && !promised) stderr.write(`Recorded exit code ${code} for: ${line}\n${reason}`);
    const facts = shapeOf(stdout);
    session.push({ line, code, shape: facts.filter((fact) => !isImplied(fact, facts)) });
  }
  return session;
}

/** Whether a replay of `later` runs the lines of `earlier` first, and checks all that it promises. */
export function covers(later: readonly Exchange[], earlier: readonly Exchange[]): boolean {
  return earlier.every(({ line, code, shape }, at) => {
    const again = later[at];
    return again?.line === line && again.code === code &&
      shape.every((fact) => again.shape.includes(fact) || isImplied(fact, again.shape));
  });
}

/** The recorded jobs run at 2:30, and would then block the lines that change their VMs. */
async function outwaitNightlyJobs(line: string): Promise<void> {
  if (!line.includes("--schedule 2:30")) return;
  const remainingMs = new Date().setHours(2, 31, 0) - Date.now();
  if (remainingMs > 0 && remainingMs < 10 * 60_000) await sleep(remainingMs);
}

/**
 * Runs a recorded session again, and returns what a program would miss.
 * @param prelude shell commands before each line
 */
export async function replay(desk: Desk, session: readonly Exchange[], prelude = ""): Promise<string[]> {
  const breaks: string[] = [];
  for (const exchange of session) {
    await outwaitNightlyJobs(exchange.line);
    await desk.cluster.agreed();
    const now = await rerun(desk, exchange, breaks.length === 0 ? LAG_MS : 0, prelude);
    breaks.push(...missing(exchange, now));
  }
  return breaks;
}
