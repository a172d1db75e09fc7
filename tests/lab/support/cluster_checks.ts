// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { ClusterTestCheck } from "../../../lib/model/api.gen.ts";
import type { CliHost } from "./cli_host.ts";

/** Runs `cluster test`, and checks its exit code and that each failure has a remedy. */
export async function testCluster(
  cli: Pick<CliHost, "sh">,
  flags = "",
): Promise<readonly ClusterTestCheck[]> {
  const { code, stdout, stderr } = await cli.sh(`virtx cluster test ${flags} -o json`, 900_000);
  assert.ok(stdout, stderr);
  const checks: ClusterTestCheck[] = JSON.parse(stdout);
  const failed = checks.filter(({ result }) => result === "failed");
  assert.equal(code, failed.length > 0 ? 1 : 0, stderr);
  for (const { detail, remedy } of failed) assert.ok(detail && remedy && stderr.includes(remedy), stderr);
  return checks;
}

/** Asserts that nothing has failed, and which checks each host has passed on a pool. */
export function assertPassed(
  checks: readonly ClusterTestCheck[],
  hosts: readonly string[],
  pool: string,
  names: string,
): void {
  assert.deepEqual(checks.filter(({ result }) => result === "failed"), []);
  for (const name of hosts) {
    const passed = checks.filter(({ host, target, result }) =>
      host === name && target === pool && result === "passed"
    );
    assert.equal(passed.map(({ check }) => check).join(" "), names, `${name} ${pool}`);
  }
}

/** Prints whatever a test has left on a host or its pools. The audit log and the index cache may name it. */
export const LEFTOVERS = `virsh -q list --all --title | grep virtx-test
  find /vms -path '*virtx-test*' -o -path '*/backups/*' -o -path '*/uploads/*' -o -path '*/trash/*'
  grep -rlI --exclude-dir=audit --exclude-dir=index virtx-test /vms; true`;
