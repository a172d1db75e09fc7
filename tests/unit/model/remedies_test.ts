// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { withProseCommands } from "../../support/prose_commands.ts";
import { type Message, type MessageLike, msg } from "../../../lib/model/message.ts";
import * as fc from "fast-check";
import {
  operandFor,
  refusedVm,
  remediesFor,
  type RemedySubject,
  suggestionsIn,
  withCommands,
} from "../../../lib/model/remedies/suggestions.ts";
import { REMEDY_ACTIONS } from "../../../lib/model/remedies/actions.ts";
import { coded } from "../../../lib/model/message_codes.ts";
import { withFieldLabels } from "../../../lib/page/remedies/flag_labels.ts";
import { shellAdviceIn } from "../../support/remedy_sweep.ts";
import { quoteIfNeeded } from "../../../lib/std/quote.ts";
import { maintenanceReason } from "../../../lib/model/cluster/host_settings.ts";

const UUID = "6b1d3a52-0c1e-4f6a-9a55-0d6f6f0a7c11";
const WEB = { kind: "vm", name: "web", uuid: UUID };

/** The suggestions in a text of the source. */
function inProse(message: MessageLike, subject?: RemedySubject, names: string[] = []) {
  return suggestionsIn(withProseCommands(message, [...subject ? [subject.name] : [], ...names]), subject);
}

Deno.test("a command that a message does not declare is no suggestion", () => {
  assert.deepEqual(suggestionsIn("run virtx ha thaw"), []);
  assert.deepEqual(suggestionsIn(msg`libvirt says: ${"run virtx ha thaw"}`), []);
});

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
    assert.deepEqual(inProse(message, WEB).map((one) => [one.command, one.uuid]), [[command, uuid]]);
  }
  assert.equal(inProse("virtx vm kill", { ...WEB, name: "a; b" })[0]?.command, `virtx vm kill ${UUID}`);
  const target = { kind: "object", name: "notify/ops" };
  const text = "Use virtx notify test, or virtx network check.";
  assert.equal(
    withCommands(withProseCommands(text), inProse(text, target)),
    "Use virtx notify test ops, or virtx network check.",
  );
});

Deno.test("a refusal that names two VMs implies neither", () => {
  assert.deepEqual(refusedVm('Cannot remove disk "/a" of VM "web": no', UUID), WEB);
  assert.equal(refusedVm('Cannot start VM "web": VM "db" has its disk', UUID), undefined);
  assert.equal(refusedVm('Cannot start it: VM "db" has its disk', UUID), undefined);
});

Deno.test("what needs a higher role, root or another cluster is no remedy", () => {
  const all = inProse(
    "virtx vm get; virtx vm start; virtx vm start --ignore-memory; virtx cluster secure; virtx replica sync there",
  );
  const actions = ["vm get", "vm start", "vm start --ignore-memory"];
  for (const [at, role] of (["viewer", "operator", "admin"] as const).entries()) {
    assert.deepEqual(remediesFor(role, all).map(({ action }) => action), actions.slice(0, at + 1));
  }
});

Deno.test("each action is found at its place in any text, unless it is quoted", async () => {
  const actions = fc.constantFrom(...Object.keys(REMEDY_ACTIONS));
  await fc.assert(
    fc.property(fc.string(), actions, fc.string(), (start, action, after) => {
      assert.deepEqual(inProse(`No tag ${JSON.stringify(`${start} virtx ${action}; ${after}`)}`), []);
      const before = start.replace(/(?<!\w)["']/g, "") + ` ${JSON.stringify(start)}`;
      const found = inProse(`${before} virtx ${action}; ${after}`, WEB);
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

Deno.test("a flag with several meanings gets its label from the message's code, and not from its words", () => {
  const labelled = (message: Message) => withFieldLabels(message.text, message);
  assert.equal(labelled(coded("force_takes_console", msg`try --force`)), "try “Take it over”");
  assert.equal(labelled(coded("force_deletes", msg`try --force`)), "try “Force deletion”");
  assert.equal(
    labelled(msg`VM "${"import-test"}" is busy; restore it without --live`),
    'VM "import-test" is busy; restore it without “Live restore”',
  );
});

Deno.test("advice is reworded where the web UI has another way", () => {
  const shown = {
    "choose another name, or use --allow-duplicate-name": "choose another name",
    "Without --connections, it is aborted": "Without parallel connections, it is aborted",
    "add --disk path=/vms/ds/a b,size=9MiB": "set the size of /vms/ds/a b to 9 MiB under “More options”",
    "--new-ids (newids) gives it another": "a new name gives it another",
    'VM "a --new-ids" is off': 'VM "a --new-ids" is off',
  };
  assert.deepEqual(Object.keys(shown).map((text) => withFieldLabels(text)), Object.values(shown));
});

Deno.test("advice for a shell is detected", () => {
  assert.deepEqual(shellAdviceIn({ path: "lib/vm/a.ts", text: "use virtx vm dump; or --wait" }), [
    "virtx vm dump",
    "--wait",
  ]);
  assert.deepEqual(shellAdviceIn({ path: "lib/page/a.tsx", text: "Run virtx ha thaw" }), ["virtx ha thaw"]);
});

Deno.test("the text of users and guests stays text", () => {
  const typed = "a virtx vm delete db";
  const texts = [
    `VM "${typed}" is off`,
    `the VM's disk is gone: Cannot access '/vms/it's ${typed}'`,
    `internal error: unable to execute QEMU agent command 'guest-fstrim': no"; run ${typed}`,
  ];
  for (const text of texts) {
    assert.deepEqual(inProse(`See virtx vm get; ${text}`, WEB).map(({ action }) => action), ["vm get"]);
  }
  assert.deepEqual(inProse(`${typed} is off`, WEB, [typed]), []);
  const name = `a" ${typed} "`;
  assert.deepEqual(inProse(`VM "${name}" is off`, { ...WEB, name }), []);
  const both = `VM "virtx vm kill" hangs on the hosts' pool; run virtx vm kill`;
  assert.equal(withCommands(withProseCommands(both), inProse(both, WEB)), `${both} web`);
  assert.equal(withFieldLabels('"a --pool" needs --pool'), '"a --pool" needs “Pool”');
});

Deno.test("a command means its VM, whatever that is called", () => {
  const likeAnother = ["db copy", "db (old)", "db;2", "db."];
  for (const name of [...likeAnother, "VM", UUID.replace("6", "7")]) {
    const found = inProse(`run virtx vm update ${operandFor(name, UUID)} --autostart yes`);
    assert.deepEqual(found.map((one) => [one.action, one.uuid, one.isRemote]), [[
      "vm update --autostart",
      UUID,
      false,
    ]], name);
  }
});

Deno.test("text that a message embeds is quoted if it could pass for advice", async () => {
  assert.equal(quoteIfNeeded("/vms/ds/web/disk0.qcow2"), "/vms/ds/web/disk0.qcow2");
  await fc.assert(
    fc.property(fc.string(), fc.string(), (before, after) => {
      const purpose = `${before} virtx vm delete db; ${after}`;
      const message = maintenanceReason({ purpose, by: "root", since: 0 });
      assert.deepEqual(inProse(message).map(({ action }) => action), ["host resume"]);
    }),
    { seed: 1, numRuns: 200 },
  );
});
