// SPDX-License-Identifier: GPL-2.0-or-later
import { must } from "../../../scripts/command.ts";
import type { TempDir } from "../../support/temp_dir.ts";

const KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg";
const APT_TIMEOUT_MS = 900_000;

/** Runs apt-get in a directory, for a suite of this machine's mirror, as if nothing were installed. */
export async function aptGetFrom(suite: string, dir: TempDir, args: readonly string[]): Promise<void> {
  const format = "$(ORIGIN) $(LABEL) $(REPO_URI)";
  const sources = await must(["apt-get", "indextargets", "--format", format, "Created-By: Packages"]);
  const mirror = /^Debian Debian (\S+)$/m.exec(sources)?.[1];
  if (mirror === undefined) throw new Error("This machine's apt has no Debian archive; run apt-get update");
  // A mirror that has stopped serves a list that has expired.
  const source = `deb [signed-by=${KEYRING} check-valid-until=no] ${mirror} ${suite} main\n`;
  await Deno.writeTextFile(dir.at("sources.list"), source);
  await Deno.mkdir(dir.at("lists/partial"), { recursive: true });
  const options = Object.entries({
    "Dir::Etc::SourceList": dir.at("sources.list"),
    "Dir::Etc::SourceParts": "-",
    "Dir::State::Lists": dir.at("lists"),
    "Dir::State::Status": "/dev/null",
    "Dir::Cache": dir.path,
    "Acquire::Languages": "none",
  }).map(([name, value]) => `--option=${name}=${value}`);
  for (const command of [["update", "--error-on=any"], args]) {
    await must(["apt-get", "--quiet", ...options, ...command], { cwd: dir.path, timeoutMs: APT_TIMEOUT_MS });
  }
}
