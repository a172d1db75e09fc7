// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { CustomField } from "../../../lib/model/vm.ts";
import { stackField } from "../../../lib/model/stack.ts";
import type { VmRow } from "../../../lib/page/live/messages.ts";
import { Grouping, idOf, isGroup } from "../../../lib/page/screens/vm_groups.ts";

const NAMING = {
  hostName: (uuid: string) => `virt${uuid}`,
  compare: new Intl.Collator("en", { numeric: true }).compare,
};

function vm(name: string, host: string, ...customs: readonly CustomField[]): VmRow {
  return { uuid: name, name, host, customs } as VmRow;
}

const VMS = [
  vm("a", "10", stackField("shop", "a")),
  vm("b", "2", { name: "env", value: "null" }, stackField("shop", "a")),
  vm("c", "10", { name: "env", value: "" }),
];

function grouping(by: string): Grouping {
  return Grouping.of(by, NAMING) ?? assert.fail(by);
}

function shown(groups: Grouping, vms: readonly VmRow[] = VMS): string {
  const lines = groups.linesOf(vms);
  assert.equal(new Set(lines.map(idOf)).size, lines.length);
  return lines.map((line) => isGroup(line) ? `[${line.title}]` : line.name).join(" ");
}

Deno.test("each VM is in one group, and those without a tag or stack come last", () => {
  assert.equal(shown(grouping("host")), "[virt2] b [virt10] a c");
  assert.equal(shown(grouping("stack")), "[shop] a [No stack] b c");
  assert.equal(shown(grouping("tag:env")), "[env=] c [env=null] b [Without env] a");
  assert.equal(Grouping.of("colour", NAMING), undefined);
});

Deno.test("groups stay collapsed while VMs move", () => {
  const groups = grouping("host");
  groups.toggle(groups.linesOf(VMS).findLast(isGroup) ?? assert.fail());
  assert.equal(shown(groups, VMS.with(1, vm("b", "11"))), "[virt10] [virt11] b");
  groups.toggleAll();
  assert.equal(shown(groups), "[virt2] [virt10]");
});

Deno.test("the groups are not sorted again for a change of a VM", () => {
  let comparisons = 0;
  const groups = Grouping.of("host", { ...NAMING, compare: () => ++comparisons });
  groups?.linesOf(VMS);
  groups?.linesOf(VMS.with(0, vm("a", "2")));
  assert.equal(comparisons, 1);
});
