// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import fc from "fast-check";
import {
  refusedVm,
  remediesFor,
  suggestionsIn,
  withCommands,
} from "../../../lib/model/remedies/suggestions.ts";
import { REMEDY_ACTIONS } from "../../../lib/model/remedies/actions.ts";
import { withFieldLabels } from "../../../lib/page/remedies/flag_labels.ts";
import { shellAdviceIn } from "../../support/remedy_sweep.ts";

const UUID = "6b1d3a52-0c1e-4f6a-9a55-0d6f6f0a7c11";
const WEB = { kind: "vm", name: "web", uuid: UUID };

Deno.test("a command gets the message's subject only if that is what it means", () => {
  const cases = [
    [
      "first (virtx vm update --deletion-protection no)",
      "virtx vm update web --deletion-protection no",
      UUID,
    ],
    ["virtx vm modernize adds one", "virtx vm modernize web", UUID],
    ["virtx vm move-disk VM /a.img /vms moves it", "virtx vm move-disk web /a.img /vms", UUID],
    ["run virtx network adopt web.", "virtx network adopt web", UUID],
    ["run virtx network adopt db; or not", "virtx network adopt db", undefined],
    ["run virtx network adopt first", "virtx network adopt web", UUID],
    ["run virtx replica delete --force db", "virtx replica delete --force db", undefined],
    ["virtx vm kill ends a guest that hangs", "virtx vm kill", undefined],
    ["then run virtx host confirm-dead", "virtx host confirm-dead", undefined],
  ] as const;
  for (const [message, command, uuid] of cases) {
    assert.deepEqual(suggestionsIn(message, WEB).map((one) => [one.command, one.uuid]), [[command, uuid]]);
  }
  assert.equal(suggestionsIn("virtx vm kill", { ...WEB, name: "a; b" })[0]?.command, `virtx vm kill ${UUID}`);
  const target = { kind: "object", name: "notify/ops" };
  const text = "Use virtx notify test, or virtx network check.";
  assert.equal(
    withCommands(text, suggestionsIn(text, target)),
    "Use virtx notify test ops, or virtx network check.",
  );
});

Deno.test("a refusal that names two VMs implies neither", () => {
  assert.deepEqual(refusedVm('Cannot remove disk "/a" of VM "web": no', UUID), WEB);
  assert.equal(refusedVm('Cannot start VM "web": VM "db" has its disk', UUID), undefined);
  assert.equal(refusedVm('Cannot start it: VM "db" has its disk', UUID), undefined);
});

Deno.test("what needs a higher role, root or another cluster is no remedy", () => {
  const all = suggestionsIn(
    "virtx vm get; virtx vm start; virtx vm start --ignore-memory; virtx cluster secure; virtx replica sync there",
  );
  const actions = ["vm get", "vm start", "vm start --ignore-memory"];
  for (const [at, role] of (["viewer", "operator", "admin"] as const).entries()) {
    assert.deepEqual(remediesFor(role, all).map(({ action }) => action), actions.slice(0, at + 1));
  }
});

Deno.test("each action is found at its place in any text", () => {
  const actions = fc.constantFrom(...Object.keys(REMEDY_ACTIONS));
  fc.assert(
    fc.property(fc.string(), actions, fc.string(), (before, action, after) => {
      const found = suggestionsIn(`${before} virtx ${action}; ${after}`, WEB);
      assert.deepEqual(found.map((one) => [one.action, one.index, one.text]), [
        [action, before.length + 1, `virtx ${action}`],
      ]);
    }),
    { seed: 1, numRuns: 500 },
  );
});

Deno.test("flags become the labels of fields, except in commands for root", () => {
  assert.equal(
    withFieldLabels("run virsh start --force --name a; or pass --class home (--max-cpus)"),
    "run virsh start --force --name a; or use “Restart it only on its own host” (“Maximum vCPUs”)",
  );
});

Deno.test("advice for a shell is detected", () => {
  assert.deepEqual(shellAdviceIn({ path: "lib/vm/a.ts", text: "use virtx vm dump; or --wait" }), [
    "virtx vm dump",
    "--wait",
  ]);
  assert.deepEqual(shellAdviceIn({ path: "lib/page/a.tsx", text: "Run virtx ha thaw" }), ["virtx ha thaw"]);
});
