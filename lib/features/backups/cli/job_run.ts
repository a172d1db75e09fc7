// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { isForPeople } from "../../../cli/output/format.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import type { BackupJobVm } from "../../../model/api.gen.ts";
import { isAway, VirtxError } from "../../../model/error.ts";
import { delay } from "../../../std/delay.ts";

const POLL_MAX_MS = 5_000;
/** How long a host may be silent, for example while its virtxd restarts. */
const PATIENCE_MS = 30_000;

/** `backup job run`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { printer } = context;
  const name = input.required("name");
  const cluster = await context.cluster();
  await cluster.call("POST /backup-jobs/{name}/run", { name });
  if (!input.flag("wait")) {
    printer.done({ name }, `${name}: starts within 30 seconds; see virtx operation list`);
    if (!context.options.quiet) {
      context.err.line("With --wait, it starts at once and shows the result.");
    }
    return ExitCode.ok;
  }
  const items = await follow(context, name);
  if (items.length === 0) throw new VirtxError("conflict", `The backup job "${name}" covers no VM`);
  await printer.list({
    name: ({ name }) => name,
    columns: [
      { heading: "VM", text: ({ name }) => name },
      { heading: "RESULT", text: ({ state }) => state },
      { heading: "BACKUP", text: ({ backup }) => backup || "-" },
      { heading: "REASON", text: ({ reason }) => reason || "-" },
    ],
    record: (item) => ({ ...item }),
  }, items);
  return items.some(({ state }) => state === "failed" || state === "unknown")
    ? ExitCode.refused
    : ExitCode.ok;
}

/** Returns the result for each VM that the job has covered meanwhile. */
async function follow({ cluster, err, options }: Context, name: string): Promise<readonly BackupJobVm[]> {
  const results = new Map<string, BackupJobVm>();
  const isUnderWay = ({ state }: BackupJobVm): boolean => state === "waiting" || state === "running";
  const isOpen = (item: BackupJobVm): boolean => isUnderWay(item) || item.state === "unknown";
  let heardAt = performance.now();
  for (let ms = 50;; ms = Math.min(1.3 * ms, POLL_MAX_MS)) {
    await delay(ms);
    const isPatient = performance.now() - heardAt < PATIENCE_MS;
    const run = await (await cluster()).call("GET /backup-jobs/{name}/run", { name }).catch((error) => {
      if (!isAway(error) || !isPatient) throw error;
    });
    if (!run) continue;
    const covered = new Set(run.items.map(({ vm }) => vm));
    const dropped = [...results.values()].filter(({ vm }) => !covered.has(vm))
      .map((item) => ({ ...item, state: "failed" as const, reason: "the job no longer covers it" }));
    for (const item of [...run.items, ...dropped]) {
      const before = results.get(item.vm);
      if (before && !isOpen(before)) continue;
      results.set(item.vm, item);
      const isNews = item.state !== (before?.state ?? "waiting");
      if (isNews && isForPeople(options.format) && !options.quiet) {
        err.line(sanitize(`${item.name}: ${item.state}`));
      }
    }
    const items = [...results.values()];
    if (items.some(isUnderWay)) heardAt = performance.now();
    else if (!isPatient || !items.some(isOpen)) return items;
  }
}
