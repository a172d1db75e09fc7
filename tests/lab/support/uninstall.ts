// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { LabHost } from "../../../scripts/lab/host.ts";
import type { Finding } from "../../../lib/setup/uninstall/findings.ts";

/** What the dry run of `virtxd uninstall` finds, as names by kind and heading. No check may have failed. */
export async function uninstallFindings(
  host: LabHost,
  ...flags: string[]
): Promise<Record<Finding["kind"], Record<string, readonly string[]>>> {
  const { code, stdout, stderr } = await host.run([
    "virtxd",
    "uninstall",
    "--dry-run",
    "-o",
    "json",
    ...flags,
  ]);
  assert.equal(stderr, "");
  const findings: readonly Finding[] = JSON.parse(stdout).findings;
  assert.deepEqual(findings.filter(({ effect }) => effect?.startsWith("The check has failed")), []);
  assert.equal(code, findings.some(({ kind }) => kind === "obstacle") ? 1 : 0);
  const ofKind = (wanted: Finding["kind"]) =>
    Object.fromEntries(
      findings.filter(({ kind }) => kind === wanted).map(({ what, names }) => [what, names]),
    );
  return { obstacle: ofKind("obstacle"), warning: ofKind("warning"), trace: ofKind("trace") };
}
