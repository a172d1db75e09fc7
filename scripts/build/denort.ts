// SPDX-License-Identifier: GPL-2.0-or-later
import { must, run } from "../command.ts";

/** The time limit for the first answer of the server that provides denort. */
const PROBE_TIMEOUT_MS = 5_000;

/** Whether `deno compile` can get the runtime for executables, or why not. */
export type DenortAnswer = { readonly usable: true } | { readonly usable: false; readonly why: string };

/**
 * Looks for denort like `deno compile`: in DENORT_BIN, in Deno's cache, then at dl.deno.land. This is checked
 * in advance, because `deno compile` accepts a full Deno in DENORT_BIN without a warning (the result would
 * ignore the program), and may wait a long time for a server that it cannot reach.
 */
export async function findDenort(env: { get(name: string): string | undefined }): Promise<DenortAnswer> {
  const named = env.get("DENORT_BIN");
  if (named !== undefined) return await isDenort(named);
  const path = `release/v${Deno.version.deno}/denort-${Deno.build.target}.zip`;
  const { denoDir } = JSON.parse(await must([Deno.execPath(), "info", "--json"]));
  if (await exists(`${denoDir}/dl/${path}`)) return { usable: true };
  return await isReachable(`https://dl.deno.land/${path}`);
}

/** Whether this is denort: without a program in it, it does not support --version, but Deno does. */
async function isDenort(path: string): Promise<DenortAnswer> {
  if (!await exists(path)) return { usable: false, why: `DENORT_BIN names "${path}", which is not there` };
  try {
    const { stdout } = await run([path, "--version"], { timeoutMs: 10_000 });
    return stdout.startsWith("deno ")
      ? { usable: false, why: `DENORT_BIN names "${path}", which is a full Deno rather than denort` }
      : { usable: true };
  } catch (error) {
    return { usable: false, why: `DENORT_BIN names "${path}", which cannot be run (${innermost(error)})` };
  }
}

async function isReachable(url: string): Promise<DenortAnswer> {
  try {
    const response = await fetch(url, { method: "HEAD", signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) });
    if (response.ok) return { usable: true };
    return { usable: false, why: `${url} answers ${response.status}` };
  } catch (error) {
    return { usable: false, why: `${url} cannot be reached (${innermost(error)})` };
  }
}

/** Returns the innermost cause. fetch itself only reports that it failed. */
function innermost(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return error.cause === undefined ? error.message : innermost(error.cause);
}

async function exists(path: string): Promise<boolean> {
  try {
    return (await Deno.stat(path)).isFile;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return false;
    throw error;
  }
}
