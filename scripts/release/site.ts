// SPDX-License-Identifier: GPL-2.0-or-later
/** Adds a version to the directory that a web server serves. */
import { basename } from "node:path";
import { DEBIAN_NAMES } from "../../lib/model/architecture.ts";
import { unlessMissing } from "../../lib/posix/unless_missing.ts";
import { must } from "../command.ts";
import type { Artifacts } from "../distribution/artifacts.ts";
import { signChecksums, verifyChecksums } from "./checksums.ts";
import { RELEASES, writeRepositories } from "./repositories.ts";
import type { SigningKey } from "./signing_key.ts";

export interface Site {
  readonly directory: string;
  readonly url: string | undefined;
}

/** @throws Error if the site has this version already, or an earlier one is not as it was signed */
export async function checkSite({ directory }: Site, version: string, key: SigningKey): Promise<void> {
  const releases = `${directory}/${RELEASES}`;
  const versions = await unlessMissing(Array.fromAsync(Deno.readDir(releases), ({ name }) => name)) ?? [];
  if (versions.includes(version)) {
    throw new Error(
      `Cannot release ${version} again: raise the version, or remove ${releases}/${version} if it was never published`,
    );
  }
  for (const earlier of versions) await verifyChecksums(`${releases}/${earlier}`, key);
}

/** Copies and signs the artifacts, and indexes them with the earlier releases. Returns their directory. */
export async function addRelease(
  site: Site,
  version: string,
  artifacts: Artifacts,
  key: SigningKey,
): Promise<string> {
  await checkSite(site, version, key);
  const directory = `${site.directory}/${RELEASES}/${version}`;
  await Deno.mkdir(directory, { recursive: true });
  try {
    for (const [arch, executable] of artifacts.executables) {
      const copy = `${directory}/virtxd-linux-${DEBIAN_NAMES[arch]}`;
      await Deno.copyFile(executable, copy);
      await Deno.copyFile(`${executable}.cdx.json`, `${copy}.cdx.json`);
    }
    for (const file of artifacts.packages) {
      const copy = `${directory}/${basename(file)}`;
      await Deno.copyFile(file, copy);
      if (copy.endsWith(".rpm")) await key.signRpm(copy);
    }
    await signChecksums(directory, key);
    await writeRepositories(site.directory, key, site.url);
  } catch (error) {
    await Deno.remove(directory, { recursive: true });
    throw error;
  }
  // The web server is another user, whatever the umask is. Other files in the directory keep their modes.
  await must(["chmod", "go+rx", site.directory]);
  const published = [
    RELEASES,
    "dists",
    "repodata",
    "virtxd.asc",
    ...site.url ? ["virtxd.sources", "virtxd.repo"] : [],
  ];
  await must(["chmod", "-R", "go+rX", ...published], { cwd: site.directory });
  return directory;
}
