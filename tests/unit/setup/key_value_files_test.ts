// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { valuesOf, withoutOurSettings, withSettings } from "../../../lib/setup/key_value_files.ts";
import { parseSetupArguments } from "../../../lib/setup/setup_arguments.ts";

const WANTED = { lock_manager: '"sanlock"' };

Deno.test("a setting is added once, and removed without a trace", () => {
  for (const text of ["", '#lock_manager = "lockd"\nuser = "root"\n', "lock_manager_other = 1\n"]) {
    const changed = withSettings(text, WANTED);
    assert.deepEqual(valuesOf(changed, "lock_manager"), ['"sanlock"']);
    assert.equal(withSettings(changed, WANTED), changed);
    assert.equal(withoutOurSettings(`${changed}later = 1\n`), `${text}later = 1\n`);
  }
  assert.deepEqual(valuesOf(withSettings("user = 1", WANTED), "user"), ["1"], "the last line had no end");
});

Deno.test("an administrator's setting stays, however it is written", () => {
  const text = "  lock_manager='sanlock' # for leases\n";
  assert.deepEqual(valuesOf(text, "lock_manager"), ['"sanlock"']);
  assert.equal(withoutOurSettings(withSettings(text, WANTED)), text);
});

Deno.test("leases have a watchdog unless it is refused, in whatever order the flags come", () => {
  const leases = (...args: readonly string[]) => {
    const request = parseSetupArguments("init", args);
    return request.kind === "init" ? request.leases : request.kind;
  };
  assert.deepEqual(
    [leases(), leases("--leases"), leases("--no-watchdog", "--leases"), leases("--leases", "--no-watchdog")],
    [undefined, "watchdog", "no-watchdog", "no-watchdog"],
  );
});
