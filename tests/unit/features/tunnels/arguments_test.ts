// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import {
  parseCopy,
  parsePorts,
  shellWord,
  windowsWord,
} from "../../../../lib/features/tunnels/cli/arguments.ts";
import { must } from "../../../../scripts/command.ts";

Deno.test("in a word for Windows, only backslashes before a quote are doubled", () => {
  assert.equal(windowsWord("C:\\Program Files\\node.exe"), '"C:\\Program Files\\node.exe"');
  assert.equal(windowsWord('a\\"b\\'), '"a\\\\\\"b\\\\"');
});

Deno.test("ports are read in all three forms, and refused outside their range", async () => {
  const port = fc.integer({ min: 1, max: 65_535 });
  await fc.assert(
    fc.property(port, port, (local, guest) => {
      assert.deepEqual(parsePorts(`${local}:${guest}`), { local, guest });
      assert.deepEqual(parsePorts(`${guest}`), { local: guest, guest });
      assert.deepEqual(parsePorts(`:${guest}`), { local: 0, guest });
    }),
    { seed: 1 },
  );
  for (const text of ["", "0", "80:", "65536", "65536:80", "1:2:3", "http", "1e3"]) {
    assert.throws(() => parsePorts(text), /Invalid port/);
  }
});

Deno.test("a copy has exactly one side in one VM", () => {
  assert.deepEqual(parseCopy(["./a:b", "web:c:d"]), {
    vm: "web",
    paths: [{ isInGuest: false, path: "./a:b" }, { isInGuest: true, path: "c:d" }],
  });
  assert.equal(parseCopy(["web:a", "web:b", "."]).vm, "web");
  for (const line of ["web:a", "a b", "web:a web:b", "web:a db:b .", "web:a b ."]) {
    assert.throws(() => parseCopy(line.split(" ")), /one side in a VM/);
  }
});

Deno.test("a shell gets each argument unchanged", async () => {
  const words = ["", "a\n", "~", "ü'", ...await fc.sample(fc.string(), { seed: 1, numRuns: 300 })];
  const printed = await must(["sh", "-c", `printf '%s\\0' ${words.map(shellWord).join(" ")}`]);
  assert.deepEqual(printed.split("\0").slice(0, -1), words);
});
