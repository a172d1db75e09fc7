// SPDX-License-Identifier: GPL-2.0-or-later
/** The tests whose results depend on libvirt's version, on Debian 13. They run as they are committed. */
import assert from "node:assert/strict";
import { EXECUTABLE } from "../../scripts/executable.ts";
import { demoPackages } from "../../scripts/packages/names.ts";
import { inFreshRoot } from "../fresh/support/fresh_root.ts";
import { TempDir } from "../support/temp_dir.ts";

const FILES = [
  "tests/platforms/maximums_test.ts",
  "tests/long/migration_blockers_test.ts",
  "tests/long/newer_libvirt_test.ts",
];

Deno.test("Debian 13 runs the documented maximums, and VMs of a newer libvirt", async () => {
  await using given = await TempDir.create();
  await Deno.copyFile(Deno.execPath(), given.at("deno"));
  await Deno.copyFile(EXECUTABLE, given.at("virtxd"));
  const packages = ["ca-certificates", ...demoPackages("VERSION_ID=13")];
  const { code, end } = await inFreshRoot(
    { suite: "trixie", isWithoutNode: true, packages, given: given.path },
    `install -D /opt/given/virtxd dist/virtxd && /opt/given/deno test --allow-all --no-check ${
      FILES.join(" ")
    }`,
  );
  assert.equal(code, 0, end);
});
