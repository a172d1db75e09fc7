// SPDX-License-Identifier: GPL-2.0-or-later
import { fileURLToPath } from "node:url";
import { stripVTControlCharacters } from "node:util";
import { ROOT } from "../../../scripts/paths.ts";
import { heard } from "../../../scripts/test/transcript.ts";

const SCRIPT = fileURLToPath(new URL("../../../scripts/fresh_root.sh", import.meta.url));
/** Debian's packages of a run, for the next. */
const CACHE = `${ROOT}/.lab/cache/fresh-root`;

export interface FreshRootOptions {
  /** Debian's name of a release. */
  readonly suite: "bookworm" | "trixie" | "sid";
  /** An ordinary user who may use sudo; without it, root runs the script. */
  readonly as?: string;
  /** Where the project lies in it. */
  readonly at?: string;
  /** What is installed beside the README's nodejs, npm and ca-certificates. */
  readonly packages?: readonly string[];
  /** Leaves those three out. */
  readonly isWithoutNode?: boolean;
  /** A directory of this machine, which it has as /opt/given. */
  readonly given?: string;
  readonly env?: Readonly<Record<string, string>>;
}

/** What a script printed, and how it ended. */
export interface FreshRun {
  readonly code: number;
  readonly output: string;
  /** The exit code and the last lines, for the messages of assertions. */
  readonly end: string;
}

/** The number of lines in {@link FreshRun.end}. */
const LAST_LINES = 15;

/** Runs a shell script in the project's directory on a Debian that is new, and shows what it prints. */
export async function inFreshRoot(options: FreshRootOptions, script: string): Promise<FreshRun> {
  const node = options.isWithoutNode ? [] : ["nodejs", "npm", "ca-certificates"];
  const packages = [...node, ...options.packages ?? []].join(" ");
  await Deno.mkdir(CACHE, { recursive: true });
  const child = new Deno.Command("sh", {
    args: [
      ...["-c", 'exec "$@" 2>&1', "sh"], // one stream, in which all lines keep their order
      ...["flock", "--no-fork", CACHE, SCRIPT], // apt refuses a cache that another apt uses
      ...["--cache", CACHE, "--packages", packages],
      ...(options.as === undefined ? [] : ["--as", options.as]),
      ...(options.at === undefined ? [] : ["--at", options.at]),
      ...(options.given === undefined ? [] : ["--with", options.given]),
      ...[options.suite, "sh", "-c", script],
    ],
    env: { ...options.env },
    stdin: "null",
    stdout: "piped",
  }).spawn();
  const [output, { code }] = await Promise.all([heard(child.stdout, Deno.stdout), child.status]);
  const last = stripVTControlCharacters(output).trimEnd().split("\n").slice(-LAST_LINES).join("\n");
  return { code, output, end: `exit code ${code} after:\n${last}` };
}

/** A command as the README prints it, or the install page for the build: the line with these words. */
export async function readmeCommand(words: string): Promise<string> {
  const page = words === "task build" ? "lib/docs/install.md" : "README.md";
  const readme = await Deno.readTextFile(`${ROOT}/${page}`);
  const line = readme.split("\n").find((text) => text.startsWith("npx ") && text.includes(words));
  if (line === undefined) throw new Error(`${page} has no line with: npx … ${words}`);
  return line.replace(/ +#.*/, "");
}

/**
 * Shell functions: `services` lists what starts with the machine, `left_alone` says what a command has
 * changed of that, and what else of the installation or of a foreign owner it has left.
 */
export const WATCH = `
services() { find /etc/systemd/system /etc/rc?.d/S* -type l 2>/dev/null | sort; }
services >/tmp/services
left_alone() {
  services | diff /tmp/services - | sed -n 's/^>/ENABLED/p'
  for file in /usr/sbin/policy-rc.d /var/lib/misc/virtxd-installing; do [ ! -e "$file" ] || echo "LEFT $file"; done
  find . ~/.cache ! -user "$(id -un)" | sed 's/^/FOREIGN /' | head
}
`;

/** The lines of {@link WATCH}. */
export function leftBehind(output: string): string[] {
  return output.split("\n").filter((line) => /^(ENABLED|LEFT|FOREIGN) /.test(line));
}
