// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { complete } from "../../../../lib/cli/completion/candidates.ts";
import { parse } from "../../../../lib/cli/parse/parse.ts";
import { synonymsOf } from "../../../../lib/cli/parse/synonyms.ts";
import { CATALOGUE } from "../../../support/cli_catalogue.ts";

Deno.test("an alias runs its command with the same arguments", () => {
  const cases: readonly (readonly [line: string, command: string, ...vms: string[]])[] = [
    ["backup create web1 db1", "vm backup", "web1", "db1"],
    ["vm snapshot web1 before", "snapshot create", "web1"],
    ["vm snapshot create list before", "snapshot create", "list"],
    ["vm snapshot --description list web1 before", "snapshot create", "web1"],
    ["vm -o json snapshot list web1", "snapshot list", "web1"],
    ["vm snapshot rollback web1 before", "snapshot revert", "web1"],
    ["vm snapshot job list", "snapshot create", "job"],
    ["vm backup list", "vm backup", "list"],
    ["vm show web1", "vm get", "web1"],
    ["vm shutdown web1", "vm stop", "web1"],
    ["vm ls", "vm list"],
    ["host ls", "host list"],
    ["oidc get", "oidc show"],
  ];
  for (const [line, ...expected] of cases) {
    const request = parse(line.split(" "), CATALOGUE);
    assert.ok(request.kind === "run", line);
    assert.deepEqual([request.command.path.join(" "), ...request.input.words("vm")], expected);
  }
});

Deno.test("every alias has its command's help and completion, and shadows no command", () => {
  for (const command of CATALOGUE.all) {
    for (const name of synonymsOf(command)) {
      const words = name.split(" ");
      assert.deepEqual(parse([...words, "--help"], CATALOGUE), { kind: "help", about: command });
      assert.deepEqual(complete([...words, "--"], CATALOGUE), complete([...command.path, "--"], CATALOGUE));
      assert.ok(!CATALOGUE.all.some(({ path }) => path.every((word, i) => word === words[i])), name);
    }
  }
});
