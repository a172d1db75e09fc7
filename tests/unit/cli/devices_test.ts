// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { run } from "../../../scripts/command.ts";
import { VIRTXD } from "../../support/program.ts";
import { SecuredDaemon } from "../../support/secured_daemon.ts";

Deno.test("an administrator decides for all hosts which LUNs VMs may use", async () => {
  await using host = await SecuredDaemon.start();
  const virtx = async (line: string) =>
    await run([...VIRTXD, ...line.split(" ")], {
      env: { VIRTX_ARGV0: "/usr/bin/virtx", VIRTX_API_SERVER: `unix:${host.socket}`, LC_ALL: "C.UTF-8" },
    });
  assert.equal((await virtx("storage allow wwn-0x600a0980* LVM-a1")).code, 0);
  const unsure = await virtx("storage allow /dev/drbd/by-res/*/0");
  assert.match(unsure.stderr, /Is it the same device on every host\? Not a terminal/);
  assert.equal((await virtx("storage allow /dev/drbd/by-res/*/0 --yes")).code, 0);
  assert.equal((await virtx("storage allow -o name")).stdout, "/dev/drbd/by-res/*/0\n600a0980*\nLVM-a1\n");
  const wrong = await virtx("storage allow /etc/passwd");
  assert.match(wrong.stderr, /must be a LUN's WWN, a path below \/dev/);
  assert.equal((await virtx("storage forbid LVM-a1")).code, 0);
  assert.match((await virtx("storage forbid LVM-a1")).stderr, /it is not in the cluster's list/);
  assert.equal((await virtx("storage allow -o name")).stdout, "/dev/drbd/by-res/*/0\n600a0980*\n");
});
