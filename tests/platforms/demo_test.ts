// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { inFreshRoot, leftBehind, readmeCommand, WATCH } from "../fresh/support/fresh_root.ts";

for (const suite of ["bookworm", "trixie"] as const) {
  Deno.test(`on ${suite} a user with sudo, a German locale and a path with spaces sees the demo pass, and builds after it`, async () => {
    const { code, output, end } = await inFreshRoot(
      {
        suite,
        as: "user",
        at: "/home/user/my projects/virtxd",
        packages: ["locales-all"],
        env: { LANG: "de_DE.UTF-8" },
      },
      `${WATCH} ${await readmeCommand("task demo")} && ${await readmeCommand(
        "task build",
      )}; code=$?; left_alone; exit $code`,
    );
    assert.equal(code, 0, end);
    assert.match(output, /^Done in .*: launch, .* failover/m, end);
    assert.deepEqual(output.split("\n").filter((line) => /warning|warnung/i.test(line)), []);
    assert.deepEqual(leftBehind(output), []);
  });
}

// Debian unstable stands for every release to come.
for (const suite of ["trixie", "sid"] as const) {
  Deno.test(`as root on ${suite}, where apt has no lists of packages, the demo passes`, async () => {
    const demo = await readmeCommand("task demo");
    const { code, output, end } = await inFreshRoot(
      { suite },
      `rm -r /var/lib/apt/lists/*; ${WATCH} ${demo}; code=$?; left_alone; exit $code`,
    );
    assert.equal(code, 0, end);
    assert.deepEqual(leftBehind(output), []);
  });
}
