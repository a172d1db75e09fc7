// SPDX-License-Identifier: GPL-2.0-or-later
import type { CommandOutput } from "../../../scripts/command.ts";
import { Deadline } from "../../../scripts/deadline.ts";
import { stderr } from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { CliHost } from "../../lab/support/cli_host.ts";
import { LabCluster } from "../../lab/support/lab_cluster.ts";
import { untilJoined } from "../../lab/support/leased_lab.ts";
import { TestLab } from "../../lab/support/test_lab.ts";
import { TwoSites } from "../../lab/support/two_sites.ts";
import { APPLY_LINES, DAY_LINES, HARMLESS_LINES } from "./day_lines.ts";
import { FIRST_RELEASE, isSince } from "./recordings.ts";
import {
  AT_B,
  COMMON_LINES,
  FIRST_LINES,
  FOURTH_LINES,
  LATER_LINES,
  SITE_LINES,
  THIRD_LINES,
} from "./session_lines.ts";
import { shapeOf } from "./shape.ts";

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
export function deskOf(sites: TwoSites): Desk {
  return {
    sh: (line) => sites.desk(line.endsWith(AT_B) ? 2 : 1).sh(line),
    cluster: { agreed: () => Promise.resolve() },
  };
}

/** Daemon flags for a session, so that statistics arrive soon. */
export const SESSION_FLAGS: readonly string[] = ["--sample-interval", "1s"];

/** Lines that only read. Their output can lag behind a change, by gossip or sampling. */
const READS =
  /^virtx (\w+ ){0,2}(list|get|log|top|status|verify|inventory|explain|plan|audit|disks|check)\b|^virtx storage files|--dry-run|\/metrics$/;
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
  ]);
}

/** Runs the lines of replication with the executable of a release, on a new lab. */
export async function recordSites(executable: string): Promise<Exchange[]> {
  await using sites = await TwoSites.up(2, { executable });
  return await record(deskOf(sites), SITE_LINES);
}

/** Runs the lines of day_lines.ts with the executable of a release, on a new lab. */
export async function recordDay(release: string, executable: string): Promise<Exchange[]> {
  await using lab = await TestLab.up({ hosts: 1, certified: true });
  await using cluster = await LabCluster.start(lab, { executable });
  const lines = [
    ...DAY_LINES,
    ...isSince(release, "0.3.0") ? APPLY_LINES : [],
    ...release === "0.3.0" ? [] : HARMLESS_LINES,
  ];
  return await record(await CliHost.set(cluster), lines, 0);
}

async function record(desk: Desk, lines: readonly string[], settleMs = 2_500): Promise<Exchange[]> {
  const session: Exchange[] = [];
  for (const line of lines) {
    await desk.cluster.agreed();
    // Record the settled output, which a replay can wait for.
    if (READS.test(line) && !READS.test(session.at(-1)?.line ?? "")) await sleep(settleMs);
    const { code, stdout, stderr: reason } = await desk.sh(line);
    // A mistake in a line would be recorded as a promise.
    if (code !== 0) stderr.write(`Recorded exit code ${code} for: ${line}\n${reason}`);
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
async function outwaitNightlyJobs(): Promise<void> {
  const remainingMs = new Date().setHours(2, 31, 0) - Date.now();
  if (remainingMs > 0 && remainingMs < 10 * 60_000) await sleep(remainingMs);
}

/**
 * Runs a recorded session again, and returns what a program would miss.
 * @param prelude shell commands before each line
 */
export async function replay(desk: Desk, session: readonly Exchange[], prelude = ""): Promise<string[]> {
  const breaks: string[] = [];
  for (const { line, code, shape } of session) {
    if (line.includes("--schedule 2:30")) await outwaitNightlyJobs();
    await desk.cluster.agreed();
    const deadline = new Deadline(READS.test(line) && breaks.length === 0 ? LAG_MS : 0);
    for (;; await sleep(500)) {
      const now = await desk.sh(prelude + line);
      const facts = new Set(shapeOf(now.stdout));
      const problems = now.code === code
        ? shape.filter((fact) => !facts.has(fact)).map((fact) => `lacks ${fact}`)
        : [`exits with ${now.code} instead of ${code}: ${now.stderr}${now.stdout}`];
      if (problems.length > 0 && deadline.remainingMs > 0) continue;
      breaks.push(...problems.map((problem) => `${line}: ${problem}`));
      break;
    }
  }
  return breaks;
}
