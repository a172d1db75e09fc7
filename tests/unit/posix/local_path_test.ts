// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { posix, win32 } from "node:path";
import * as fc from "fast-check";
import { isAbsolute, parentOf, withSlashes } from "../../../lib/posix/local_path.ts";

Deno.test("local paths are read as node:path reads them", async () => {
  const names = fc.array(fc.constantFrom("a", "b c", ".config", "ä.toml", ".."), { maxLength: 4 });
  const systems = [
    [posix, ["", "/", "C:\\"]],
    [win32, [
      "",
      "\\",
      "C:\\",
      "z:/",
      "\\\\nas\\share\\",
    ]],
  ] as const;
  for (const [system, roots] of systems) {
    const isWindows = system === win32;
    await fc.assert(
      fc.property(fc.constantFrom<string>(...roots), names, (root, names) => {
        const path = root + names.join(system.sep);
        assert.equal(isAbsolute(path, isWindows), system.isAbsolute(path));
        assert.equal(parentOf(path, isWindows), withSlashes(system.dirname(path), isWindows));
      }),
      { seed: 1 },
    );
  }
});
