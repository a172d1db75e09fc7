// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { guestUser } from "../../../lib/cli/changes/guest_user.ts";
import { prefixGuard } from "../../../lib/cli/changes/prefix_policy.ts";
import { compatHeadings, withCompat } from "../../../lib/cli/core/compat.ts";
import { terminalOf } from "../../../lib/cli/output/terminal.ts";
import { parse, type Request } from "../../../lib/cli/parse/parse.ts";
import { CATALOGUE } from "../../support/cli_catalogue.ts";

function parsed(line: string): Extract<Request, { kind: "run" }> {
  const request = parse(line.split(" "), CATALOGUE);
  assert.ok(request.kind === "run");
  return request;
}

Deno.test("--compat is off unless the flag or VIRTX_COMPAT names a known version", () => {
  const { input } = parsed("vm create");
  for (const variable of [undefined, "", "none"]) assert.equal(withCompat(input, variable), input);
  for (const old of [withCompat(input, "0.1"), withCompat(parsed("--compat 0.1 vm create").input, "none")]) {
    assert.ok(old.flag("compat") && old.flag("allow-duplicate-name"));
  }
  assert.throws(() => withCompat(input, "1"), /VIRTX_COMPAT must be 0\.1, 0\.2, 0\.3 or none, not "1"/);
});

Deno.test("--compat lets a prefix stop a VM, but never delete data", () => {
  const context = { err: terminalOf(Deno.stderr, false), signal: new AbortController().signal };
  const takesPrefix = (line: string) => {
    const { command, input } = parsed(`${line} --compat 0.1`);
    return prefixGuard(command, input, context) !== undefined;
  };
  assert.ok(takesPrefix("vm stop we --force"));
  for (const line of ["vm delete", "vm edit --storage", "backup restore", "trash empty"]) {
    assert.ok(!takesPrefix(`${line} we --yes`), line);
  }
});

Deno.test("--compat 0.2 takes the prefixes of 0.2 that lose no data, and nothing of 0.1", () => {
  const context = { err: terminalOf(Deno.stderr, false), signal: new AbortController().signal };
  const takesPrefix = (line: string) => {
    const { command, input } = parsed(`${line} --compat 0.2`);
    return prefixGuard(command, input, context) !== undefined;
  };
  for (const line of ["vm update we", "vm stop we", "ha disable we", "vm console we --force"]) {
    assert.ok(takesPrefix(line), line);
  }
  for (const line of ["vm stop we --force", "vm update we --storage", "backup restore we --yes"]) {
    assert.ok(!takesPrefix(line), line);
  }
  assert.ok(!withCompat(parsed("vm create").input, "0.2").flag("allow-duplicate-name"));
  const { command, input } = parsed("vm list --compat 0.2");
  assert.equal(compatHeadings(command, input), undefined);
});

Deno.test("under --compat 0.2, a guest command never falls back to the cloud-init user", () => {
  const userOf = (flags: string) =>
    guestUser(parsed(`vm guest password web${flags}`).input, { cloud_init: { user: "ada" } });
  assert.deepEqual(
    ["", " --compat 0.1", " --compat 0.2", " --compat 0.2 --user bob"].map(userOf),
    ["ada", "ada", undefined, "bob"],
  );
});
