// SPDX-License-Identifier: GPL-2.0-or-later
import { isAway, VirtxError } from "../../model/error.ts";
import { LABEL, LABEL_RULE } from "../../model/placement_rules.ts";
import { Issues } from "../../model/rules.ts";
import { forEachConcurrently } from "../../std/concurrently.ts";
import { readChoice } from "../definition/choices.ts";
import { Field } from "../definition/field.ts";
import type { Entry } from "./files.ts";
import { type Fields, READS_AT_ONCE, type Site, type Step } from "./kind.ts";
import { KINDS } from "./kinds.ts";

/** An object in a file. One that is pruned has no place there. */
interface Declared {
  readonly kind: string;
  readonly name: string;
  readonly fields: Fields;
  readonly at?: Entry["at"];
}

export type Planned = Declared & Step;

/**
 * Compares the files with the cluster, and checks each step without changing anything.
 * @param mistakes those found so far
 * @returns the steps, in groups that have to run one after the other
 * @throws VirtxError invalid, with all mistakes
 */
export async function plan(entries: readonly Entry[], given: Site, mistakes: string[]): Promise<Planned[][]> {
  const declared = declaredIn(entries, mistakes), { input } = given;
  const site = { ...given, stack: declared.find(({ kind }) => kind === "stack")?.name };
  const isWhole = mistakes.length === 0, groups: Planned[][] = [], deletions: Planned[][] = [];
  if (isWhole && declared.length === 0) mistakes.push("the files declare nothing");
  if (site.stack === undefined && (input.flag("prune") || input.flag("adopt"))) {
    mistakes.push('--prune and --adopt need a document with "kind: stack" and a name');
  }
  for (const { name: kind, open } of KINDS) {
    const objects = open(site), own = declared.filter((one) => one.kind === kind);
    groups.push(
      await each(own, mistakes, async (one) => ({ ...one, ...await objects.plan(one.name, one.fields) })),
    );
    if (!isWhole || site.stack === undefined || !input.flag("prune")) continue;
    const gone = new Set(await objects.members()).difference(new Set(own.map(({ name }) => name)));
    const pruned = Array.from(gone, (name) => ({ kind, name, fields: {} }));
    deletions.unshift(
      await each(pruned, mistakes, async (one) => ({ ...one, ...await objects.planDeletion(one.name) })),
    );
  }
  await check([...groups, ...deletions].flat(), site, mistakes);
  if (mistakes.length === 0) return [...groups, ...deletions];
  const sorted = mistakes.toSorted(new Intl.Collator("en", { numeric: true }).compare);
  throw new VirtxError("invalid", ["Nothing was changed:", ...sorted].join("\n  "));
}

function declaredIn(entries: readonly Entry[], mistakes: string[]): Declared[] {
  const found = new Map<string, Declared>(), kinds = ["stack", ...KINDS.map(({ name }) => name)];
  for (const { value, at } of entries) {
    const issues = new Issues();
    if (!new Field(issues, "", value).isTable) {
      mistakes.push(`${at("")}: expected a table with a kind and a name`);
      continue;
    }
    const { kind: word = "vm", name: text, $schema: _, ...fields } = value as Fields;
    const kind = readChoice(new Field(issues, "kind", word), kinds) ?? "";
    const name = new Field(issues, "name", text).text();
    const key = kind === "stack" ? kind : `${kind}/${name}`, first = found.get(key);
    issues.check(!/^\.{0,2}$/.test(name ?? "-"), "name", "must not be empty, or only dots");
    if (kind === "stack") {
      issues.check(!name || LABEL.test(name), "name", LABEL_RULE);
      for (const field of Object.keys(fields)) issues.add(field, "is not known");
    }
    if (first) mistakes.push(`${at("name")}: ${key} is declared twice; see ${first.at?.("name")}`);
    else if (name && issues.found.length === 0) found.set(key, { kind, name, fields, at });
    mistakes.push(...issues.found.map(({ field, message }) => `${at(field)}: ${field} ${message}`));
  }
  return [...found.values()];
}

/** Asks the cluster about each step, as far as it can judge before earlier steps have run. */
async function check(steps: readonly Planned[], { input, cluster }: Site, mistakes: string[]): Promise<void> {
  const changing = steps.filter(({ action }) => action !== "none"), takers = new Map<string, string>();
  const prerequisites = changing.filter(({ kind, action }) =>
    action !== "delete" && !["vm", "preset", "backup-job"].includes(kind)
  );
  // A viewer can look for drift, but may not send dry runs.
  const isViewer = changing.length > 0 && input.flag("dry-run") &&
    (await cluster.call("GET /whoami")).role === "viewer";
  await each(changing, mistakes, async (step) => {
    for (const what of step.takes ?? []) {
      if (takers.has(what)) throw new VirtxError("invalid", `${what} is also used by ${takers.get(what)}`);
      takers.set(what, step.name);
    }
    try {
      if (!isViewer) await step.check?.();
    } catch (error) {
      if (!(error instanceof VirtxError) || error.kind === "denied") throw error;
      const awaited = prerequisites.filter((one) =>
        one !== step && mentions(JSON.stringify(step.fields), one.name)
      );
      const isEarly = (text: string): boolean => awaited.some(({ name }) => mentions(text, name));
      const issues = error.issues.filter(({ message }) => !isEarly(message));
      if (issues.length > 0) throw new VirtxError("invalid", error.message, { issues });
      if (error.issues.length === 0 && !isEarly(error.message)) throw error;
    }
  });
}

function mentions(text: string, name: string): boolean {
  return new RegExp(`(?<!\\w)${RegExp.escape(name)}(?!\\w)`).test(text);
}

/** Maps objects concurrently, in order. Those that are refused become mistakes. */
async function each<T extends Declared, R>(
  objects: readonly T[],
  mistakes: string[],
  task: (one: T) => Promise<R>,
): Promise<R[]> {
  const results: R[][] = [];
  await forEachConcurrently(READS_AT_ONCE, objects.entries(), async ([index, one]) => {
    try {
      results[index] = [await task(one)];
    } catch (error) {
      if (!(error instanceof VirtxError)) throw error;
      const place = (field: string): string => `${one.at?.(field) ?? "--prune"}: ${one.kind}/${one.name}`;
      if (isAway(error) || ["denied", "unauthenticated", "internal"].includes(error.kind)) {
        throw VirtxError.wrap(error, `Nothing was changed: ${place("")}`);
      }
      const issues = error.issues.length > 0 ? error.issues : [{ field: "", message: error.message }];
      mistakes.push(
        ...issues.map(({ field, message }) => `${place(field)}: ${`${field} ${message}`.trim()}`),
      );
    }
  });
  return results.flat();
}
