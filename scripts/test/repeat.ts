// SPDX-License-Identifier: GPL-2.0-or-later
/** How the runner was started. */
export interface Invocation {
  /** The path of the running Deno, and its version. */
  readonly execPath: string;
  readonly version: string;
  /** The environment, with the settings that the runner has added. */
  readonly env: Readonly<Record<string, string>>;
}

/** The variables that change what a test or the build does. The seed has a flag. */
const SETTING = /^(VIRTX_(TEST_(?!SEED$)|BUILD_|LAB_|PROTOTYPE$)|DENORT_BIN$)/;

/** The settings in an environment, as a shell takes them. */
function settingsIn(env: Invocation["env"]): readonly string[] {
  return Object.entries(env).filter(([name]) => SETTING.test(name))
    .map(([name, value]) => `${name}=${quoted(value)}`).sort();
}

/** With these, a file still runs all of its cases on the built executable. */
const NEUTRAL_SETTING = /^(VIRTX_TEST_(LONG|TOFU)|VIRTX_BUILD_FORM|VIRTX_PROTOTYPE|DENORT_BIN)$/;

/** A variable that makes a run differ from the usual one, so that its passes and times do not count. */
export function narrowingVariable(env: Invocation["env"]): string | undefined {
  return Object.keys(env).find((name) => SETTING.test(name) && !NEUTRAL_SETTING.test(name));
}

/** The command that runs Deno with these arguments and the same settings, ready to paste into a shell. */
export function denoCommand(args: readonly string[], { execPath, version, env }: Invocation): string {
  // npx puts its Deno on our PATH, but not on the user's.
  const deno = execPath.includes("/_npx/") ? `npx --yes deno@${version}` : "deno";
  return [...settingsIn(env), deno, ...args.map(quoted)].join(" ");
}

/**
 * The command that repeats the tests in these files.
 * @param drawnSeed the seed that they drew, if none was given
 * @param stack the stack on which they ran, if any
 */
export function testCommand(
  files: readonly string[],
  invocation: Invocation,
  drawnSeed?: string,
  stack?: string,
): string {
  const seed = invocation.env.VIRTX_TEST_SEED ?? drawnSeed;
  const paths = files.map((file) => file.replace(/^tests\//, ""));
  const place = stack === undefined ? [] : ["--stack", stack];
  return denoCommand(
    ["task", "test", ...place, ...paths, ...seed === undefined ? [] : ["--seed", seed]],
    invocation,
  );
}

function quoted(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
