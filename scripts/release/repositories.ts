// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The indexes that make a directory of releases an apt and an rpm repository:
 *
 *     releases/VERSION/   all files of a version, with signed checksums
 *     dists/              apt's index
 *     repodata/           the index of dnf and zypper
 *     virtxd.asc          the public key
 */
import { gzipSync } from "node:zlib";
import { DEBIAN_NAMES } from "../../lib/model/architecture.ts";
import { unlessMissing } from "../../lib/posix/unless_missing.ts";
import { must } from "../command.ts";
import type { SigningKey } from "./signing_key.ts";

export const RELEASES = "releases";

const SUITE = "stable";
const COMPONENT = "main";
const PUBLIC_KEY = "virtxd.asc";
const TIMEOUT_MS = 600_000;

/**
 * Indexes all releases in a directory, and signs the indexes.
 * @param url where it will be served. Without it, the files that name it stay as they are
 */
export async function writeRepositories(site: string, key: SigningKey, url?: string): Promise<void> {
  await writeAptIndex(site, key);
  await writeRpmIndex(site, key);
  await Deno.writeTextFile(`${site}/${PUBLIC_KEY}`, await key.exportPublic());
  if (url === undefined) return;
  await Deno.writeTextFile(`${site}/virtxd.sources`, aptSource(url));
  await Deno.writeTextFile(`${site}/virtxd.repo`, rpmSource(url));
}

async function writeAptIndex(site: string, key: SigningKey): Promise<void> {
  const suite = `${site}/dists/${SUITE}`;
  const options = { cwd: site, timeoutMs: TIMEOUT_MS };
  // The old Release file would be listed in the new one.
  await unlessMissing(Deno.remove(suite, { recursive: true }));
  const architectures = Object.values(DEBIAN_NAMES);
  for (const arch of architectures) {
    const directory = `${suite}/${COMPONENT}/binary-${arch}`;
    const packages = await must(["apt-ftparchive", `--arch=${arch}`, "packages", RELEASES], options);
    await Deno.mkdir(directory, { recursive: true });
    await Deno.writeTextFile(`${directory}/Packages`, packages);
    await Deno.writeFile(`${directory}/Packages.gz`, gzipSync(packages));
  }
  const fields = {
    Origin: "virtxd",
    Label: "virtxd",
    Suite: SUITE,
    Codename: SUITE,
    Components: COMPONENT,
    Architectures: architectures.join(" "),
  };
  const settings = Object.entries(fields).map(([name, value]) =>
    `--option=APT::FTPArchive::Release::${name}=${value}`
  );
  await Deno.writeTextFile(
    `${suite}/Release`,
    await must(["apt-ftparchive", ...settings, "release", suite], options),
  );
  await key.signInline(`${suite}/Release`, `${suite}/InRelease`);
}

async function writeRpmIndex(site: string, key: SigningKey): Promise<void> {
  // createrepo_c would take any package below the directory, and only those of the releases are verified.
  const found = await must(["find", `${RELEASES}/`, "-name", "*.rpm"], { cwd: site });
  const packages = found.trim().split("\n").sort().map((path) => `--includepkg=${path}`);
  await unlessMissing(Deno.remove(`${site}/repodata`, { recursive: true }));
  await must(["createrepo_c", "--quiet", "--no-database", "--general-compress-type=gz", ...packages, site], {
    timeoutMs: TIMEOUT_MS,
  });
  await key.signDetached(`${site}/repodata/repomd.xml`);
}

/** See sources.list(5). */
function aptSource(url: string): string {
  return `Types: deb
URIs: ${url}
Suites: ${SUITE}
Components: ${COMPONENT}
Signed-By: /etc/apt/keyrings/${PUBLIC_KEY}
`;
}

/** See dnf.conf(5). zypper reads the same format. */
function rpmSource(url: string): string {
  return `[virtxd]
name=virtxd
baseurl=${url}
enabled=1
gpgcheck=1
repo_gpgcheck=1
gpgkey=${url}/${PUBLIC_KEY}
`;
}
