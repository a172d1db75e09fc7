// SPDX-License-Identifier: GPL-2.0-or-later
/** The check of `virtxd uninstall`: which dependencies this host really has. */
import { errorMessage, VirtxError } from "../../model/error.ts";
import type { Dependency } from "./dependency.ts";
import type { HostSurvey } from "./host_survey.ts";

/** A dependency of this host, as in the command's JSON. */
export interface Finding {
  readonly kind: Dependency["kind"];
  readonly what: string;
  /** Empty if it applies to every host, or if they are unknown. */
  readonly names: readonly string[];
  readonly effect?: string;
  readonly todo?: string;
}

/** What cannot be checked is not taken for absent. A trace that cannot be removed is an obstacle. */
export async function findAll(
  dependencies: readonly Dependency[],
  host: HostSurvey,
): Promise<readonly Finding[]> {
  const findings: Finding[] = [];
  for (const dependency of dependencies) {
    const { kind } = dependency;
    const what = plain(dependency.what);
    try {
      const names = await dependency.find?.(host);
      if (names?.length === 0) continue;
      findings.push({ kind, what, names: [...new Set(names)].sort(), ...textsOf(dependency) });
    } catch (error) {
      if (!(error instanceof VirtxError) || error.isDefect) throw error;
      const effect = `The check has failed: ${errorMessage(error)}`;
      findings.push({ kind: kind === "warning" ? kind : "obstacle", what, names: [], effect });
    }
  }
  return findings;
}

function textsOf(dependency: Dependency): Pick<Finding, "effect" | "todo"> {
  if (dependency.kind === "trace") return {};
  const { effect, todo } = dependency;
  return { effect: plain(effect), ...todo && { todo: plain(todo) } };
}

function plain(markdown: string): string {
  return markdown.replaceAll("`", "");
}
