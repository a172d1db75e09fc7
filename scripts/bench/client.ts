// SPDX-License-Identifier: GPL-2.0-or-later
import { RUNTIME_FLAGS } from "../build/runtime_flags.ts";
import type { Bench, BenchRow } from "./row.ts";
import { EXECUTABLE } from "../executable.ts";
import { isBuilt } from "./support/executable.ts";
import { serveOneVm } from "./support/one_vm_server.ts";
import { percentile } from "./support/stall.ts";

const RUNS = 20;

/** Two programs for the bare runtime: one does nothing, and one sends the requests of `vm list`. */
const EMPTY = "Deno.exit(0);";
const ASKING = `
const server = Deno.env.get("VIRTX_API_SERVER");
await Promise.all(["/vms", "/hosts"].map(async (path) => (await fetch(server + path)).json()));
Deno.exit(0);`;

/** How long the client takes from its start to its end, compared to the bare runtime. */
const bench: Bench = async ({ skip }) => {
  if (!await isBuilt()) {
    skip("start of the client", "run deno task build first");
    return [];
  }
  const directory = await Deno.makeTempDir({ prefix: "virtxd-bench-" });
  await using server = serveOneVm();
  try {
    await Deno.writeTextFile(`${directory}/empty.js`, EMPTY);
    await Deno.writeTextFile(`${directory}/asking.js`, ASKING);
    const runtime = [Deno.execPath(), "run", "--quiet", "--no-config", "--no-lock", ...RUNTIME_FLAGS];
    const env = {
      ...Deno.env.toObject(),
      VIRTX_API_SERVER: `http://127.0.0.1:${server.addr.port}`,
      DENO_NO_UPDATE_CHECK: "1",
      XDG_CACHE_HOME: directory, // the cache of names for completion
    };
    const [version, list, names, empty, asking] = await medians([
      [EXECUTABLE, "version"],
      [EXECUTABLE, "vm", "list"],
      [EXECUTABLE, "complete", "--", "vm", "get", "we"],
      [...runtime, `${directory}/empty.js`],
      [...runtime, `${directory}/asking.js`],
    ], env);
    return [
      row("client: version", version, "the runtime, empty", empty, 1.9),
      row("client: vm list", list, "the runtime, asking the same", asking),
      { ...row("client: completion of a name", names, "the runtime, empty", empty), ...atMostMs(names, 200) },
    ];
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
};
export default bench;

function row(
  name: string,
  value = NaN,
  comparedTo: string,
  comparedValue = NaN,
  most?: number,
): BenchRow {
  const ratio = value / comparedValue;
  const target = most === undefined ? {} : { target: `≤ ${most} ×`, ok: ratio <= most };
  return { name, value, unit: "ms", comparedTo, comparedValue, ratio, ...target };
}

function atMostMs(value = NaN, most: number): Pick<BenchRow, "target" | "ok"> {
  return { target: `≤ ${most} ms`, ok: value <= most };
}

/** How long each command line takes, in milliseconds. They run in turns, so that all meet the same load. */
async function medians(
  lines: readonly (readonly string[])[],
  env: Record<string, string>,
): Promise<readonly number[]> {
  const taken: number[][] = lines.map(() => []);
  for (let run = 0; run <= RUNS; run++) {
    for (const [i, [program = "", ...args]] of lines.entries()) {
      const began = performance.now();
      const { success } = await new Deno.Command(program, { args, env, stdout: "null", stderr: "inherit" })
        .output();
      if (!success) throw new Error(`${program} ${args.join(" ")} failed`);
      // The first one fills caches.
      if (run > 0) taken[i]?.push(performance.now() - began);
    }
  }
  return taken.map((times) => percentile(times, 0.5));
}
