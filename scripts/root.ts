// SPDX-License-Identifier: GPL-2.0-or-later
import { fileURLToPath } from "node:url";
import { inBackground } from "../lib/std/background.ts";
import { must, run } from "./command.ts";
import { ROOT, STACK_ROOTS } from "./paths.ts";
import { print } from "./progress.ts";

/**
 * Runs commands as root if they need it: for packages, namespaces and mounts. Everything else runs as the
 * calling user, so that the files belong to that user.
 */

/** This process is not root and cannot become root. */
export class NoRoot extends Error {
  override readonly name = "NoRoot";

  constructor() {
    super("This needs root: run it as root, or as a user whom sudo allows to become root");
  }
}

/**
 * Debian's directories for administrative programs. They are not in an ordinary user's PATH, nor in root's
 * after a plain su.
 */
const SYSTEM_DIRECTORIES = ["/usr/local/sbin", "/usr/sbin", "/sbin"];

/**
 * The variables of the user's environment that root needs in addition to PATH: proxies, certificates and the
 * locale.
 */
const KEPT =
  /^(DENO_.*|NPM_CONFIG_.*|SSL_CERT_(FILE|DIR)|NODE_EXTRA_CA_CERTS|(ALL|FTP|HTTPS?|NO)_PROXY|LANG|LC_.*|TERM|NO_COLOR|CI|VIRTX_(BUILD|TEST)_.*)$/i;

/**
 * Where no proxy is asked for: this machine, and labs (see lab/network.ts). Deno and curl understand
 * ranges of addresses.
 */
const NEAR = ["127.0.0.0/8", "::1", "198.18.0.0/15"];

/** Deno treats a unix socket as a proxy for localhost, which must therefore not be excepted. */
const LOCALHOST = /^\.?localhost$/i;

/** Adds the directories that root needs to a search path. */
export function rootPath(path: string): string {
  const directories = path.split(":").filter((directory) => directory !== "");
  return [...directories, ...SYSTEM_DIRECTORIES.filter((directory) => !directories.includes(directory))].join(
    ":",
  );
}

/** What the user's environment becomes for root. */
function rootSettings(): Readonly<Record<string, string>> {
  const home = Deno.env.get("HOME") ?? "/root";
  const cache = Deno.env.get("XDG_CACHE_HOME") ?? `${home}/.cache`;
  const direct = (Deno.env.get("no_proxy") ?? Deno.env.get("NO_PROXY") ?? "").split(",");
  const noProxy = [...new Set([...direct, ...NEAR])].filter((place) => place !== "" && !LOCALHOST.test(place))
    .join(",");
  return {
    PATH: rootPath(Deno.env.get("PATH") ?? ""),
    HOME: home,
    DENO_DIR: Deno.env.get("DENO_DIR") ?? `${cache}/deno`,
    no_proxy: noProxy,
    NO_PROXY: noProxy,
  };
}

/**
 * Returns the command that runs argv as root. It keeps using the user's Deno cache, even if HOME changes, so
 * that nothing is downloaded again.
 * @throws {NoRoot}
 */
export async function asRoot(argv: readonly string[]): Promise<string[]> {
  const settings = ["env", ...Object.entries(rootSettings()).map(([name, value]) => `${name}=${value}`)];
  if (Deno.uid() === 0) return [...settings, ...argv];
  const kept = Object.keys(Deno.env.toObject()).filter((name) => KEPT.test(name));
  // Only names: the process list must not show values, which may be secret.
  const preserve = kept.length > 0 ? [`--preserve-env=${kept.join(",")}`] : [];
  return [...await sudo(), ...preserve, ...settings, ...argv];
}

let found: Promise<readonly string[]> | undefined;

/** Returns the sudo command, after it has asked for a password if necessary and possible. */
async function sudo(): Promise<readonly string[]> {
  return await (found ??= findSudo());
}

