// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { dirname } from "node:path/posix";
import { tokenAdvice } from "../../../lib/doctor/token_advice.ts";
import { SharedStorage } from "../../support/shared_storage.ts";

Deno.test("doctor names the ISOs that scoped tokens lose, until they are offered", async () => {
  await using shared = await SharedStorage.create();
  const isos = [
    "debian.iso",
    "nas/media/win.iso",
    "web/own.iso",
    "gone/cd0.iso",
    "ci/x/seed.iso",
    ".iso/a.iso",
  ];
  for (const path of isos.map((name) => shared.at(`/vms/ds/${name}`))) {
    await Deno.mkdir(dirname(path), { recursive: true });
    await Deno.writeTextFile(path, "");
  }
  const { files } = shared.tree;
  const advice = (...offers: string[]) =>
    tokenAdvice(
      { names: ['token "ci"', 'SSO group "dev"'], offers, vms: ["web"] },
      {
        names: (path) => files.names(shared.at(path)),
        directories: (path) => files.directories(shared.at(path)),
      },
    );
  const [all] = await advice();
  assert.match(
    all?.what ?? "",
    /^token "ci", SSO group "dev" cannot attach the ISO \S+debian.iso and 1 more:/,
  );
  assert.match(
    all?.todo ?? "",
    /storage offer '\/vms\/ds\/debian.iso' '\/vms\/ds\/nas\/media\/\*.iso'$/,
  );
  assert.match((await advice("/vms/ds/debian.iso"))[0]?.what ?? "", /win.iso:/);
  assert.deepEqual(await advice("/vms/ds/debian.iso", "/vms/ds/nas/media/*.iso"), []);
});
