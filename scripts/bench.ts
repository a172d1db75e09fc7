// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * `deno task bench [filter…] [--runs=N]`: measures what scripts/bench/ holds, prints a table and writes
 * dist/bench.json after each module. Exits 1 if a target was missed, or a run failed. A filter is the name of
 * a module, such as api.ts, or a part of several names, such as cluster.
 *
 * With `--against=COMMIT`, an earlier version is measured in turns with this one, and the table compares
 * them.
 */
import { parseArgs } from "node:util";
import type { Bench, BenchRow } from "./bench/row.ts";
import { measureBoth } from "./bench/support/comparison.ts";
import { Runs } from "./bench/support/runs.ts";
import { formatTable } from "./bench/support/table.ts";
import { buildIn, checkOut } from "./checkout.ts";
import { ensurePackages } from "./packages.ts";
import { ROOT } from "./paths.ts";
import { print, printedProgress } from "./progress.ts";
import { throughSudo } from "./root.ts";

const MODULES = new URL("bench/", import.meta.url);
const RESULTS = new URL("../dist/bench.json", import.meta.url);
const HELPERS: readonly string[] = ["row.ts"];
const DEFAULT_RUNS = 3;

async function main(args: readonly string[]): Promise<number> {
  const { values, positionals: filters } = parseArgs({
    args: [...args],
    options: { runs: { type: "string" }, against: { type: "string" }, help: { type: "boolean" } },
    allowPositionals: true,
  });
  if (values.help) {
    print(
      `deno task bench [filter…] [--runs=N] [--against=COMMIT]\n${moduleNames(MODULES, []).join("\n")}\n`,
    );
    return 0;
  }
  const runs = Number(values.runs ?? DEFAULT_RUNS);
  if (!Number.isInteger(runs) || runs < 1) throw new Error("--runs must be a whole number from 1 on");
  const [skipped, failures] = [new Set<string>(), new Set<string>()];
  const rows: BenchRow[] = [];
  const measured = values.against === undefined
    ? measure(moduleNames(MODULES, filters), runs, skipped, failures)
    : compare(values.against, filters, runs, failures);
  for await (const some of measured) {
    rows.push(...some);
    await writeResults({ runs, rows, skipped: [...skipped], failures: [...failures] });
  }
  print(`\nMedians of ${runs}:\n${formatTable(rows)}`);
  for (const line of [...skipped, ...failures]) print(`${line}\n`);
  return failures.size === 0 && rows.every((row) => row.ok !== false) ? 0 : 1;
}

async function writeResults(results: object): Promise<void> {
  await Deno.mkdir(new URL(".", RESULTS), { recursive: true });
  const { os, arch } = Deno.build;
  const machine = { os, arch, cpus: navigator.hardwareConcurrency };
  const report = { date: new Date().toISOString(), ...machine, ...results };
  await Deno.writeTextFile(RESULTS, JSON.stringify(report, null, 2) + "\n");
}

/** Yields the rows of one module after another. */
async function* measure(
  names: readonly string[],
  runs: number,
  skipped: Set<string>,
  failures: Set<string>,
): AsyncGenerator<readonly BenchRow[]> {
  const skip = (what: string, why: string) => skipped.add(`not measured: ${what}: ${why}`);
  for (const name of names) {
    const { default: bench }: { default: Bench } = await import(new URL(name, MODULES).href);
    const measured = new Runs(failures);
    for (let run = 1; run <= runs; run++) {
      const title = `${name}, ${run} of ${runs}`;
      await measured.add(title, () => printedProgress.step(title, () => bench({ skip })));
    }
    yield measured.medians();
  }
}

async function* compare(
  commit: string,
  filters: readonly string[],
  runs: number,
  failures: Set<string>,
): AsyncGenerator<readonly BenchRow[]> {
  await using earlier = await checkOut(commit);
  const before = earlier.directory;
  for (const [what, directory] of [[commit, before], ["this version", ROOT]] as const) {
    await printedProgress.step(`build ${what}`, () => buildIn(directory));
  }
  const there = moduleNames(`${before}/scripts/bench`, filters);
  const modules = moduleNames(MODULES, filters).filter((name) => there.includes(name));
  yield* measureBoth({ before, now: ROOT, commit, modules, runs, failures }, printedProgress);
}

function moduleNames(directory: string | URL, filters: readonly string[]): string[] {
  return Array.from(Deno.readDirSync(directory))
    .filter((entry) => entry.isFile && entry.name.endsWith(".ts") && !HELPERS.includes(entry.name))
    .map((entry) => entry.name)
    .filter((name) => filters.length === 0 || filters.some((filter) => selects(filter, name)))
    .sort();
}

function selects(filter: string, module: string): boolean {
  return filter.endsWith(".ts") ? module === filter : module.includes(filter);
}

if (import.meta.main) {
  await ensurePackages(printedProgress);
  Deno.exit(await throughSudo(import.meta.url) ?? await main(Deno.args));
}
