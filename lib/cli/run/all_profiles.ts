// SPDX-License-Identifier: GPL-2.0-or-later
/** `--all-profiles`: runs a list command against the clusters of all profiles at once. */
import { orFailure, VirtxError } from "../../model/error.ts";
import { learnAuthorities } from "../config/authorities.ts";
import { configPath } from "../config/paths.ts";
import { readProfiles } from "../config/profiles.ts";
import { openCluster } from "../config/servers.ts";
import type { Context, Runner } from "../core/command.ts";
import { ExitCode, exitCodeOf } from "../core/exit_code.ts";
import { shortFailure } from "../core/failure.ts";
import type { Input } from "../core/input.ts";
import { Interrupted } from "../core/interrupts.ts";
import { printJoined, ProfileList } from "../output/profile_lists.ts";
import { sanitize } from "../output/sanitize.ts";
import { Terminal } from "../output/terminal.ts";

/** How long a cluster may keep the others' rows waiting, unless --timeout is given. */
const ANSWER_MS = 10_000;

interface Outcome {
  readonly list: ProfileList;
  readonly failure: VirtxError | undefined;
}

export async function listAllProfiles(runner: Runner, context: Context, input: Input): Promise<ExitCode> {
  const profiles = await profileNames(context, input);
  using held = new DisposableStack();
  const late = new AbortController();
  if (context.options.timeoutMs === undefined) {
    const error = new VirtxError("timeout", `No answer within ${ANSWER_MS / 1000} s; see --timeout`);
    held.adopt(setTimeout(() => late.abort(error), ANSWER_MS), clearTimeout);
  }
  const limited = { ...context, signal: AbortSignal.any([context.signal, late.signal]) };
  // All are opened before any is asked: the first TLS connection settles whether public CAs are trusted.
  const queries = await Promise.all(
    profiles.map((profile) => prepare(profile, limited, held)),
  );
  const outcomes = await Promise.all(queries.map((query) => query(runner, input)));
  if (context.signal.reason instanceof Interrupted) throw context.signal.reason;
  return await report(context, outcomes);
}

async function profileNames({ env }: Context, input: Input): Promise<readonly string[]> {
  const other = ["profile", "server"].find((flag) => input.flag(flag));
  if (other) throw new VirtxError("invalid", `Use --all-profiles or --${other}, not both`);
  const path = configPath(env);
  const { profiles } = await readProfiles(path);
  if (profiles.size > 0) return [...profiles.keys()].sort();
  throw new VirtxError("bad_configuration", `${path} has no profiles; add one with virtx login`);
}

/** Opens the cluster of a profile, and returns the function that asks it. */
async function prepare(
  profile: string,
  context: Context,
  held: DisposableStack,
): Promise<(runner: Runner, input: Input) => Promise<Outcome>> {
  const { env, version, signal } = context;
  const choice = { servers: undefined, profile, env };
  const err = prefixed(context.err, `${sanitize(profile)}: `);
  const list = new ProfileList(profile, context.printer);
  const onWarning = (text: string): void => err.line(sanitize(text));
  const cluster = await orFailure(openCluster({ ...choice, version, signal, renews: true, onWarning }));
  if (!(cluster instanceof VirtxError)) held.use(cluster.server);
  return async (runner, input) => {
    if (cluster instanceof VirtxError) return { list, failure: cluster };
    const own = { ...context, err, printer: list, cluster: () => Promise.resolve(cluster) };
    const result = await orFailure(runner.run(own, input));
    if (result instanceof VirtxError) return { list, failure: result };
    if (cluster.server.endpoint.startsWith("https:")) await learnAuthorities(cluster, choice, context.now());
    return { list, failure: undefined };
  };
}

async function report({ printer, err, program }: Context, outcomes: readonly Outcome[]): Promise<ExitCode> {
  const lists = outcomes.filter(({ failure }) => !failure).map(({ list }) => list);
  if (lists.length > 0) await printJoined(printer, lists);
  const codes = new Set<ExitCode>();
  for (const { list, failure } of outcomes) {
    // The host in a filter usually exists in only one of the clusters.
    if (!failure || (failure.code === "no_such_host" && lists.length > 0)) continue;
    const mark = err.colours.paint(`${program}:`, "red");
    err.line(`${mark} profile ${sanitize(list.profile)} is not listed: ${shortFailure(failure)}`);
    codes.add(exitCodeOf(failure));
  }
  const [code] = codes;
  if (code === undefined) return ExitCode.ok;
  return lists.length === 0 && codes.size === 1 ? code : ExitCode.refused;
}

/** For messages, which are written as whole lines. */
function prefixed(terminal: Terminal, prefix: string): Terminal {
  const writeSync = (bytes: Uint8Array): number => {
    terminal.write(prefix + new TextDecoder().decode(bytes));
    return bytes.length;
  };
  const stream = { writeSync, isTerminal: () => false };
  return new Terminal({ stream, colour: false, size: () => ({ columns: 0, rows: 0 }) });
}
