// SPDX-License-Identifier: GPL-2.0-or-later
import { must } from "../../../scripts/command.ts";
import { ROOT } from "../../../scripts/paths.ts";
import { TempDir } from "../../support/temp_dir.ts";

const KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg";
/** How long a download is used again. The version in unstable changes. */
const KEPT_MS = 7 * 86_400_000;
const APT_TIMEOUT_MS = 900_000;

/** The path of the restic of a Debian suite. It comes from this machine's mirror, and is not installed. */
export async function debianRestic(suite: string): Promise<string> {
  const path = `${ROOT}/.lab/cache/restic-${suite}`;
  const kept = await Deno.stat(path).catch(() => undefined);
  if (kept?.mtime && Date.now() - kept.mtime.getTime() < KEPT_MS) return path;

  await using dir = await TempDir.create();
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
  for (const command of [["update", "--error-on=any"], ["download", "restic"]]) {
    await must(["apt-get", "--quiet", ...options, ...command], { cwd: dir.path, timeoutMs: APT_TIMEOUT_MS });
  }
  const file = [...Deno.readDirSync(dir.path)].find(({ name }) => name.endsWith(".deb"))?.name ?? "";
  await must(["dpkg-deb", "--extract", dir.at(file), dir.path]);
  await must(["install", "-D", dir.at("usr/bin/restic"), `${path}.new`]);
  await Deno.rename(`${path}.new`, path);
  return path;
}
