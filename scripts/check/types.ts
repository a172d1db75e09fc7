// SPDX-License-Identifier: GPL-2.0-or-later
import { must } from "../command.ts";
import { exists } from "../files.ts";

/**
 * Deno has types for Node's API, but does not print them. If these were in deno.json, they would replace
 * Deno's.
 */
const NODE_TYPES = { "@types/node": "npm:@types/node@26.6.13" };

/** The locations of the types of Deno and all packages. */
export interface Types {
  /** The directory whose node_modules contains the packages of deno.json. */
  readonly directory: string;
  /** The file with the output of `deno types`. */
  readonly deno: string;
}

/**
 * Prepares the types of Deno and all npm packages for TypeScript, which reads neither `npm:` imports nor
 * Deno's cache. This takes a second, so the result is stored in Deno's cache under a hash of its sources.
 */
export async function layOutTypes(root: string): Promise<Types> {
  const config = await Deno.readTextFile(`${root}/deno.json`);
  const lock = await Deno.readTextFile(`${root}/deno.lock`);
  const cache = `${await denoDirectory()}/virtxd_types`;
  const imports = { ...JSON.parse(config).imports, ...NODE_TYPES };
  const name = await sha256(JSON.stringify([Deno.version, imports, lock]));
  const types = { directory: `${cache}/${name}`, deno: `${cache}/${name}/deno.d.ts` };
  if (await exists(types.deno)) return types;

  await Deno.mkdir(cache, { recursive: true });
  const unfinished = await Deno.makeTempDir({ dir: cache, prefix: "unfinished-" });
  try {
    await Deno.writeTextFile(
      `${unfinished}/deno.json`,
      JSON.stringify({ imports, nodeModulesDir: "auto", lock: { frozen: false } }),
    );
    await Deno.writeTextFile(`${unfinished}/deno.lock`, lock);
    await must([Deno.execPath(), "install", "--quiet"], { cwd: unfinished, timeoutMs: 300_000 });
    await Deno.writeTextFile(`${unfinished}/deno.d.ts`, await must([Deno.execPath(), "types"]));
    await Deno.rename(unfinished, types.directory);
  } catch (error) {
    await Deno.remove(unfinished, { recursive: true });
    if (!await exists(types.deno)) throw error; // another run was faster
  }
  return types;
}

async function denoDirectory(): Promise<string> {
  const { denoDir } = JSON.parse(await must([Deno.execPath(), "info", "--json"]));
  return denoDir;
}

async function sha256(text: string): Promise<string> {
  const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(text));
  return new Uint8Array(digest).toHex();
}
