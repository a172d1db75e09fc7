// SPDX-License-Identifier: GPL-2.0-or-later
import type { Dependencies } from "./dependencies.ts";
import { featureDirectoryOf } from "./features.ts";

/** Quick tests that look at all routes, commands, screens or sources, and so guard every feature. */
export const STRUCTURAL_TESTS: readonly string[] = [
  "api/compatibility",
  "api/fuzz",
  "api/openapi",
  "api/pipeline/access",
  "api/pipeline/token_guard",
  "api/pipeline/token_scope",
  "api/privacy/private_scope",
  "citations",
  "cli/documents",
  "cli/help/help",
  "cli/prefixes",
  "destructive_calls",
  "layers",
  "manual",
  "messages",
  "page/parity",
  "releases",
  "scripts/reference",
  "setup/uninstall",
  "wire/failure_kinds",
].map((name) => `tests/unit/${name}_test.ts`);

/**
 * The tests that `--changed` runs. Nearly every test imports every feature through the lists in lib/features,
 * so a change inside a feature selects its unit and lab tests by directory instead.
 */
export function testsOfChange(
  tests: readonly string[],
  changed: readonly string[],
  dependencies: Dependencies,
): readonly string[] {
  const inside = changed.filter((path) => path.startsWith("lib/") && featureDirectoryOf(path) !== undefined);
  const outside = changed.filter((path) => !inside.includes(path));
  const guards = (test: string, path: string): boolean =>
    featureDirectoryOf(test) === featureDirectoryOf(path) || STRUCTURAL_TESTS.includes(test) ||
    dependencies.names(test, path) || path.includes("/web/") && test.startsWith("tests/lab/page_");
  return tests.filter((test) =>
    /^tests\/(unit|lab)\//.test(test)
      ? inside.some((path) => guards(test, path)) || dependencies.isAffected(test, outside)
      : dependencies.isAffected(test, changed)
  );
}
