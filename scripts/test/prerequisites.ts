// SPDX-License-Identifier: GPL-2.0-or-later
import { CEPH_PACKAGES } from "../lab/ceph.ts";
import { BROWSER_PACKAGES, ensurePackages, FRESH_ROOT_PACKAGES } from "../packages.ts";
import type { Progress } from "../progress.ts";
import { asRoot } from "../root.ts";
import { guestfsEnvironment } from "./guestfs.ts";
import { keycloakArchive } from "./keycloak.ts";

/** Installs and downloads what these test files need. */
export async function installFor(files: readonly string[], progress: Progress): Promise<void> {
  const has = (pattern: RegExp) => files.some((file) => pattern.test(file));
  await ensurePackages(progress, [
    ...has(/^tests\/(debians|fresh|long|stock)\//) ? FRESH_ROOT_PACKAGES : ["git"],
    // Other long tests than those named after them use a browser or Ceph too.
    ...has(/^tests\/(lab\/(.*\/)?page_|long\/)/) ? BROWSER_PACKAGES : [],
    ...has(/^tests\/(lab\/(.*\/)?(ceph|rbd)|long\/)/) ? CEPH_PACKAGES : [],
  ]);
  if (has(/^tests\/long\/page_sso/)) await keycloakArchive(progress);
  // Browser tests have no network.
  if (has(/^tests\/long\/page_weekly_cluster/)) await guestfsEnvironment();
  await asRoot([]); // sudo asks now, rather than when all is built
}
