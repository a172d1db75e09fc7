// SPDX-License-Identifier: GPL-2.0-or-later
/** What a maintainer has and does: a key, a clone, and `deno task release`. */
import { type CommandOutput, must, run } from "../../../../scripts/command.ts";
import { git } from "../../../../scripts/git.ts";
import { ROOT } from "../../../../scripts/paths.ts";

export const MAINTAINER = "Throwaway Key <throwaway@example.invalid>";

const RELEASE_TIMEOUT_MS = 1_800_000;

/** Makes a key that exists only in this file. */
export async function writeThrowawayKey(file: string, passphrase: string = ""): Promise<void> {
  const home = await Deno.makeTempDir({ prefix: "virtxd-test-key-" });
  const gpg = ["gpg", "--homedir", home, "--batch", "--pinentry-mode=loopback", `--passphrase=${passphrase}`];
  try {
    await must([...gpg, "--quick-generate-key", MAINTAINER, "rsa3072", "sign"]);
    await must([...gpg, "--armor", `--output=${file}`, "--export-secret-keys"]);
  } finally {
    await run(["gpgconf", "--homedir", home, "--kill", "gpg-agent"]);
    await Deno.remove(home, { recursive: true });
  }
}

/** Clones the commit that is checked out, so uncommitted changes are not tested. */
export async function cloneTo(directory: string): Promise<void> {
  await git(["clone", "--quiet", "--shared", ROOT, directory]);
}

/** @param prelude shell commands that change the surroundings, such as the umask */
export async function taskRelease(
  clone: string,
  args: readonly string[],
  prelude: string = "",
): Promise<CommandOutput> {
  const argv = [
    "sh",
    "-c",
    `${prelude}\nexec "$@"`,
    "sh",
    Deno.execPath(),
    "task",
    "--quiet",
    "release",
    ...args,
  ];
  return await run(argv, { cwd: clone, env: { INIT_CWD: clone }, timeoutMs: RELEASE_TIMEOUT_MS });
}
