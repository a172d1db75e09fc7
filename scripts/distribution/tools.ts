// SPDX-License-Identifier: GPL-2.0-or-later
/** The programs of the distributions that make packages and repositories. */
import { run } from "../command.ts";
import { ensureOnly, PackagesMissing } from "../packages.ts";
import type { Progress } from "../progress.ts";

const DEBIAN_PACKAGES = {
  "apt-ftparchive": "apt-utils",
  "createrepo_c": "createrepo-c",
  "dpkg-deb": "dpkg",
  "gpg": "gnupg",
  "gpg-agent": "gnupg",
  "rpmbuild": "rpm",
  "rpmsign": "rpm",
} as const;

export type Tool = keyof typeof DEBIAN_PACKAGES;

export const RELEASE_TOOLS = Object.keys(DEBIAN_PACKAGES) as readonly Tool[];

export async function hasProgram(name: string): Promise<boolean> {
  return (await run(["sh", "-c", 'command -v "$0"', name])).code === 0;
}

/** Installs those that are missing, if this is Debian and the user may. Returns those that still are. */
export async function installTools(tools: readonly Tool[], progress: Progress): Promise<readonly Tool[]> {
  const missing = await missingTools(tools);
  if (missing.length === 0 || !await hasProgram("apt-get") || !await hasProgram("dpkg-query")) return missing;
  await ensureOnly(progress, debianPackagesOf(missing)).catch((error) => {
    if (!(error instanceof PackagesMissing)) throw error;
  });
  return await missingTools(tools);
}

export function debianPackagesOf(tools: readonly Tool[]): readonly string[] {
  return [...new Set(tools.map((tool) => DEBIAN_PACKAGES[tool]))];
}

async function missingTools(tools: readonly Tool[]): Promise<readonly Tool[]> {
  const found = await Promise.all(tools.map(hasProgram));
  return tools.filter((_, at) => !found[at]);
}
