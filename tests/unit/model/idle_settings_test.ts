// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { jobDrills } from "../../../lib/features/backups/server/job_drills.ts";
import { idleSettings } from "../../../lib/model/definition/idle_settings.ts";
import type { CustomField } from "../../../lib/model/vm.ts";

function withFields(text: string): { readonly custom: readonly CustomField[] } {
  const pairs = text.split(" ").filter(Boolean).map((pair) => pair.split("="));
  return { custom: pairs.map(([name, value = ""]) => ({ name: `virtx.${name}`, value })) };
}

Deno.test("idleSettings warns once of a setting that lacks the one it needs", () => {
  for (
    const [before, after, expected] of [
      ["", "start-order=1", /turn on autostart$/],
      ["", "start-order=1 autostart=no", /^$/],
      ["", "start-order=1 autostart=yes start-delay=30", /^$/],
      ["start-order=1", "start-order=2", /^$/],
      ["", "autostart=yes start-delay=30", /^the start delay has no effect/],
      ["", "backup-keep=3", /^the number of backups/],
      ["", "backup-keep=3 backup-every=1d backup-pool=/vms", /^$/],
      ["backup-pool=/vms backup-every=1d", "backup-pool=/vms backup-every=none", /^the backup pool/],
    ] as const
  ) {
    const warnings = idleSettings(withFields(after), withFields(before));
    assert.match(warnings.map(({ message }) => message).join("; "), expected, after);
  }
});

Deno.test("jobDrills takes the shortest interval of a VM's jobs, unless the VM has its own setting", () => {
  const vm = (uuid: string, fields: string = "") => ({ uuid, ...withFields(fields) });
  const jobs = [
    { testdays: 7, vms: [vm("a")] },
    { testdays: 30, vms: [vm("a"), vm("b"), vm("c", "backup-test=none")] },
    { testdays: 0, vms: [vm("d")] },
  ];
  const days = Array.from(
    jobDrills(jobs, ({ vms }) => vms),
    ([uuid, { everyMs }]) => [uuid, everyMs / 86_400_000],
  );
  assert.deepEqual(days, [["a", 7], ["b", 30]]);
});
