// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Builds the executable, and from it a .deb, an .rpm and the client's npm package in dist/. The executable
 * and the .deb are also built for the other architecture. The .rpm needs rpmbuild, which is installed if it
 * is missing on Debian, and includes Serf if this machine has Go. A package whose tool is missing is left
 * out. Takes the flags of build.ts.
 */
import { DEBIAN_NAMES } from "../lib/model/architecture.ts";
import { must, run } from "./command.ts";
import { layOut } from "./distribution/contents.ts";
import { buildDeb } from "./distribution/deb.ts";
import { buildNpm } from "./distribution/npm.ts";
import { executableFor, packageFor } from "./distribution/other_architecture.ts";
import { buildRpm } from "./distribution/rpm.ts";
import { layOutSerf } from "./distribution/serf.ts";
import { ensureOnly, PackagesMissing } from "./packages.ts";
import { ROOT } from "./paths.ts";
import { printedProgress as progress } from "./progress.ts";
import { handingBack } from "./root.ts";

const dist = `${ROOT}/dist`;

async function hasProgram(name: string): Promise<boolean> {
  return (await run(["sh", "-c", 'command -v "$0"', name])).code === 0;
}

const hasDpkg = await hasProgram("dpkg-deb");
if (!await hasProgram("rpmbuild") && await hasProgram("apt-get")) {
  await ensureOnly(progress, ["rpm"]).catch((error) => {
    if (!(error instanceof PackagesMissing)) throw error;
  });
}
const hasRpmbuild = await hasProgram("rpmbuild");
await progress.step(
  "build the executable",
  () =>
    must([Deno.execPath(), "run", "--allow-all", `${ROOT}/scripts/build.ts`, ...Deno.args], {
      timeoutMs: 900_000,
    }),
);

await using _files = handingBack();
await using held = new AsyncDisposableStack();
const work = await Deno.makeTempDir({ dir: dist, prefix: "package-" });
held.defer(() => Deno.remove(work, { recursive: true }));
const root = `${work}/root`;
await progress.step("collect the files", () => layOut(root));
const built: string[] = [];
if (hasRpmbuild) {
  const rpmRoot = `${work}/rpm-root`;
  await must(["cp", "--archive", "--link", root, rpmRoot]);
  if (!await progress.step("build Serf", () => layOutSerf(rpmRoot))) {
    progress.note("Go is not installed, so the .rpm lacks Serf, which clusters need");
  }
  built.push(await progress.step("rpmbuild", () => buildRpm(rpmRoot, work, dist)));
}
if (hasDpkg) built.push(await progress.step("dpkg-deb", () => buildDeb(root, dist)));
built.push(await progress.step("pack the client for npm", () => buildNpm(`${work}/npm`, dist)));
const otherArch = Deno.build.arch === "x86_64" ? "aarch64" : "x86_64";
// A directory of its own, so that virtxd_*.deb still names one file.
const otherDist = `${dist}/${DEBIAN_NAMES[otherArch]}`;
await progress.step(`build for ${otherArch}`, async () => {
  if (!hasDpkg) return void built.push(await executableFor(otherArch, otherDist));
  const { executable, deb } = await packageFor(otherArch, `${work}/other`, otherDist);
  built.push(executable, deb);
});
for (const path of built) {
  progress.note(`built ${path}: ${((await Deno.stat(path)).size / 1e6).toFixed(1)} MB`);
}
if (!hasRpmbuild) progress.note("no .rpm was built: install rpm-build, or on Debian rpm");
if (!hasDpkg) progress.note("no .deb was built: install dpkg");
