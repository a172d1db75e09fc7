// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { serialLogPath } from "../../lib/model/paths.ts";
import { startLibvirtd } from "../../scripts/lab/services.ts";
import { Scene, User } from "../lab/support/console_scene.ts";

/** The hosts of a lab let QEMU write its logs itself. Distributions have virtlogd do that. */
Deno.test("with virtlogd, the log of a console goes on after a migration, a rotation and a stop", async () => {
  await using scene = await Scene.up();
  const { cluster, traveller, vm } = scene;
  const target = cluster.host(2);
  await target.exec(["sed", "-i", "/^stdio_handler/d", "/etc/libvirt/qemu.conf"]);
  await target.exec(["tee", "/etc/libvirt/virtlogd.conf"], { stdin: "max_size = 8192\n" });
  await target.startDaemon("logs", ["/usr/sbin/virtlogd"]);
  await target.stopDaemon("libvirtd");
  await startLibvirtd(target);
  await cluster.daemon(2).ready();
  await cluster.settled();

  await traveller.begin(2);
  await traveller.ended();
  const user = await User.at(scene, 1);
  await user.send("count 2000");
  await user.expect(/guest count: done/);
  await traveller.powerOff();
  await user.end();

  await target.exec(["test", "-s", `${serialLogPath(vm)}.0`]);
  const log = await (await cluster.daemon(1).fetch(`/vms/${vm}/console/log`)).text();
  const numbers = Array.from({ length: 2000 }, (_, at) => String(at + 1).padStart(4, "0"));
  assert.ok(log.includes(`${numbers.join("\r\n")}\r\nguest count: done`), log.slice(-200));
});