async function findSudo(): Promise<readonly string[]> {
  try {
    if ((await run(["sudo", "-n", "true"])).code === 0) return ["sudo", "-n"];
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) throw new NoRoot();
    throw error;
  }
  if (!Deno.stdin.isTerminal()) throw new NoRoot();
  print("Debian packages, network namespaces and mounts need root.\n");
  const { success } = await new Deno.Command("sudo", { args: ["--validate"], stdin: "inherit" }).spawn()
    .status;
  if (!success) throw new NoRoot();
  return ["sudo"];
}

/**
 * Runs one of the project's scripts as root in this terminal. Files that it creates in the project and in
 * Deno's cache are given to the owner afterwards.
 * @param script its URL
 * @returns its exit code
 */
export async function runAsRoot(script: string, args: readonly string[]): Promise<number> {
  const argv = [Deno.execPath(), "run", "--allow-all", fileURLToPath(script), ...args];
  try {
    return await inTerminal(await asRoot(argv));
  } finally {
    await handBack();
  }
}

/**
 * Restarts the calling script as root if this process is not root.
 * @param script import.meta.url of the script
 * @returns the exit code of the script that ran as root, or undefined if this process is root and can
 *   continue
 */
export async function throughSudo(script: string): Promise<number | undefined> {
  if (Deno.uid() !== 0) return await runAsRoot(script, Deno.args);
  for (const [name, value] of Object.entries(rootSettings())) Deno.env.set(name, value);
  return undefined;
}

/**
 * Runs a command to its end in this terminal. The command handles Ctrl-C, which it gets from the terminal.
 * SIGTERM is forwarded.
 */
export async function inTerminal([program = "", ...args]: readonly string[]): Promise<number> {
  const child = new Deno.Command(program, { args, stdin: "inherit" }).spawn();
  const ignore = () => {};
  const end = () => inBackground(passOn("TERM", child.pid));
  Deno.addSignalListener("SIGINT", ignore);
  Deno.addSignalListener("SIGTERM", end);
  try {
    return (await child.status).code;
  } finally {
    Deno.removeSignalListener("SIGINT", ignore);
    Deno.removeSignalListener("SIGTERM", end);
  }
}

/** Forwards a signal. Only root can signal sudo. Errors are ignored, because the process may have ended. */
export async function passOn(signal: string, pid: number): Promise<void> {
  try {
    await run(await asRoot(["kill", `-${signal}`, String(pid)]));
  } catch (error) {
    print(`${error instanceof Error ? error.message : error}\n`);
  }
}

/**
 * Gives files that root has created in the project and in Deno's cache to the owner of these directories,
 * whose next build must be able to replace them.
 */
export async function handBack(): Promise<void> {
  const { denoDir } = JSON.parse(await must([Deno.execPath(), "info", "--json"])) as { denoDir: string };
  for (const [owned, paths] of [[ROOT, [`${ROOT}/dist`, `${ROOT}/.lab`]], [denoDir, [denoDir]]] as const) {
    const { uid, gid } = await Deno.stat(owned);
    if (uid === null || uid === 0) continue;
    for (const path of paths) await handTo(`${uid}:${gid}`, path);
  }
}

/**
 * Hands the files back when the result is disposed, and also if a signal ends the script before. For scripts
 * that need no root, but that sudo may run all the same. Does nothing for other users, who own their files.
 */
export function handingBack(): AsyncDisposable {
  const held = new AsyncDisposableStack();
  if (Deno.uid() !== 0) return held;
  const leave = () => inBackground(handBack().finally(() => Deno.exit(130)));
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    Deno.addSignalListener(signal, leave);
    held.defer(() => Deno.removeSignalListener(signal, leave));
  }
  held.defer(handBack);
  return held;
}

async function handTo(owner: string, path: string): Promise<void> {
  // The files in the cached Debian roots must keep their owners and setuid bits.
  const rootsFiles = ["find", path, "-path", `*/.lab/cache/${STACK_ROOTS}`, "-prune", "-o", "-user", "0"];
  const { code, stdout } = await run([...rootsFiles, "-print", "-quit"]);
  if (code !== 0 || stdout === "") return;
  await must(await asRoot([...rootsFiles, "-exec", "chown", "--no-dereference", owner, "{}", "+"]));
}
