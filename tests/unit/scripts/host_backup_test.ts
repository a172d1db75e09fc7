// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { HostBackup } from "../../../scripts/lab/faults/backup.ts";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { TempDir } from "../../support/temp_dir.ts";

Deno.test("a lab host's disk is copied while files vanish, but not with a directory missing", async () => {
  await using dir = await TempDir.create();
  const host = { disk: dir.path, isUp: () => Promise.resolve(false) } as LabHost;
  await Deno.mkdir(dir.at("var/lib"), { recursive: true });
  await assert.rejects(HostBackup.take(host), /etc: Cannot stat/);
  await Deno.mkdir(dir.at("etc"));
  await Deno.writeTextFile(dir.at("etc/kept"), "old", { mode: 0o600 });

  // As libvirt removes a guest's directory after its end.
  const churn = "for _ in {1..5000}; do mkdir -p var/lib/guest/{1..20}/{a,b}; rm -r var/lib/guest; done";
  const busy = new Deno.Command("bash", { args: ["-c", `trap exit TERM; ${churn}`], cwd: dir.path }).spawn();
  await using held = new AsyncDisposableStack();
  try {
    for (let round = 0; round < 40; round++) held.use(await HostBackup.take(host));
  } finally {
    busy.kill();
    await busy.status;
  }

  await using backup = await HostBackup.take(host);
  await Deno.writeTextFile(dir.at("etc/kept"), "new");
  await backup.restore();
  assert.equal(await Deno.readTextFile(dir.at("etc/kept")), "old");
  assert.equal((await Deno.stat(dir.at("etc/kept"))).mode, 0o100600);
});
