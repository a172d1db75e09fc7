// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Builds the executable, and from it a .deb, an .rpm and the client's npm package in dist/. The executable
 * and both packages are also built for the other architecture. The .rpm needs rpmbuild, which is installed if
 * it is missing on Debian, and includes Serf if this machine has Go. A package whose tool is missing is left
 * out. Takes the flags of build.ts.
 */
import { DEBIAN_NAMES } from "../lib/model/architecture.ts";
import { buildArtifacts } from "./distribution/artifacts.ts";
import { installTools } from "./distribution/tools.ts";
import { ROOT } from "./paths.ts";
import { printedProgress as progress } from "./progress.ts";
import { handingBack } from "./root.ts";

const missing = await installTools(["dpkg-deb", "rpmbuild"], progress);
const hasDpkg = !missing.includes("dpkg-deb");
const hasRpmbuild = !missing.includes("rpmbuild");

await using _files = handingBack();
const { executables, packages } = await buildArtifacts({
  buildArgs: Deno.args,
  formats: [...hasDpkg ? ["deb"] as const : [], ...hasRpmbuild ? ["rpm"] as const : []],
  // The other architecture has a directory of its own, so that virtxd_*.deb still names one file.
  directoryOf: (arch) => arch === Deno.build.arch ? `${ROOT}/dist` : `${ROOT}/dist/${DEBIAN_NAMES[arch]}`,
}, progress);
for (const path of [...executables.values(), ...packages]) {
  progress.note(`built ${path}: ${((await Deno.stat(path)).size / 1e6).toFixed(1)} MB`);
}
if (!hasRpmbuild) progress.note("no .rpm was built: install rpm-build, or on Debian rpm");
if (!hasDpkg) progress.note("no .deb was built: install dpkg");
