// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { partOfChange } from "../../../lib/page/settings/pending_parts.ts";
import { definitionFromFlags } from "../../../lib/cli/definition/flags.ts";
import { COUNTED_MAX, countThatFits } from "../../../lib/page/screens/vms_that_fit.ts";
import { partsOf } from "../../../lib/page/settings/hardware_parts.ts";
import { optionGroups } from "../../../lib/page/settings/options.ts";
import type { SettingGroup } from "../../../lib/page/settings/setting.ts";

Deno.test("partsOf has each option of a VM in exactly one part", () => {
  const def = definitionFromFlags({
    name: "web",
    memory: "1GiB",
    disk: ["size=1GiB", "/vms/ds/a,,b.qcow2"],
    net: ["bridge=br0,mac=52:54:00:00:00:01", "bridge=br1,mac=52:54:00:00:00:02"],
  });
  const keysOf = (groups: readonly SettingGroup[]) =>
    groups.flatMap(({ settings }) => settings).map(({ key }) => key).sort();
  const parts = [...partsOf(def).values()];
  assert.deepEqual(keysOf(parts.flatMap(({ groups }) => groups)), keysOf(optionGroups(def)));
});

Deno.test("countThatFits finds the last count that fits, with at most eight plans", async () => {
  for (const room of [0, 1, 2, 37, 128, COUNTED_MAX, 5_000]) {
    let plans = 0;
    const count = await countThatFits((count) => Promise.resolve(++plans > 0 && count <= room));
    assert.equal(count, Math.min(room, COUNTED_MAX));
    assert.ok(plans <= 8);
  }
});

Deno.test("partOfChange finds the row of a pending change by its field or its device", () => {
  for (
    const [field, device, part] of [
      ["memory.total", undefined, "memory"],
      ["cpudef", undefined, "cpu"],
      ["cpu_features", undefined, "cpu"],
      ["tpm", undefined, "machine"],
      ["boot_order", undefined, "startup"],
      ["disks", "/vms/ds/a.qcow2", "disk:/vms/ds/a.qcow2"],
      ["nets", "52:54:00:00:00:01", "nic:52:54:00:00:00:01"],
      ["disks", undefined, undefined],
    ] as const
  ) assert.equal(partOfChange({ field, device, what: "" }), part, field);
});
