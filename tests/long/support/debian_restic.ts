// SPDX-License-Identifier: GPL-2.0-or-later
import { must } from "../../../scripts/command.ts";
import { ROOT } from "../../../scripts/paths.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { aptGetFrom } from "./debian_archive.ts";

/** How long a download is used again. The version in unstable changes. */
const KEPT_MS = 7 * 86_400_000;

/** The path of the restic of a Debian suite. It comes from this machine's mirror, and is not installed. */
export async function debianRestic(suite: string): Promise<string> {
  const path = `${ROOT}/.lab/cache/restic-${suite}`;
  const kept = await Deno.stat(path).catch(() => undefined);
  if (kept?.mtime && Date.now() - kept.mtime.getTime() < KEPT_MS) return path;

  await using dir = await TempDir.create();
  await aptGetFrom(suite, dir, ["download", "restic"]);
  const file = [...Deno.readDirSync(dir.path)].find(({ name }) => name.endsWith(".deb"))?.name ?? "";
  await must(["dpkg-deb", "--extract", dir.at(file), dir.path]);
  await must(["install", "-D", dir.at("usr/bin/restic"), `${path}.new`]);
  await Deno.rename(`${path}.new`, path);
  return path;
}
