// SPDX-License-Identifier: GPL-2.0-or-later
/** Builds what users download, for `deno task package` and `deno task release`. */
import { type Architecture, ARCHITECTURES } from "../../lib/model/architecture.ts";
import { must } from "../command.ts";
import { BUILT_EXECUTABLE } from "../executable.ts";
import { ROOT } from "../paths.ts";
import type { Progress } from "../progress.ts";
import { layOut } from "./contents.ts";
import { buildDeb } from "./deb.ts";
import { buildNpm } from "./npm.ts";
import { executableFor } from "./other_architecture.ts";
import { buildRpm } from "./rpm.ts";
import { layOutSerf } from "./serf.ts";

export interface ArtifactOptions {
  /** The flags of build.ts. */
  readonly buildArgs: readonly string[];
  readonly formats: readonly ("deb" | "rpm")[];
  /** Where an architecture's files go. This machine's executable stays where the build writes it. */
  readonly directoryOf: (arch: Architecture) => string;
  readonly maintainer?: string | undefined;
  readonly npmName?: string | undefined;
}

/** The paths of what was built. */
export interface Artifacts {
  /** Each has its bill of materials beside it, with the suffix `.cdx.json`. */
  readonly executables: ReadonlyMap<Architecture, string>;
  readonly packages: readonly string[];
}

/** Builds the executable and its packages for every architecture, and the client's npm package. */
export async function buildArtifacts(options: ArtifactOptions, progress: Progress): Promise<Artifacts> {
  const build = [Deno.execPath(), "run", "--allow-all", `${ROOT}/scripts/build.ts`, ...options.buildArgs];
  await progress.step("build the executable", () => must(build, { timeoutMs: 900_000 }));

  using dist = await Deno.open(`${ROOT}/dist`);
  await dist.lock(true); // another build would replace the bundle between two packages
  await using held = new AsyncDisposableStack();
  const work = await Deno.makeTempDir({ dir: `${ROOT}/dist`, prefix: "package-" });
  held.defer(() => Deno.remove(work, { recursive: true }));
  const executables = new Map<Architecture, string>();
  const packages: string[] = [];
  for (const arch of ARCHITECTURES) {
    const executable = arch === Deno.build.arch
      ? BUILT_EXECUTABLE
      : await progress.step(`${arch}: the executable`, () => executableFor(arch, options.directoryOf(arch)));
    executables.set(arch, executable);
    packages.push(...await buildPackages(executable, arch, `${work}/${arch}`, options, progress));
  }
  const packClient = () => buildNpm(`${work}/npm`, options.directoryOf(Deno.build.arch), options.npmName);
  packages.push(await progress.step("pack the client for npm", packClient));
  return { executables, packages };
}

async function buildPackages(
  executable: string,
  arch: Architecture,
  work: string,
  { formats, directoryOf, maintainer }: ArtifactOptions,
  progress: Progress,
): Promise<readonly string[]> {
  if (formats.length === 0) return [];
  const directory = directoryOf(arch);
  const root = `${work}/root`;
  const built: string[] = [];
  await progress.step(`${arch}: collect the files`, () => layOut(root, executable));
  if (formats.includes("rpm")) {
    const rpmRoot = `${work}/rpm-root`;
    await must(["cp", "--archive", "--link", root, rpmRoot]);
    if (!await progress.step(`${arch}: build Serf`, () => layOutSerf(rpmRoot, arch))) {
      progress.note("Go is not installed, so the .rpm lacks Serf, which clusters need");
    }
    built.push(
      await progress.step(`${arch}: rpmbuild`, () => buildRpm(rpmRoot, work, directory, arch, maintainer)),
    );
  }
  if (formats.includes("deb")) {
    built.push(await progress.step(`${arch}: dpkg-deb`, () => buildDeb(root, directory, arch, maintainer)));
  }
  return built;
}
