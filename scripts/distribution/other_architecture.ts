// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Builds the executable and the .deb for an architecture that this machine need not have. The program is the
 * same for all, and Deno publishes its runtime for each one on npm.
 */
import { createHash } from "node:crypto";
import type { Architecture } from "../../lib/model/architecture.ts";
import { BUNDLE } from "../build/pack.ts";
import { replaceFile } from "../build/replace_file.ts";
import { RUNTIME_FLAGS } from "../build/runtime_flags.ts";
import { assemble } from "../build/self_extracting.ts";
import { must } from "../command.ts";
import { BUILT_EXECUTABLE } from "../executable.ts";
import { ROOT } from "../paths.ts";
import { layOut } from "./contents.ts";
import { buildDeb } from "./deb.ts";

const RUNTIME_PACKAGES: Readonly<Record<Architecture, string>> = {
  x86_64: "@deno/linux-x64-glibc",
  aarch64: "@deno/linux-arm64-glibc",
};
const DOWNLOAD_TIMEOUT_MS = 600_000;

/**
 * Builds the executable and the .deb for an architecture.
 * @param work an empty directory
 * @returns the paths of the executable and the .deb, which are in `directory`
 */
export async function packageFor(
  arch: Architecture,
  work: string,
  directory: string,
): Promise<{ readonly executable: string; readonly deb: string }> {
  const executable = await executableFor(arch, directory);
  await layOut(`${work}/root`, executable);
  return { executable, deb: await buildDeb(`${work}/root`, directory, arch) };
}

/**
 * Packs the last build's program for an architecture, and returns its path. This machine cannot run the
 * result, so it gets no smoke test.
 */
export async function executableFor(arch: Architecture, directory: string): Promise<string> {
  const executable = `${directory}/virtxd`;
  await Deno.mkdir(directory, { recursive: true });
  const runtime = await downloadRuntime(arch);
  const packedRuntime = `${ROOT}/dist/deno-${Deno.version.deno}-${arch}-npm.gz`;
  await replaceFile(
    executable,
    (output) => assemble({ runtime, packedRuntime, program: BUNDLE, flags: RUNTIME_FLAGS, output }),
  );
  const bill = JSON.parse(await Deno.readTextFile(`${BUILT_EXECUTABLE}.cdx.json`));
  const sha256 = createHash("sha256").update(await Deno.readFile(executable)).digest("hex");
  bill.metadata.component.hashes = [{ alg: "SHA-256", content: sha256 }];
  await Deno.writeTextFile(`${executable}.cdx.json`, JSON.stringify(bill, undefined, 2) + "\n");
  return executable;
}

/** Returns the path of this version of Deno in its own cache. It checks the registry's checksum. */
async function downloadRuntime(arch: Architecture): Promise<string> {
  const id = `${RUNTIME_PACKAGES[arch]}@${Deno.version.deno}`;
  const info = await must([Deno.execPath(), "info", "--json", "--no-config", "--no-lock", `npm:${id}`], {
    timeoutMs: DOWNLOAD_TIMEOUT_MS,
  });
  const { npmPackages } = JSON.parse(info) as { npmPackages: Record<string, { localPath?: string }> };
  const directory = npmPackages[id]?.localPath;
  if (directory === undefined) throw new Error(`Deno does not say where it has put ${id}`);
  return `${directory}/deno`;
}
