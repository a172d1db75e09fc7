// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { isSameMachine, type Machine } from "../../../lib/model/cluster/machine.ts";

const VIRT1: Machine = { installation: "a", hardware: ["3c:ec:ef:00:00:01", "3c:ec:ef:00:00:02"] };

Deno.test("a machine is known by any part of its hardware, and where none is known by its installation", () => {
  const cases: [string, Machine, boolean][] = [
    ["installed anew", { ...VIRT1, installation: "b" }, true],
    ["one part replaced", { installation: "a", hardware: ["3c:ec:ef:00:00:02", "3c:ec:ef:00:00:09"] }, true],
    ["another one with a copy of its disk", { installation: "a", hardware: ["3c:ec:ef:00:00:09"] }, false],
    ["no part is found", { installation: "a", hardware: [] }, true],
    ["another container", { installation: "b", hardware: [] }, false],
  ];
  for (const [what, machine, isSame] of cases) {
    assert.equal(isSameMachine(VIRT1, machine), isSame, what);
    assert.equal(isSameMachine(machine, VIRT1), isSame, what);
  }
  assert.ok(isSameMachine({ hardware: [] }, { hardware: [] }), "nothing tells them apart");
});
