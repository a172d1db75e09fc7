// SPDX-License-Identifier: GPL-2.0-or-later
import { installerIso } from "../../tests/long/support/installer_iso.ts";
import { seaweedProgram } from "../../tests/long/support/s3_server.ts";
import { buildVcsim, hasGo } from "../../tests/support/imports/vcsim.ts";
import { debianPackagesOf, RELEASE_TOOLS } from "../distribution/tools.ts";
import { CEPH_PACKAGES } from "../lab/ceph.ts";
import { BROWSER_PACKAGES, ensureDemoPackages, FRESH_ROOT_PACKAGES } from "../packages.ts";
import { BEYOND_DEMO } from "../packages/names.ts";
import { print, type Progress } from "../progress.ts";
import { asRoot } from "../root.ts";
import type { Dependencies } from "./dependencies.ts";
import { guestfsEnvironment } from "./guestfs.ts";
import { keycloakArchive } from "./keycloak.ts";
import { canGetTofu, tofuProgram } from "./opentofu.ts";
import { secureBootTools } from "./secure_boot_tools.ts";

/** Browser tests have no network. So what these modules would download is put into their caches first. */
const BROWSER_DOWNLOADS: Readonly<Record<string, () => Promise<unknown>>> = {
  "scripts/test/guestfs.ts": guestfsEnvironment,
  "tests/long/support/installer_iso.ts": installerIso,
  "tests/long/support/s3_server.ts": seaweedProgram,
};

/** The Debian packages that these test files need, beyond those of the demo. */
export function packagesFor(files: readonly string[], dependencies: Dependencies): readonly string[] {
  const has = (pattern: RegExp) => files.some((file) => pattern.test(file));
  const loaded = dependencies.loadedBy(files);
  const isUsed = (users: readonly string[]) =>
    has(/^tests\/(?!unit|lab|fresh)/) || users.some((user) => loaded.has(user));
  return [
    ...Object.entries(BEYOND_DEMO).filter(([, users]) => isUsed(users)).map(([name]) => name),
    ...has(/^tests\/(arm64|debians|fresh|kvm|long|platforms|san|selinux|stock|zfs)\//)
      ? FRESH_ROOT_PACKAGES
      : ["git"],
    // Other long tests than those named after them use a browser or Ceph too.
    ...has(/^tests\/(lab\/(.*\/)?page_|long\/|platforms\/)/) ? BROWSER_PACKAGES : [],
    ...has(/^tests\/(lab\/(.*\/)?(ceph|rbd)|long\/|platforms\/)/) ? CEPH_PACKAGES : [],
    // A browser test uses these nodes, and has no network to install their server.
    ...loaded.has("tests/long/features/imports/proxmox_nodes.ts") ? ["openssh-server", "zstd"] : [],
    ...has(/^tests\/platforms\/(release|repositories)_test/) ? debianPackagesOf(RELEASE_TOOLS) : [],
    ...has(/\/(page_overdue_buttons|soak)_test/) ? ["rclone"] : [],
  ];
}

/** Installs and downloads what these test files need. */
export async function installFor(
  files: readonly string[],
  dependencies: Dependencies,
  progress: Progress,
): Promise<void> {
  await ensureDemoPackages(progress, packagesFor(files, dependencies));
  if (files.includes("tests/long/page_sso_test.ts")) await keycloakArchive(progress);
  const browserTests = files.filter((file) => /\/page_[^/]*$/.test(file));
  const loaded = dependencies.loadedBy(browserTests);
  for (const [module, download] of Object.entries(BROWSER_DOWNLOADS)) {
    // If one fails, only the files that need it are to fail.
    if (loaded.has(module)) await download().catch((error) => print(`${error.message}\n`));
  }
  // Once for Go's cache, or the files that use the simulator would each compile it.
  if (dependencies.loadedBy(files).has("tests/support/imports/vcsim.ts") && await hasGo()) {
    await buildVcsim("/dev/null").catch((error) => print(`${error.message}\n`));
  }
  if (files.includes("tests/long/page_windows_test.ts")) await secureBootTools();
  // Lab tests have no network either. If the installation fails, only that file is to fail, with the remedy.
  if (files.includes("tests/lab/features/opentofu/tofu_test.ts") && await canGetTofu()) {
    await tofuProgram().catch((error) => print(`${error.message}: ${error.cause}\n`));
  }
  await asRoot([]); // sudo asks now, rather than when all is built
}
