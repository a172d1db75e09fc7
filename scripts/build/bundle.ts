// SPDX-License-Identifier: GPL-2.0-or-later
import * as esbuild from "esbuild";
import { must } from "../command.ts";
import { bundleForBrowsers } from "./browser.ts";
import { type Component, noticesText, packagesIn, readComponents } from "./components.ts";
import { type LoadedParts, mergeClientChunks } from "./merge.ts";
import { tune } from "./tune.ts";

/** The entry point of a bundle. */
export const BUNDLE_MAIN = "main.js";

/** The maximum line length, so that positions in stack traces are useful. */
const LINE_LENGTH = 200;

/** For esbuild, which `deno bundle` runs too: it would spend a quarter of its time collecting garbage. */
const GO_SETTINGS = { GOGC: "off", GOMEMLIMIT: "1GiB" };

/** The files of the project that a bundle is made from. */
const SOURCES = ["deno.json", "deno.lock", "main.ts", "lib"];

const CLIENT_START = ["lib/cli/main.ts", "lib/features/cli.ts"];
const CONNECTED = [...CLIENT_START, "lib/cli/config/servers.ts"];
const VM_DETAILS = ["backups", "ha", "networks"].map((name) => `lib/features/${name}/cli/vm_details.ts`);
const PARTS: LoadedParts = {
  commands: [
    CLIENT_START,
    [...CONNECTED, "lib/cli/run/vm/vm_create.ts"],
    [...CONNECTED, "lib/cli/run/vm/vm_delete.ts"],
    [...CONNECTED, "lib/cli/run/vm/vm_get.ts", ...VM_DETAILS],
    [...CONNECTED, "lib/cli/run/vm/vm_list.ts"],
    [...CONNECTED, "lib/cli/run/storage/snapshot_create.ts", "lib/cli/run/storage/snapshot_delete.ts"],
  ],
  daemon: ["lib/serve/serve.ts"],
  workers: ["lib/posix/files_worker.ts", "lib/posix/device_worker.ts", "lib/pki/signing_worker.ts"],
};

/**
 * Bundles main.ts and its imports into a directory of JavaScript files, one for each part that is loaded
 * separately. Both forms of the executable run this. It needs a fifth less memory than separate modules.
 *
 * The result only depends on the sources, not on their location. The bundler includes the relative path from
 * the sources to the npm packages, and names files by a hash of it, so the sources are copied to a place
 * where this path is always the same.
 *
 * @returns what the executable consists of, beside our own code
 */
export async function bundle(root: string, directory: string): Promise<readonly Component[]> {
  // esbuild's API has no option for the environment of its process.
  for (const [name, value] of Object.entries(GO_SETTINGS)) Deno.env.set(name, value);
  await Deno.mkdir(directory, { recursive: true });
  const { denoDir } = JSON.parse(await must([Deno.execPath(), "info", "--json"])) as { denoDir: string };
  const copy = await Deno.makeTempDir({ dir: denoDir, prefix: "bundle-" });
  const packages = new Set<string>();
  try {
    await must(["cp", "--recursive", ...SOURCES, copy], { cwd: root });
    await must([
      Deno.execPath(),
      "bundle",
      "--quiet",
      "--platform=deno",
      "--code-splitting",
      `--outdir=${directory}`,
      "main.ts",
    ], { cwd: copy, timeoutMs: 600_000 });
    const chunks = new Map<string, string>();
    for (const { name } of await Array.fromAsync(Deno.readDir(directory))) {
      const path = `${directory}/${name}`;
      const code = await Deno.readTextFile(path);
      for (const found of packagesIn(code)) packages.add(found);
      chunks.set(name, tune(code, name));
      await Deno.remove(path);
    }
    for (const [name, code] of await mergeClientChunks(chunks, BUNDLE_MAIN, PARTS)) {
      await Deno.writeTextFile(`${directory}/${name}`, await compact(code));
    }
    for (const found of await bundleForBrowsers(copy, directory)) packages.add(found);
  } finally {
    await Deno.remove(copy, { recursive: true });
    await esbuild.stop();
  }
  const lock = await Deno.readTextFile(`${root}/deno.lock`);
  const components = await readComponents(packages, denoDir, lock);
  const notices = JSON.stringify(noticesText(components));
  await Deno.writeTextFile(`${directory}/licences.js`, `export default ${notices};\n`); // lib/cli/run/licences.ts
  return components;
}

/**
 * Removes comments except licences, and writes the rest in ASCII: V8 keeps the source in memory, with two
 * bytes per character if one of them needs it. Names are kept for stack traces.
 */
async function compact(code: string): Promise<string> {
  const { code: compacted } = await esbuild.transform(code, {
    charset: "ascii",
    lineLimit: LINE_LENGTH,
    minifyWhitespace: true,
    target: "esnext",
  });
  return compacted;
}
