// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { CloudInstance } from "../../../../lib/model/definition/cloud_init.ts";
import { withKeptSettings } from "../../../../lib/model/definition/settings.ts";
import type { CloudInit } from "../../../../lib/model/vm.ts";
import { planSeed } from "../../../../lib/vm/guest/seed_plan.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

Deno.test("the instance ID only changes by meta-data, by other settings, and in a clone", async () => {
  let last: CloudInstance | undefined;
  const boot = async (vm: string, cloud_init?: CloudInit, value?: string) => {
    const request = value === undefined ? [] : [{ name: "ci-metadata", value } as const];
    last = (await planSeed(vm, { ...SMALL_VMDEF, cloud_init }, last, request)).instance;
    return last?.id;
  };
  assert.equal(await boot("a"), "a");
  assert.equal(await boot("a", { user: "me" }, '{"instance-id": 7}'), "7");
  assert.equal(await boot("a", { user: "me" }), "7");
  const changed = await boot("a", { user: "you" });
  assert.match(changed ?? "", /^a-\w{8}$/);
  assert.equal(await boot("a"), changed);
  assert.deepEqual([await boot("b"), await boot("b")], ["b", "b"]);
  for (const text of ["a: [", "instance-id: [1]", "[".repeat(20_000)]) {
    assert.equal(await boot("b", undefined, text), undefined);
  }
});

Deno.test("user-data that replaces the VM's keys is passed on as it is, with a warning", async () => {
  const def = { ...SMALL_VMDEF, cloud_init: { ssh_keys: ["ssh-rsa AAAA"] } };
  const { files, warnings } = await planSeed("a", def, undefined, [{
    name: "ci-userdata",
    value: "#!ü\r\n",
  }]);
  assert.equal(files["user-data"], "#!ü\r\n");
  assert.match(warnings.join(), /replaces .* SSH keys/);
});

Deno.test("an update by a client that knows only one address keeps the others", () => {
  const known = { address: "192.0.2.5/24" };
  const old = { ...SMALL_VMDEF, cloud_init: { ...known, extra_addresses: ["fd00::5/64"] } };
  assert.deepEqual(withKeptSettings({ ...old, cloud_init: known }, old), old);
});
