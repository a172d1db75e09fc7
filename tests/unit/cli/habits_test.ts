// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { type DefinitionFlags, definitionFromFlags } from "../../../lib/cli/definition/flags.ts";
import { parse } from "../../../lib/cli/parse/parse.ts";
import { allDisks } from "../../../lib/model/vm.ts";
import { CATALOGUE } from "../../support/cli_catalogue.ts";
import { runInProcess } from "../../support/cli_in_process.ts";

const VM = definitionFromFlags({
  name: "web1",
  memory: "1GiB",
  disk: ["1GiB", "2GiB,name=data", "/vms/ds/a/same.raw", "/vms/ds/b/same.raw"],
  custom: ["env=prod"],
});
const sizes = (flags: DefinitionFlags) =>
  allDisks(definitionFromFlags(flags, VM, VM)).map(({ size }) => size);

Deno.test("every command that deletes takes --yes", () => {
  const deleting = CATALOGUE.all.filter(({ summary }) => /^(Delete|Remove|Revoke|Forget)\b/.test(summary));
  assert.ok(deleting.length > 15);
  for (const { path, flags = [] } of deleting) {
    assert.equal(flags.filter(({ name }) => name === "yes").length, 1, path.join(" "));
  }
});

Deno.test("no command drops the value of a repeated flag silently", async () => {
  for (const { path, flags = [], arguments: declared = [] } of CATALOGUE.all) {
    const words = declared.map(({ choices }) => choices?.[0] ?? "word");
    for (const { name, value, choices = ["one", "two"] } of flags) {
      if (value === undefined || choices.length < 2) continue;
      const line = [...path, ...words, ...choices.slice(0, 2).map((choice) => `--${name}=${choice}`)];
      const request = parse(line, CATALOGUE);
      assert.ok(request.kind === "run", line.join(" "));
      assert.equal(request.input.string(name), choices[1]);
      assert.equal(request.input.count(name) + request.warnings.length, 2, line.join(" "));
    }
  }
  const { code, stderr } = await runInProcess("help --timeout 1m --timeout 2m", { env: {} });
  assert.equal(code, 0);
  assert.match(stderr, /warning: --timeout takes one value, so only the last one is used/);
});

Deno.test("a disk grows and is detached by any of its names", () => {
  for (const name of ["data", "disk1.qcow2", "/vms/ds/web1/disk1.qcow2"]) {
    assert.deepEqual(sizes({ disk: [`${name},size=3GiB`] }), [1024, 3072, 0, 0]);
    assert.deepEqual(sizes({ disk: [`${name},size=+2G`] }), [1024, 4096, 0, 0]);
    assert.deepEqual(sizes({ removeDisk: [name] }), [1024, 0, 0]);
  }
  assert.deepEqual(sizes({ disk: ["name=data,size=+1G"] }), [1024, 3072, 0, 0]);
});

Deno.test("a name or a relative size that is not clear changes no disk", () => {
  const unclear = [
    "size=+1G",
    "name=new,size=+1G",
    "typo,size=3G",
    "same.raw,size=3G",
    "data,size=+1",
    "/vms/ds/a/same.raw,size=+1G",
  ];
  for (const text of unclear) assert.throws(() => sizes({ disk: [text] }), { kind: "invalid" }, text);
  assert.throws(() => sizes({ removeDisk: ["same.raw"] }), { kind: "invalid" });
});

Deno.test("a tag needs no value, and keeps the one that it has", () => {
  assert.deepEqual(definitionFromFlags({ custom: ["web", "env"] }, VM).custom, [
    { name: "env", value: "prod" },
    { name: "web", value: "" },
  ]);
});

Deno.test("habits from other tools get a hint", () => {
  const answer = (line: string) => JSON.stringify(parse(line.split(" "), CATALOGUE));
  assert.match(answer("shell web1"), /did you mean .*vm ssh/);
  assert.match(answer("vm exec web1 ls -l"), /put -- before/);
});
