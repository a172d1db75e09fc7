// SPDX-License-Identifier: GPL-2.0-or-later
import { existsSync } from "node:fs";
import { must } from "../command.ts";
import { ensureOnly } from "../packages.ts";
import { ROOT } from "../paths.ts";
import type { Progress } from "../progress.ts";

const VERSION = "26.5.6", CACHE = `${ROOT}/.lab/cache`;

/** Downloads Keycloak from Maven Central, once. Returns the path of its archive. */
export async function keycloakArchive(progress: Progress): Promise<string> {
  await ensureOnly(progress, ["maven"]); // with Java
  const archive = `${CACHE}/keycloak-quarkus-dist-${VERSION}.tar.gz`;
  if (!existsSync(archive)) {
    const artifact = `org.keycloak:keycloak-quarkus-dist:${VERSION}:tar.gz`;
    await progress.step(
      "Download Keycloak",
      () =>
        must(["mvn", "-q", "-B", "dependency:copy", `-Dartifact=${artifact}`, `-DoutputDirectory=${CACHE}`], {
          timeoutMs: 900_000,
        }),
    );
  }
  return archive;
}
