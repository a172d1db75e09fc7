// SPDX-License-Identifier: GPL-2.0-or-later
import type { CommandOutput } from "../../../scripts/command.ts";
import { Deadline } from "../../../scripts/deadline.ts";
import { EXECUTABLE } from "../../../scripts/executable.ts";
import { stderr } from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { CliHost, DESK } from "../../lab/support/cli_host.ts";
import { LabCluster } from "../../lab/support/lab_cluster.ts";
import { untilJoined } from "../../lab/support/leased_lab.ts";
import { TestLab } from "../../lab/support/test_lab.ts";
import { TwoSites } from "../../lab/support/two_sites.ts";
import { upgraded } from "./accepted_differences.ts";
import { DAY_LINES } from "./day_lines.ts";
import { recording } from "./recordings.ts";
import { SESSION_LINES } from "./session_lines.ts";
import { shapeOf } from "./shape.ts";
import { AT_B, HANDED_OVER, SITE_LINES } from "./site_lines.ts";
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

/** A cluster of one host has nobody to agree with. */
const ALONE: Desk["cluster"] = { agreed: () => Promise.resolve() };

/** Two clusters of one host each. */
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
    cluster: ALONE,
  };
}

/** Daemon flags for a session, so that statistics arrive soon. */
const SESSION_FLAGS: readonly string[] = ["--sample-interval", "1s"];

/** Lines that only read. Their output can lag behind a change, by gossip or sampling. */
const READS =
  /^virtx (\w+ ){0,2}(list|get|log|top|status|verify|inventory|explain|plan|audit|disks|check)\b|^virtx (storage (files|kept)|(remote|vault) vms|remote overview|vm diagnose|search|report -o)|--dry-run|\/metrics$/;
const LAG_MS = 30_000;

/** A field's type implies that the field exists. */
function isImplied(fact: string, facts: readonly string[]): boolean {
  return facts.some((other) => other.startsWith(`${fact}: `));
}

/** Shell lines that are recorded of a release, and the lab that they run on. */
export interface Script {
  /** Of its recording, without ".json". */
  readonly name: "session" | "sites" | "day" | "teams";
  readonly lines: readonly string[];
  /** How long an output may take to settle after a change. */
  readonly settleMs: number;
  start(held: AsyncDisposableStack, executable: string): Promise<Desk>;
}

export const SCRIPTS: readonly Script[] = [
  { name: "session", lines: SESSION_LINES, settleMs: 2_500, start: twoHosts },
  { name: "sites", lines: SITE_LINES, settleMs: 2_500, start: twoSites },
  { name: "day", lines: DAY_LINES, settleMs: 0, start: oneHost },
  { name: "teams", lines: TEAM_LINES, settleMs: 0, start: oneHost },
];

async function twoHosts(held: AsyncDisposableStack, executable: string): Promise<Desk> {
  const lab = held.use(await TestLab.up({ hosts: 2, sanlock: true }));
  const cluster = held.use(await LabCluster.start(lab, { executable, args: SESSION_FLAGS }));
  await untilJoined(cluster);
  return await CliHost.set(cluster);
}

async function twoSites(held: AsyncDisposableStack, executable: string): Promise<Desk> {
  return deskOf(held.use(await TwoSites.up(2, { executable })));
}

async function oneHost(held: AsyncDisposableStack, executable: string): Promise<Desk> {
  const lab = held.use(await TestLab.up({ hosts: 1 }));
  const desk = await CliHost.set(held.use(await LabCluster.start(lab, { executable })));
  return { sh: (line) => desk.sh(line), cluster: ALONE };
}

/** What a program would miss in an output. */
function missing({ line, code, shape }: Exchange, now: CommandOutput): string[] {
  if (now.code !== code) return [`${line}: exits with ${now.code} instead of ${code}`];
  const facts = new Set(shapeOf(now.stdout));
  return shape.filter((fact) => !facts.has(fact)).map((fact) => `${line}: lacks ${fact}`);
}

/** Runs a recorded line. One that only reads is repeated for up to `lagMs`, until it is as expected. */
async function rerun(
  desk: Desk,
  exchange: Exchange,
  lagMs: number,
  accepted: readonly string[] = [],
): Promise<CommandOutput> {
  const deadline = new Deadline(READS.test(exchange.line) ? lagMs : 0);
  for (;; await sleep(500)) {
    const now = await desk.sh(upgraded(exchange.line));
    if (missing(exchange, now).every((lack) => accepted.includes(lack)) || deadline.remainingMs <= 0) {
      return now;
    }
  }
}

/** Runs a script with the executable of a release, on a new lab. */
export async function record(
  { name, lines, settleMs, start }: Script,
  executable: string,
): Promise<Exchange[]> {
  await using held = new AsyncDisposableStack();
  const desk = await start(held, executable);
  const earlier = settleMs > 0 ? recording<readonly Exchange[]>(`${name}.json`) : [];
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

/** The recorded jobs run at 2:30, and would then block the lines that change their VMs. */
async function outwaitNightlyJobs(line: string): Promise<void> {
  if (!line.includes("--schedule 2:30")) return;
  const remainingMs = new Date().setHours(2, 31, 0) - Date.now();
  if (remainingMs > 0 && remainingMs < 10 * 60_000) await sleep(remainingMs);
}

/**
 * Runs the previous release's recording of a script with this version, and returns what a program would miss.
 * @param accepted differences that are not waited out
 */
export async function replay({ name, start }: Script, accepted: readonly string[]): Promise<string[]> {
  await using held = new AsyncDisposableStack();
  const desk = await start(held, EXECUTABLE);
  const breaks: string[] = [];
  let lagMs = LAG_MS;
  for (const exchange of recording<readonly Exchange[]>(`${name}.json`)) {
    await outwaitNightlyJobs(exchange.line);
    await desk.cluster.agreed();
    const now = await rerun(desk, exchange, lagMs, accepted);
    const lacks = missing(exchange, now);
    breaks.push(...lacks);
    if (lacks.every((lack) => accepted.includes(lack))) continue;
    stderr.write(`${exchange.line}\n${now.stderr}${now.stdout.slice(0, 2_000)}`);
    lagMs = 0; // the test has failed, and later lines may never match
  }
  return breaks;
}
