// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { errnoCode, errnoName, PosixError } from "./errno.ts";
import { openLibc } from "./open_libc.ts";
import { hasLibc } from "./platform.ts";
import { cString } from "./symbols.ts";

const SYMBOLS = {
  // int posix_spawnp(pid_t *pid, const char *file, const posix_spawn_file_actions_t *file_actions,
  //                  const posix_spawnattr_t *attrp, char *const argv[], char *const envp[]);
  posix_spawnp: {
    parameters: ["buffer", "buffer", "pointer", "buffer", "buffer", "buffer"],
    result: "i32",
  },
  // int posix_spawnattr_init(posix_spawnattr_t *attr);
  posix_spawnattr_init: { parameters: ["buffer"], result: "i32" },
  // int posix_spawnattr_setflags(posix_spawnattr_t *attr, short flags);
  posix_spawnattr_setflags: { parameters: ["buffer", "i16"], result: "i32" },
  // int posix_spawnattr_setsigdefault(posix_spawnattr_t *attr, const sigset_t *sigdefault);
  posix_spawnattr_setsigdefault: { parameters: ["buffer", "buffer"], result: "i32" },
  // int sigemptyset(sigset_t *set);
  sigemptyset: { parameters: ["buffer"], result: "i32" },
  // int sigaddset(sigset_t *set, int signum);
  sigaddset: { parameters: ["buffer", "i32"], result: "i32" },
  // pid_t waitpid(pid_t pid, int *wstatus, int options);
  waitpidOnPool: { name: "waitpid", parameters: ["i32", "buffer", "i32"], result: "i32", nonblocking: true },
} as const satisfies Deno.ForeignLibraryInterface;

/** On 64-bit glibc, sizeof(posix_spawnattr_t) is 336 and sizeof(sigset_t) 128. These leave some room. */
const ATTRIBUTES_SIZE = 512;
const SIGNAL_SET_SIZE = 128;
/** From <spawn.h> and <signal.h>. */
const POSIX_SPAWN_SETPGROUP = 0x02, POSIX_SPAWN_SETSIGDEF = 0x04;
const SIGPIPE = 13;
/** If waitpid(2) is interrupted more often than this, something else must be wrong. */
const RETRIES = 100;

export interface ForegroundOptions {
  /** The program, which is searched for in PATH, and its arguments. */
  readonly argv: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  /** Whether Ctrl-C at the terminal does not reach it. */
  readonly isOnItsOwn?: boolean;
  /** The paths where libc is searched for. */
  readonly libc?: readonly string[];
}

/**
 * Runs a program in the foreground of the terminal, such as an editor, until it ends. Returns its exit code,
 * or 128 plus the signal's number if a signal ended it.
 *
 * @throws VirtxError `unavailable` if the program cannot be run
 */
export async function runInForeground(o: ForegroundOptions): Promise<number> {
  return await (hasLibc() ? runByLibc(o) : runByRuntime(o));
}

async function runByRuntime({ argv, env, isOnItsOwn = false }: ForegroundOptions): Promise<number> {
  const [program = "", ...args] = argv;
  try {
    const child = new Deno.Command(program, { args, env, clearEnv: true, detached: isOnItsOwn }).spawn();
    return (await child.status).code;
  } catch (error) {
    throw cannotRun(
      program,
      error instanceof Deno.errors.NotFound ? "ENOENT" : errnoCode(error) ?? "ENOEXEC",
    );
  }
}

function cannotRun(program: string, code: string): PosixError {
  const why = code === "ENOENT" ? "there is no such program" : code;
  return new PosixError(code, `Cannot run "${program}": ${why}`, "unavailable");
}

/** By posix_spawnp(3), because the executable's runtime may only run a fixed list of programs. */
async function runByLibc(o: ForegroundOptions): Promise<number> {
  using library = openLibc(SYMBOLS, o.libc);
  const { symbols } = library;
  const [program = ""] = o.argv;
  const argv = new Strings(o.argv);
  const envp = new Strings(Object.entries(o.env).map(([name, value]) => `${name}=${value}`));
  const attributes = new Uint8Array(ATTRIBUTES_SIZE);
  const signals = new Uint8Array(SIGNAL_SET_SIZE);
  symbols.posix_spawnattr_init(attributes);
  symbols.sigemptyset(signals);
  // the runtime ignores it, but other programs do not expect to inherit that
  symbols.sigaddset(signals, SIGPIPE);
  symbols.posix_spawnattr_setsigdefault(attributes, signals);
  const group = o.isOnItsOwn ? POSIX_SPAWN_SETPGROUP : 0; // by default, the new group is that of the process
  symbols.posix_spawnattr_setflags(attributes, POSIX_SPAWN_SETSIGDEF | group);
  const pid = new Int32Array(1);
  const errno = symbols.posix_spawnp(
    bytesOf(pid),
    cString(program),
    null,
    attributes,
    argv.pointers,
    envp.pointers,
  );
  if (errno !== 0) throw cannotRun(program, errnoName(errno));
  const status = new Int32Array(1);
  for (let n = 0; n < RETRIES; n++) {
    if (await symbols.waitpidOnPool(pid[0] ?? -1, bytesOf(status), 0) > 0) return exitCodeOf(status[0] ?? 0);
  }
  throw new VirtxError("internal", `Cannot wait for "${program}"`);
}

/** A NULL-terminated array of C strings. It must outlive the call that uses it. */
class Strings {
  readonly #texts: readonly Uint8Array<ArrayBuffer>[];
  readonly pointers: BigUint64Array<ArrayBuffer>;

  constructor(texts: readonly string[]) {
    this.#texts = texts.map(cString);
    this.pointers = BigUint64Array.from([
      ...this.#texts.map((text) => BigInt(Deno.UnsafePointer.value(Deno.UnsafePointer.of(text)))),
      0n,
    ]);
  }
}

function bytesOf(array: Int32Array<ArrayBuffer>): Uint8Array<ArrayBuffer> {
  return new Uint8Array(array.buffer);
}

/** Like WIFEXITED, WEXITSTATUS and WTERMSIG of waitpid(2). */
function exitCodeOf(status: number): number {
  const signal = status & 0x7f;
  return signal === 0 ? (status >> 8) & 0xff : 128 + signal;
}
