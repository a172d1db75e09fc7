// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { errorDetail, VirtxError } from "../../../../model/error.ts";
import { msg } from "../../../../model/message.ts";
import type { Libc } from "../../../../posix/libc.ts";
import { proxyVariable } from "../../../../posix/proxy_variables.ts";
import { spawnTool } from "../../../../posix/run_tool.ts";
import { unreadableAnswer } from "../../../../posix/unreadable_answer.ts";
import { awaitedLater } from "../../../../std/background.ts";
import { parseIfJson } from "../../../../std/json.ts";
import { regularly } from "../../../../std/regularly.ts";
import { settlesWithin } from "../../../../std/timeout.ts";
import type { TargetLogin } from "../../schema/targets.ts";
import { servePast } from "./past_repository.ts";
import { resticAccess } from "./login.ts";

export const RESTIC = "/usr/bin/restic";
/** restic 0.14 waits for ever on a dead connection. It counts as stuck if it reads less than this. */
const STALL_MS = 900_000, STALL_BYTES = 256 << 10;
/** How long it gets to remove its lock. */
const GRACE_MS = 3_000;
const PROXY_VARIABLES = ["http_proxy", "https_proxy", "no_proxy"] as const;
const KEPT_LINES = 12, LINE_MAX = 300;

const FULL = /no space left|quota ?exceeded|insufficient storage|storage ?full|minimum free/i;
const DENIED =
  /access ?denied|InvalidAccessKeyId|access key id.*not exist|signature.*match|\b40[13] (unauth|forbid)|\(40[13]\)|permission denied/i;
const MISSING = /(config file|<config\/).*(not exist|no such file|NoSuch)/i;
/** A request has failed, and restic is going to repeat it, for up to 15 minutes. */
const RETRY = /^\w+\(.*\) returned error, retrying/;
/** How often it may ask for the configuration. That is its first request, so no work is lost. */
const CONFIG_TRIES = 3;

/** From restic 0.17. Before, every failure is 1. */
const EXIT_CODES: Readonly<Record<number, Why>> = { 10: "missing", 11: "locked", 12: "password" };
/** With --json, the last line on standard error from restic 0.18. */
const ExitErrorSchema = z.object({ message_type: z.literal("exit_error"), message: z.string() });

type Why = "locked" | "missing" | "password" | "full" | "denied" | "other";

/** restic has failed. */
export class ResticError extends VirtxError {
  constructor(readonly why: Why, message: string) {
    super(
      why === "full" ? "no_space" : why === "other" || why === "denied" ? "storage" : "conflict",
      message,
    );
  }
}

/** For scheduled work, to which the lock of another upload or check is a collision. It always throws. */
export function busyIfLocked(error: unknown): never {
  const cause = error instanceof VirtxError && !(error instanceof ResticError) ? error.cause : error;
  if (!(cause instanceof ResticError && cause.why === "locked")) throw error;
  throw new VirtxError("cancelled", errorDetail(error), { cause: error });
}

export interface ResticOptions {
  readonly login: TargetLogin;
  readonly libc: Pick<Libc, "readKernelFile">;
  readonly cache: string;
  /** A private directory in memory, for keys. */
  readonly scratch: string;
  readonly signal: AbortSignal;
  readonly stallMs?: number;
  /** Reads an S3 repository as it was then, in UTC milliseconds. */
  readonly asOf?: number | undefined;
}

/** Runs restic(1) on one repository. The errors only give the reason. */
export class Restic {
  readonly #o: ResticOptions;

  constructor(options: ResticOptions) {
    this.#o = options;
  }

  /** Runs a command, and once more if only stale locks were in its way. @param onLine gets standard output */
  async run(args: readonly string[], onLine?: (line: string) => void): Promise<void> {
    try {
      await this.#run(args, onLine);
    } catch (error) {
      if (!(error instanceof ResticError && error.why === "locked")) throw error;
      await this.#run(["unlock"]);
      await this.#run(args, onLine);
    }
  }

  /**
   * The output of a command that only reads. It takes no lock, so it works on a full or locked repository.
   */
  async read(...args: readonly string[]): Promise<string> {
    const lines: string[] = [];
    await this.#run(["--no-lock", "--json", ...args], (line) => lines.push(line));
    return lines.join("\n");
  }

  async #run(args: readonly string[], onLine: (line: string) => void = () => {}): Promise<void> {
    const { login, cache, scratch, signal, stallMs = STALL_MS, asOf } = this.#o;
    const directory = `${scratch}/${crypto.randomUUID()}`;
    await using held = new AsyncDisposableStack();
    await Deno.mkdir(directory, { recursive: true, mode: 0o700 });
    held.defer(() => Deno.remove(directory, { recursive: true }));
    const proxies = Object.fromEntries(PROXY_VARIABLES.map((name) => [name, proxyVariable(name) ?? ""]));
    const past = asOf === undefined ? undefined : held.use(await servePast(login, asOf, directory, proxies));
    const access = resticAccess(past?.login ?? login, directory);
    for (const [path, text] of Object.entries(access.files)) {
      await Deno.writeTextFile(path, text, { mode: 0o600 });
    }
    await Deno.mkdir(cache, { recursive: true, mode: 0o700 });
    const env: Record<string, string> = {
      ...access.env,
      ...proxies,
      RESTIC_PROGRESS_FPS: "1",
      GOMAXPROCS: "4",
      TZ: "UTC",
    };
    if (signal.aborted) throw reasonOf(signal);
    const tool = { path: RESTIC, from: "restic", answers: true, env };
    const child = spawnTool(tool, ["--cache-dir", cache, ...access.args, ...args]);

