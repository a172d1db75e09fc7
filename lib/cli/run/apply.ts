// SPDX-License-Identifier: GPL-2.0-or-later
import { widensRights } from "../../model/effect.ts";
import { errorMessage } from "../../model/error.ts";
import { listed } from "../../std/listed.ts";
import { declaredIn } from "../apply/declared.ts";
import { execute, type Progress } from "../apply/execute.ts";
import { readEntries } from "../apply/files.ts";
import { idOf, openSite, type Planned, type Site } from "../apply/kind.ts";
import { StackLock } from "../apply/lock.ts";
import { Meter } from "../apply/meter.ts";
import { plan } from "../apply/plan.ts";
import { confirm } from "../changes/prompt.ts";
import { printDifferences } from "../changes/update.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { sanitize } from "../output/sanitize.ts";
import { durationOf } from "../output/units.ts";
import { kindsOf } from "../apply/kinds.ts";
import type { CliFeature } from "../extension/feature.ts";
import { isForPeople } from "../output/format.ts";

const MARKS = { create: "+", restore: "+", update: "~", delete: "-" } as const;
const LOCK_TIMEOUT_MS = 600_000;

/** `apply`. */
export async function run(
  context: Context,
  input: Input,
  features: readonly CliFeature[],
): Promise<ExitCode> {
  const { err, options: { quiet } } = context;
  const patienceMs = durationOf(input.string("lock-timeout"), "--lock-timeout") ?? LOCK_TIMEOUT_MS;
  const mistakes: string[] = [];
  const { entries, ignored } = await readEntries(input.words("path"), mistakes);
  const declaration = declaredIn(entries, await kindsOf(features), input, mistakes);
  // They wait until no progress is on the screen.
  const warnings = new Set<string>();
  if (ignored.length > 0) warnings.add(`ignored, since not .yaml, .json or .toml: ${listed(ignored, 20)}`);
  const showWarnings = (): void => {
    for (const text of quiet ? [] : warnings) err.line(sanitize(`warning: ${text}`));
    warnings.clear();
  };

  await using lock = new StackLock(await context.cluster(), declaration.stack);
  if (mistakes.length === 0 && !input.flag("dry-run")) await lock.take(context, patienceMs);
  const site: Site = {
    ...await openSite(context, input, (text) => warnings.add(text)),
    stack: declaration.stack,
    audience: isForPeople(context.options.format) ? "people" : "programs",
  };
  let groups: Planned[][];
  try {
    using meter = new Meter(context);
    groups = await plan(declaration, site, mistakes, meter);
  } finally {
    showWarnings();
  }
  const steps = groups.flat();
  const changing = steps.filter(({ action }) => action !== "none");
  const due = changing.filter(({ skipped }) => !skipped);
  const progress = new Map<Planned, Progress>();
  if (!quiet) {
    showPlan(context, steps);
    // Other effects follow the run. These can still be stopped.
    const { effects } = context.printer;
    effects.show(err, effects.predicted.items.filter(widensRights));
  }
  try {
    if (input.flag("dry-run")) {
      // Of a skipped VM, even that may be unknown.
      if (changing.some(({ action, changes }) => action === "delete" || changes.length > 0)) {
        return ExitCode.drift;
      }
      return changing.length > 0 ? ExitCode.refused : ExitCode.ok;
    }
    const question = questionAbout(due);
    if (!await confirm(context, sanitize(question), question === "" || input.flag("yes"))) {
      return ExitCode.refused;
    }
    site.cluster.server.acceptsLosses ||= question !== ""; // the question has shown the effects
    const code = await execute(groups, context, site, progress, lock);
    showWarnings();
    const left = due.filter((step) => progress.get(step)?.state !== "completed").map(idOf);
    if (left.length > 0) err.line(sanitize(`Not finished: ${listed(left)}. Apply again to continue.`));
    return code === ExitCode.ok && due.length < changing.length ? ExitCode.refused : code;
  } finally {
    for (const [why, same] of Map.groupBy(changing, ({ skipped }) => skipped)) {
      if (why) err.line(sanitize(`Skipped ${listed(same.map(idOf))}: ${why}`));
    }
    context.printer.collect(
      { name: idOf, record: (step) => recordOf(step, progress.get(step), site) },
      changing,
    );
  }
}

/** Empty if the steps lose nothing. */
function questionAbout(steps: readonly Planned[]): string {
  const removals = steps.flatMap((step) =>
    step.action === "delete" ? idOf(step) : step.removes?.map((what) => `${what} from ${idOf(step)}`) ?? []
  );
  const unprotecting = steps.flatMap((step) =>
    step.losses?.length ? `${idOf(step)} (${step.losses.join("; ")})` : []
  );
  return [
    ...removals.length > 0 ? [`Remove ${listed(removals)}?`] : [],
    ...unprotecting.length > 0 ? [`Change ${listed(unprotecting)}?`] : [],
  ].join(" ");
}

function recordOf(step: Planned, progress: Progress | undefined, { newVms }: Site): Record<string, unknown> {
  const { kind, name, action, changes, skipped } = step;
  const { state = skipped ? "skipped" : "unbegun", said, error = skipped } = progress ?? {};
  return {
    kind,
    name,
    uuid: step.uuid ?? (kind === "vm" && said ? newVms.get(name) : null),
    action,
    changes,
    state,
    result: said ?? "",
    error: error ? errorMessage(error) : null,
  };
}

function showPlan({ out }: Context, steps: readonly Planned[]): void {
  for (const step of steps) {
    if (step.action === "none") continue;
    out.line(`${MARKS[step.action]} ${sanitize(idOf(step))}${step.skipped ? " (skipped)" : ""}`);
    printDifferences(out, step.changes, "    ");
  }
  const counts = Map.groupBy(steps, ({ action, skipped }) => skipped ? "skipped" : action);
  const count = (what: Planned["action"] | "skipped", words: string): string =>
    `${counts.get(what)?.length ?? 0} ${words}`;
  const parts = [
    count("create", "to create"),
    ...counts.has("restore") ? [count("restore", "to restore")] : [],
    count("update", "to change"),
    count("delete", "to delete"),
    ...counts.has("skipped") ? [count("skipped", "skipped")] : [],
    count("none", "unchanged"),
  ];
  out.line(`${parts.join(", ")}.`);
}
