// SPDX-License-Identifier: GPL-2.0-or-later
import { ignoring, isAway, VirtxError } from "../../model/error.ts";
import { forEachConcurrently } from "../../std/concurrently.ts";
import { listed } from "../../std/listed.ts";
import type { Declaration } from "./declared.ts";
import {
  type Declared,
  idOf,
  type Planned,
  READS_AT_ONCE,
  type Refuse,
  type Site,
  type Step,
} from "./kind.ts";
import type { Meter } from "./meter.ts";
import { checkWhole } from "./whole.ts";

/**
 * Compares the files with the cluster, and checks each step without changing anything.
 * @param mistakes those found so far
 * @returns the steps, in groups that have to run one after the other
 * @throws VirtxError invalid, with all mistakes
 */
export async function plan(
  declaration: Declaration,
  site: Site,
  mistakes: string[],
  meter: Meter,
): Promise<Planned[][]> {
  const refuse: Refuse = (one, field, message) => {
    mistakes.push(`${placeOf(one, field)}: ${`${field} ${message}`.trim()}`);
  };
  /** Maps objects concurrently, in order. Those that are refused become mistakes. */
  const each = async <T extends Declared, R>(
    all: readonly T[],
    task: (one: T) => Promise<R>,
  ): Promise<R[]> => {
    const results: R[][] = [];
    await forEachConcurrently(READS_AT_ONCE, all.entries(), async ([index, one]) => {
      results[index] = await task(one).then((result) => [result], (error) => asMistakes(error, one, refuse));
      meter.advance();
    });
    return results.flat();
  };
  const planEach = async (
    all: readonly Declared[],
    task: (one: Declared) => Promise<Step>,
  ): Promise<Planned[]> => {
    const steps = await each(all, async (one) => ({ ...one, ...await task(one), after: [] }));
    for (const step of steps) site.planned.set(idOf(step), step);
    return steps;
  };

  const listsStack = mistakes.length === 0 && declaration.isWholeStack;
  const groups = new Map<string, Planned[]>();
  const deletions: Planned[][] = [];
  const undeclared: Declared[][] = [];
  const unknown: string[] = [];
  const kinds = declaration.kinds.map(({ name, open }) => ({ kind: name, objects: open(site) }));
  for (const { kind, objects } of kinds) {
    const own = declaration.objects.filter((one) => one.kind === kind);
    meter.begin(`Comparing ${kind}s`, own.length);
    groups.set(kind, await planEach(own, ({ name, fields }) => objects.plan(name, fields)));
    if (!listsStack) continue;
    const names = new Set(own.map(({ name }) => name));
    // A token for certain hosts can still prune its VMs.
    const owners = await objects.owners().catch(ignoring("denied"));
    if (owners === undefined) unknown.push(kind);
    const gone = [...owners ?? []].filter(([name, owner]) => owner === site.stack && !names.has(name))
      .map(([name]) => ({ kind, name, fields: {} }));
    meter.begin(`Reading ${kind}s to prune`, gone.length);
    if (site.input.flag("prune")) {
      deletions.unshift(await planEach(gone, ({ name }) => objects.planDeletion(name)));
    } else undeclared.push(gone);
  }
  const steps = [...groups.values(), ...deletions].flat();
  const hasStacks = async (): Promise<boolean> =>
    (await Promise.all(kinds.map(({ objects }) => objects.owners().catch(ignoring("denied")))))
      .some((owners) => owners !== undefined && owners.size > 0);
  if (unknown.length > 0 && site.input.flag("prune")) {
    site.warn(`not pruned, since you may not see their stacks: objects of the kinds ${listed(unknown, 20)}`);
  }
  await warnOfOwners(steps, site, hasStacks);
  warnOf(site, undeclared.flat(), `in stack "${site.stack}", but not in the files (--prune deletes them)`);
  const replaced = await checkWhole(steps, declaration, site, refuse);

  const checked = steps.filter(({ action, skipped }) => action !== "none" && skipped === undefined);
  meter.begin("Checking changes", checked.length);
  // A viewer can look for drift, but may not send dry runs.
  const isViewer = checked.length > 0 && site.input.flag("dry-run") &&
    (await site.cluster.call("GET /whoami")).role === "viewer";
  if (!isViewer) await each(checked, (step) => check(step, site));
  if (mistakes.length > 0) {
    const sorted = [...new Set(mistakes)].sort(new Intl.Collator("en", { numeric: true }).compare);
    throw new VirtxError("invalid", ["Nothing was changed:", ...sorted].join("\n  "));
  }
  skipDependents(steps);
  return [
    ...groups.entries().flatMap(([kind, group]) => kind === "vm" ? [[...replaced], group] : [group]),
    ...deletions.map((group) => group.filter((step) => !replaced.has(step))),
  ];
}

async function check(step: Planned, { outages }: Site): Promise<void> {
  if (step.host === undefined) return void await step.check?.();
  step.skipped = outages.of(step.host);
  try {
    if (step.skipped === undefined) await step.check?.();
  } catch (error) {
    step.skipped = outages.explain(step.host, error);
  }
}

/** Names the objects that are not in the stack of the files. Files of another stack are refused earlier. */
async function warnOfOwners(
  steps: readonly Planned[],
  site: Site,
  hasStacks: () => Promise<boolean>,
): Promise<void> {
  const { stack, input } = site;
  const existing = steps.filter(({ action }) => action === "update" || action === "none");
  if (stack !== undefined) {
    const unowned = input.flag("adopt") ? [] : existing.filter(({ owner }) => owner === "");
    return warnOf(site, unowned, `not in stack "${stack}", so never pruned (--adopt adds them)`);
  }
  for (const [owner, own] of Map.groupBy(existing, ({ owner }) => owner)) {
    if (owner) warnOf(site, own, `in stack "${owner}", which the files do not name (see --stack)`);
  }
  const added = steps.filter(({ action, owner }) => action === "create" && owner !== undefined);
  if (added.length > 0 && await hasStacks()) warnOf(site, added, "will be in no stack (see --stack)");
}

function warnOf({ warn }: Site, objects: readonly Declared[], what: string): void {
  if (objects.length > 0) warn(`${what}: ${listed(objects.map(idOf), 20)}`);
}

function skipDependents(steps: readonly Planned[]): void {
  // A pruned VM may be the only instance of a service until its successor exists.
  const successor = steps.find(({ action, skipped }) => skipped && ["create", "restore"].includes(action));
  for (const step of steps) if (successor && step.action === "delete" && step.vm) step.after.push(successor);
  for (let isSettled = false; !isSettled;) {
    isSettled = true;
    for (const step of steps.filter(({ action, skipped }) => action !== "none" && !skipped)) {
      const blocker = step.after.find(({ skipped }) => skipped);
      if (blocker === undefined) continue;
      step.skipped = `it has to wait for ${idOf(blocker)}`;
      isSettled = false;
    }
  }
}

function placeOf(one: Declared, field: string): string {
  return `${one.at?.(field) ?? "--prune"}: ${idOf(one)}`;
}

/** @throws the error, unless it says that the object is wrong */
function asMistakes(error: unknown, one: Declared, refuse: Refuse): never[] {
  if (!(error instanceof VirtxError)) throw error;
  if (isAway(error) || ["denied", "unauthenticated", "internal"].includes(error.kind)) {
    throw VirtxError.wrap(error, `Nothing was changed: ${placeOf(one, "")}`);
  }
  const issues = error.issues.length > 0 ? error.issues : [{ field: "", message: error.message }];
  for (const { field, message } of issues) refuse(one, field, message);
  return [];
}
