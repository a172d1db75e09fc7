// SPDX-License-Identifier: GPL-2.0-or-later
/** Reads the answers to a dry run and to its change into one form, so that tests can compare them. */
import { warningIn } from "../../lib/http/warning_text.ts";
import { parseIfJson } from "../../lib/std/json.ts";

/** What an answer says about a change. */
export interface Findings {
  /** Why the change is refused, or is not carried out in full. */
  readonly refusal: string | undefined;
  /** Split at their semicolons, without repetitions, and sorted. */
  readonly warnings: readonly string[];
  readonly effects: readonly string[];
  /** Whether it names a loss that a real run needs consent for. */
  readonly hasLosses?: boolean;
}

/**
 * Warnings about what happened while the steps were applied. No plan can know them. The manual lists these
 * kinds under "What a dry run cannot know".
 */
const OF_THE_RUN: readonly RegExp[] = [
  /so it was stopped by force$/,
  /^not in force on /,
  // A switchover reports the trash entry that it has made.
  /^the old VM is in the trash until|^virtx trash restore \S+ --name NAME makes it a copy$/,
  // The reason why the clock was not set has a semicolon too.
  /its clock (was not|may not have been) set|^install and start qemu-guest-agent there$/,
];

/** Free memory and free space change between any two requests. */
const MEASURED = /[\d.]+ [KMGT]iB/g;

type Json = Record<string, unknown>;

/** @param bodies the answer's JSON, and its operation if it has one */
export function findingsIn(response: Response, ...bodies: readonly unknown[]): Findings {
  const refusals: string[] = [];
  const warnings = [warningIn(response.headers)];
  const effects = [parseIfJson(response.headers.get("x-virtx-effects") ?? "[]")].flat() as Json[];
  const textOf = (item: unknown) => typeof item === "string" ? item : String((item as Json).message);

  function read(value: unknown): void {
    if (Array.isArray(value)) {
      // The dry run of a migration has a verdict for each host, and the first is that of the chosen one.
      return (value[0]?.fits === undefined ? value : value.slice(0, 1)).forEach(read);
    }
    if (typeof value !== "object" || value === null) return;
    const json = value as Json;
    const obstacles = ((json.obstacles ?? []) as Json[]).filter((obstacle) => !obstacle.soft);
    refusals.push(...obstacles.map(textOf));
    if (json.error) refusals.push(String((json.error as Json).detail));
    if (typeof json.warning === "string") warnings.push(json.warning);
    warnings.push(...((json.warnings ?? []) as unknown[]).map(textOf));
    effects.push(...(json.effects ?? []) as Json[]);
    // A dry run has as a step what the change reports as a warning.
    const pending = ((json.steps ?? []) as Json[]).filter(({ when }) => when === "next");
    if (json.fits && pending.length > 0) warnings.push("at its next start:");
    read(json.items);
    read(json.result);
  }

  if (!response.ok) return { refusal: String((bodies[0] as Json)?.detail), warnings: [], effects: [] };
  bodies.forEach(read);
  const parts = warnings.flatMap((text) => text.replace(/(at its next start:).*/, "$1").split("; "))
    .filter((part) => part !== "" && !OF_THE_RUN.some((pattern) => pattern.test(part)));
  return {
    refusal: refusals.join("; ") || undefined,
    hasLosses: (bodies[0] as Json)?.losses !== undefined || effects.some(({ change }) => change === "lacks"),
    // A header has only ASCII.
    warnings: sortedSet(parts.map((part) => part.replaceAll(MEASURED, "SIZE").replaceAll(/[^ -~]/g, "?"))),
    effects: sortedSet(
      effects.map(({ change, kind, name, vmcount }) => `${vmcount} ${change} ${kind} ${name}`),
    ),
  };
}

/** How a change differs from its dry run, or undefined if it does not. */
export function differenceOf(dry: Findings, real: Findings): string | undefined {
  if (dry.refusal !== undefined && real.refusal !== undefined) return undefined;
  if (dry.refusal !== undefined) return `only the dry run is refused: ${dry.refusal}`;
  if (dry.hasLosses && /accept-losses|the plan of a dry run/.test(real.refusal ?? "")) return undefined;
  if (real.refusal !== undefined) return `only the real run is refused: ${real.refusal}`;
  const differences = (["warnings", "effects"] as const).flatMap((part) => [
    ...dry[part].filter((item) => !real[part].includes(item)).map((item) => `only the dry run has: ${item}`),
    ...real[part].filter((item) => !dry[part].includes(item)).map((item) => `only the real run has: ${item}`),
  ]);
  return differences.join("\n") || undefined;
}

/** The requests that have a dry run, as patterns for `METHOD /path`, by their routes. */
export function dryRunRoutes(openapi: unknown): ReadonlyMap<string, RegExp> {
  const { paths } = openapi as {
    paths: Record<string, Record<string, { parameters?: { name?: string }[] }>>;
  };
  const routes = Object.entries(paths).flatMap(([path, operations]) =>
    Object.entries(operations)
      .filter(([, { parameters = [] }]) => parameters.some(({ name }) => name === "dry_run"))
      .map(([method]) => `${method.toUpperCase()} ${path}`)
  );
  return new Map(routes.map((route) => [route, new RegExp(`^${route.replaceAll(/\{\w+\}/g, "[^/]+")}$`)]));
}

function sortedSet(items: readonly string[]): readonly string[] {
  return [...new Set(items)].sort();
}
