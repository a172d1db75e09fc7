// SPDX-License-Identifier: GPL-2.0-or-later
/** Unpacks packages of Debian 13 for any architecture, without running any of their programs. */
import { must } from "../command.ts";
import { ensureOnly } from "../packages.ts";
import { silentProgress } from "../progress.ts";

const SUITE = "trixie";
const KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg";
const TIMEOUT_MS = 30 * 60_000;

export interface UnpackedPackages {
  /** As Debian calls it: amd64 or arm64. */
  readonly arch: string;
  /** They come with all that they depend on. */
  readonly packages: readonly string[];
  /** A package such as linux-image-cloud-arm64. Its kernel comes without the tools that make an initramfs. */
  readonly kernel?: string;
}

/**
 * Fills a directory with the packages' files, and records them in its dpkg database as installed.
 * @param work an empty directory for apt's state
 */
export async function unpackDebian(wanted: UnpackedPackages, root: string, work: string): Promise<void> {
  const apt = await privateApt(wanted.arch, work);
  const install = ["install", "--yes", "--no-install-recommends"];
  await apt("update");
  await apt(...install, "--download-only", ...wanted.packages);
  if (wanted.kernel !== undefined) {
    const plan = await apt(...install, "--simulate", wanted.kernel);
    await apt("download", ...plan.match(/(?<=^Inst )linux-image-\d\S+/gm) ?? []);
  }
  for (const name of ["bin", "sbin", "lib"]) {
    await Deno.mkdir(`${root}/usr/${name}`, { recursive: true });
    await Deno.symlink(`usr/${name}`, `${root}/${name}`);
  }
  const script = `mkdir -p "$0/var/lib/dpkg/info" "$0/var/lib/dpkg/updates"
    for deb in *.deb; do
      dpkg-deb --fsys-tarfile "$deb" | tar --extract --keep-directory-symlink --directory "$0" \\
        --exclude=./usr/share/doc --exclude=./usr/share/locale --exclude=./usr/share/man
      dpkg-deb --field "$deb" | sed '1a Status: install ok installed' && echo
    done >"$0/var/lib/dpkg/status"`;
  await must(["bash", "-eo", "pipefail", "-c", script, root], {
    cwd: `${work}/archives`,
    timeoutMs: TIMEOUT_MS,
  });
}

/** An apt-get that has lists of its own, takes nothing as installed, and uses this machine's archive. */
async function privateApt(arch: string, work: string): Promise<(...args: string[]) => Promise<string>> {
  await ensureOnly(silentProgress, ["debian-archive-keyring"]);
  const format = "$(ORIGIN) $(LABEL) $(REPO_URI)";
  const targets = await must(["apt-get", "indextargets", "--format", format, "Created-By: Packages"]);
  const mirror = /^Debian Debian (\S+)$/m.exec(targets)?.[1];
  if (mirror === undefined) throw new Error("This machine's apt has no Debian archive");
  for (const name of ["lists/partial", "archives/partial", "none"]) {
    await Deno.mkdir(`${work}/${name}`, { recursive: true });
  }
  await Deno.writeTextFile(`${work}/status`, "");
  await Deno.writeTextFile(`${work}/sources.list`, `deb [signed-by=${KEYRING}] ${mirror} ${SUITE} main\n`);
  const options = Object.entries({
    "APT::Architecture": arch,
    "APT::Architectures": arch,
    "APT::Sandbox::User": "root",
    "Acquire::Languages": "none",
    "Debug::NoLocking": "1",
    "Dir::Cache": work,
    "Dir::Etc::SourceList": `${work}/sources.list`,
    "Dir::Etc::SourceParts": `${work}/none`,
    "Dir::State": work,
    "Dir::State::status": `${work}/status`,
  }).map(([name, value]) => `--option=${name}=${value}`);
  return (...args) =>
    must(["apt-get", "--quiet", ...options, ...args], {
      cwd: `${work}/archives`,
      env: { LC_ALL: "C" },
      timeoutMs: TIMEOUT_MS,
    });
}