    const stop = Promise.withResolvers<VirtxError>(), said: string[] = [];
    const abort = (): void => stop.resolve(reasonOf(signal, said.at(-1)));
    signal.addEventListener("abort", abort);
    held.defer(() => signal.removeEventListener("abort", abort));
    let before = -Infinity;
    let harmless = 0;
    let configTries = 0;
    held.use(regularly(stallMs, () => {
      const read = Number(/rchar: (\d+)/.exec(this.#o.libc.readKernelFile(`/proc/${child.pid}/io`))?.[1]);
      if (read - before < STALL_BYTES) {
        stop.resolve(new VirtxError("timeout", msg`restic made no progress for ${stallMs / 1_000} s`));
      }
      before = read;
    }, () => {})); // it has just ended
    const onError = (line: string): void => {
      const exit = line.startsWith("{") ? ExitErrorSchema.safeParse(parseIfJson(line)).data : undefined;
      if (exit) return exit.message.split("\n").forEach(onError);
      if (/^(\t|[\w./-]+\.[\w.()*]+$|\s*$)/.test(line)) return; // a stack trace
      // NFS with root_squash refuses the owners of restored files. Their data is complete.
      if (/^ignoring error for .*(lchown|chmod|xattr)/i.test(line)) return void harmless++;
      said.push(line.replace(/\/\/[^/\s]*@/g, "//").replace(/^Fatal: /, "").trim().slice(0, LINE_MAX));
      if (said.length > KEPT_LINES) said.splice(KEPT_LINES / 2, 1);
      // A lock that cannot be removed expires, and the work is done by then.
      if (!RETRY.test(line) || line.startsWith("Remove(<lock")) return;
      const failure = failureOf(said.slice(-1));
      if (failure.why !== "other" || line.includes("<config/") && ++configTries >= CONFIG_TRIES) {
        stop.resolve(failure);
      }
    };
    const ended = awaitedLater(
      Promise.all([child.status, eachLine(child.stdout, onLine), eachLine(child.stderr, onError)]),
    );
    const end = await Promise.race([ended, stop.promise]);
    if (end instanceof VirtxError) {
      for (const name of ["SIGINT", "SIGKILL"] as const) {
        try {
          child.kill(name);
        } catch {
          // It has just ended.
        }
        if (await settlesWithin(GRACE_MS, ended)) break;
      }
      throw end;
    }
    const [{ success, code, signal: killer }] = end;
    if (success || said.join() === `There were ${harmless} errors`) return;
    if (access.log) (await Deno.readTextFile(access.log)).split("\n").forEach(onError);
    throw failureOf(said.length > 0 && !killer ? said : [`ended by ${killer ?? `exit code ${code}`}`], code);
  }
}

/** The error for output that cannot be parsed. See {@link unreadableAnswer}. */
export async function unreadable(what: string, answer?: string): Promise<VirtxError> {
  const tool = { path: RESTIC, from: "restic", versionArgs: ["version"] };
  return new VirtxError("storage", await unreadableAnswer(tool, what, answer));
}

/** The exit code decides if it names a cause. Otherwise only the words tell. */
function failureOf(lines: readonly string[], code = 1): ResticError {
  const text = [...new Set(lines)].join("; ");
  const why = EXIT_CODES[code];
  if (why === "missing") return missing();
  if (why === "password" || /wrong password/.test(text)) {
    return new ResticError("password", "the repository password is wrong");
  }
  if (/Host key verification failed/.test(text)) {
    return new ResticError(
      "other",
      "Host key verification failed: the server's name and key match no known_hosts line (--trust-file)",
    );
  }
  const [, holder] = /already locked (?:exclusively )?by (PID \d+ on \S+)/.exec(text) ?? [];
  if (why === "locked" || holder) {
    return new ResticError(
      "locked",
      `the repository is locked by ${
        holder ?? "another process"
      }; the lock of a dead host expires after 30 minutes`,
    );
  }
  const [full, denied] = [FULL, DENIED].map((pattern) => lines.find((line) => pattern.test(line)));
  if (full) return new ResticError("full", `no space is left, or a quota is reached (${full})`);
  if (denied) return new ResticError("denied", `access is denied; check the credentials (${denied})`);
  return MISSING.test(text) ? missing() : new ResticError("other", `restic: ${text}`);
}

function missing(): ResticError {
  return new ResticError("missing", "there is no repository at its URL");
}

function reasonOf({ reason }: AbortSignal, said?: string): VirtxError {
  if (reason instanceof VirtxError) return reason;
  return reason?.name === "TimeoutError"
    ? new VirtxError("timeout", msg`the repository does not answer${said ? msg` (${said})` : ""}`)
    : new VirtxError("cancelled", msg`it was cancelled`);
}

async function eachLine(
  stream: ReadableStream<Uint8Array<ArrayBuffer>>,
  take: (line: string) => void,
): Promise<void> {
  let rest = "";
  for await (const chunk of stream.pipeThrough(new TextDecoderStream())) {
    const [first, ...others] = chunk.split("\n"), lines = [rest + first, ...others];
    rest = lines.pop() ?? "";
    for (const line of lines) take(line);
  }
  if (rest !== "") take(rest);
}
