// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import project from "../../../../deno.json" with { type: "json" };
import { must } from "../../../../scripts/command.ts";
import { ROOT } from "../../../../scripts/paths.ts";
import { type FreshRootOptions, inFreshRoot } from "../../../fresh/support/fresh_root.ts";
import { PREVIOUS_RELEASE } from "../version_before.ts";
import { previousPackage } from "./previous_package.ts";

const SCRIPT = `${ROOT}/tests/long/support/release/user.sh`;

/**
 * Runs user.sh on a new Debian, and returns the checks that have passed.
 * @param given has the released directory as `site`, which was made for this port of 127.0.0.1
 */
export async function useRepositories(
  suite: FreshRootOptions["suite"],
  given: string,
  port: number,
): Promise<readonly string[]> {
  await must(["cp", SCRIPT, given]);
  await must(["cp", await previousPackage(), `${given}/previous.deb`]);
  await Deno.writeTextFile(`${given}/apt.sh`, await linesBefore("apt-get install virtxd"));
  await Deno.writeTextFile(`${given}/dnf.sh`, await linesBefore("dnf install virtxd"));
  await Deno.chmod(given, 0o755);
  const { code, output, end } = await inFreshRoot(
    { suite, isWithoutNode: true, packages: ["busybox", "ca-certificates", "curl", "dnf", "rpm"], given },
    `/opt/given/user.sh ${port} ${project.version} ${PREVIOUS_RELEASE.version}`,
  );
  assert.equal(code, 0, end);
  return Array.from(output.matchAll(/^ok: (.*)$/gm), ([, check = ""]) => check);
}

/** The lines that add a repository: those of the manual's example that come before a command. */
async function linesBefore(command: string): Promise<string> {
  const page = await Deno.readTextFile(`${ROOT}/lib/docs/install.md`);
  const example = page.split("```sh\n").find((block) => block.split("```")[0]?.includes(`\n${command}`));
  assert.ok(example, `install.md has no example with: ${command}`);
  return example.slice(0, example.indexOf(`\n${command}`) + 1);
}
