// SPDX-License-Identifier: GPL-2.0-or-later
/** The client as an npm package: the executable's bundle, a starter, and Deno as a dependency. */
import project from "../../deno.json" with { type: "json" };
import { BUNDLE } from "../build/pack.ts";
import { ISOLATION_FLAGS } from "../build/self_extracting.ts";
import { must } from "../command.ts";
import { ROOT } from "../paths.ts";

export const NPM_NAME = `virtx-${project.version}.tgz`;

/** npm installs the one that fits. Unlike the package `deno`, they need no install script. */
const RUNTIMES = [
  "darwin-arm64",
  "darwin-x64",
  "linux-arm64-glibc",
  "linux-x64-glibc",
  "win32-arm64",
  "win32-x64",
];

/** The user chooses the files, servers and editor, so these cannot be narrowed. */
const PERMISSIONS = [
  "--deny-ffi",
  "--allow-env",
  "--allow-net",
  "--allow-read",
  "--allow-run",
  "--allow-sys",
  "--allow-write",
];

/**
 * Packs the bundle of the last build. The same bundle gives the same bytes.
 * @param work a scratch directory
 * @param registryName its name in the npm registry. Without one, npm refuses to publish it
 * @returns the path of the tarball in `destination`
 */
export async function buildNpm(work: string, destination: string, registryName?: string): Promise<string> {
  const root = `${work}/package`;
  await Deno.mkdir(`${root}/bin`, { recursive: true });
  await must(["cp", "--recursive", BUNDLE, `${root}/lib`]);
  await Deno.copyFile(`${ROOT}/LICENSE`, `${root}/LICENSE`);
  const starter = await Deno.readTextFile(`${ROOT}/scripts/distribution/npm_starter.cjs`);
  await Deno.writeTextFile(`${root}/bin/virtx.cjs`, `#!/usr/bin/env node\n${starter}`, { mode: 0o755 });
  await writeJson(`${root}/bin/settings.json`, {
    denoVersion: Deno.version.deno,
    flags: [...ISOLATION_FLAGS, "--no-prompt", "--unstable-net"],
    permissions: PERMISSIONS,
    ignoredVariables: await ignoredVariables(),
  });
  await writeJson(`${root}/package.json`, {
    name: registryName ?? "virtx",
    version: project.version,
    description: "Command line and OpenTofu provider for virtxd, a manager of KVM clusters",
    license: project.license,
    ...registryName === undefined && { private: true },
    type: "module",
    bin: { virtx: "bin/virtx.cjs" },
    engines: { node: ">=26" },
    optionalDependencies: Object.fromEntries(RUNTIMES.map((name) => [`@deno/${name}`, Deno.version.deno])),
  });
  const tarball = `${destination}/${NPM_NAME}`;
  await must([
    ...[
      "tar",
      "--sort=name",
      "--mtime=@0",
      "--owner=0",
      "--group=0",
      "--numeric-owner",
      "--mode=u=rwX,go=rX",
    ],
    ...["--use-compress-program=gzip -n", `--file=${tarball}`, `--directory=${work}`, "--create", "package"],
  ]);
  return tarball;
}

/** The settings of the runtime that the executable's launcher removes from the environment. */
async function ignoredVariables(): Promise<readonly string[]> {
  const launcher = await Deno.readTextFile(`${ROOT}/scripts/build/launcher.sh`);
  const names = /^ *unset ((?:.*\\\n)*.*)/m.exec(launcher)?.[1]?.match(/\w+/g);
  if (!names?.includes("DENO_CERT")) throw new Error("Cannot find the variables that launcher.sh unsets");
  return names;
}

async function writeJson(path: string, value: unknown): Promise<void> {
  await Deno.writeTextFile(path, `${JSON.stringify(value, undefined, 2)}\n`);
}
