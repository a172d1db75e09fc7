// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { step } from "../../../lib/daemon/start_failure.ts";
import { VirtxError } from "../../../lib/model/error.ts";

Deno.test("a system call that fails at startup is reported with its cause and the hint", async () => {
  const failures = [
    [() => Deno.readFile("/proc/self/mem"), /Input\/output error/, "internal"],
    [() => Deno.writeTextFile("/dev/full", "state"), /No space left/, "internal"],
    [() => Deno.lstat("/dev/null/ds"), /Not a directory/, "internal"],
    [() => Deno.lstat("/proc/self/missing"), /No such file/, "unavailable"],
  ] as const;
  for (const [call, message, kind] of failures) {
    await assert.rejects(step<unknown>("a hint", call), {
      name: "StartFailure",
      hint: "a hint",
      message,
      kind,
    });
  }
});

Deno.test("a defect at startup is not blamed on the host", async () => {
  for (const defect of [new TypeError("no function"), new VirtxError("internal", "impossible")]) {
    await assert.rejects(step("a hint", () => Promise.reject(defect)), (error) => error === defect);
  }
});
