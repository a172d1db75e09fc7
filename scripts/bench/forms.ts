// SPDX-License-Identifier: GPL-2.0-or-later
import { findDenort } from "../build/denort.ts";
import type { Form } from "../build/form.ts";
import { pack } from "../build/pack.ts";
import { run } from "../command.ts";
import { ROOT } from "../paths.ts";
import { silentProgress } from "../progress.ts";
import { atMostTimes, type Bench, type BenchRow } from "./row.ts";
import { isBuilt } from "./support/executable.ts";
import { serveOneVm } from "./support/one_vm_server.ts";
import { percentile } from "./support/stall.ts";

const RUNS = 31;
const TARGET = 1.15;
const COMMANDS: readonly string[] = ["--version", "vm list --help", "vm list", "complete -- vm get we"];

/** The CPU time of a client's command in the compiled form, compared to the self-extracting one. */
const bench: Bench = async ({ skip }) => {
  const denort = await findDenort(Deno.env);
  if (!denort.usable || !await isBuilt()) {
    skip("the two forms", denort.usable ? "run deno task build first" : denort.why);
    return [];
  }
  await using held = new AsyncDisposableStack();
  const directory = await Deno.makeTempDir({ dir: `${ROOT}/dist`, prefix: "forms-" });
  held.defer(() => Deno.remove(directory, { recursive: true }));
  const compiled = await packClient("compiled", directory);
  const selfExtracting = await packClient("self-extracting", directory);
  await using server = serveOneVm();
  const env = {
    VIRTX_API_SERVER: `http://127.0.0.1:${server.addr.port}`,
    XDG_CACHE_HOME: directory, // the cache of names for completion
    LC_NUMERIC: "C",
  };
  const rows: BenchRow[] = [];
  for (const command of COMMANDS) {
    const lines = [compiled, selfExtracting].map((client) => [client, ...command.split(" ")]);
    const [ours = NaN, other = NaN] = await medianCpuMs(lines, env);
    rows.push(
      atMostTimes(TARGET, `compiled, CPU time: virtx ${command}`, "ms", ours, "self-extracting", other),
    );
  }
  return rows;
};
export default bench;

/** Packs the last build's bundle, and returns the path of its `virtx`. */
async function packClient(form: Form, parent: string): Promise<string> {
  await Deno.mkdir(`${parent}/${form}`);
  await pack({ form }, `${parent}/${form}/virtxd`, silentProgress);
  await Deno.symlink("virtxd", `${parent}/${form}/virtx`);
  return `${parent}/${form}/virtx`;
}

/** The lines run in turns, so that all meet the same load. */
async function medianCpuMs(
  lines: readonly (readonly string[])[],
  env: Record<string, string>,
): Promise<readonly number[]> {
  const samples: number[][] = lines.map(() => []);
  for (let turn = 0; turn <= RUNS; turn++) {
    for (const [at, line] of lines.entries()) {
      const ms = await cpuMsOf(line, env);
      if (turn > 0) samples[at]?.push(ms); // the first one fills caches
    }
  }
  return samples.map((values) => percentile(values, 0.5));
}

/** Includes the launcher's processes. bash reports milliseconds, and /proc only hundredths of a second. */
async function cpuMsOf(line: readonly string[], env: Record<string, string>): Promise<number> {
  const { code, stderr } = await run(["bash", "-c", 'TIMEFORMAT="%3U %3S"; time "$@"', "bash", ...line], {
    env,
  });
  const [, user, system] = /([\d.]+) ([\d.]+)\n$/.exec(stderr) ?? [];
  if (code !== 0 || user === undefined) throw new Error(`${line.join(" ")} failed: ${stderr}`);
  return (Number(user) + Number(system)) * 1000;
}
