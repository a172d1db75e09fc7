// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { dialScreen } from "../../lib/client/console.ts";
import { CONSOLE_CLOSE } from "../../lib/http/console_protocol.ts";
import { until } from "../../scripts/lab/until.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { refusal } from "../support/libvirt_connections.ts";
import { Scene, User } from "./support/console_scene.ts";
import { Viewer } from "./support/viewer.ts";

const VIRTXD = "/usr/local/bin/virtxd";
const PATIENCE_MS = 60_000;
const PNG = [0x89, 0x50, 0x4e, 0x47];

async function view({ cluster, vm }: Scene, by: number, isViewOnly = false): Promise<Viewer> {
  const [endpoints, { signal }] = [[cluster.daemon(by).endpoint], new AbortController()];
  return await Viewer.on(await dialScreen({ endpoints, uuid: vm, isViewOnly, headers: {}, signal }));
}

Deno.test("the screen of a guest, and the log of its console", async (t) => {
  const step = dependentSteps(t);
  await using scene = await Scene.up();
  const { cluster, traveller, vm } = scene;
  const [first, second] = [cluster.host(1), cluster.host(2)];

  await step("viewers at both hosts share it, and only those that may type reach the keyboard", async () => {
    const user = await User.at(scene, 1);
    const interrupts = async () => {
      await user.send("run grep ' 1:' /proc/interrupts");
      return Number(/1: +(\d+)/.exec(await user.expect(/guest ran: .*\./))?.[1]);
    };
    const [onlooker, typist] = [await view(scene, 2, true), await view(scene, 1)];
    const before = await interrupts();
    await onlooker.press("a");
    assert.ok(await onlooker.look() >= 640 * 400);
    assert.equal(await interrupts(), before);
    await typist.press("a");
    await until(
      "the keyboard's interrupt",
      async () => await interrupts() > before || undefined,
      PATIENCE_MS,
    );
    user.line.close();
    await Promise.all([user.line.ended, onlooker.leave(), typist.leave()]);
    assert.doesNotMatch(await first.exec(["ss", "-ltnxp"]), /vnc|:59\d\d\b/);
  });

  await step("32 viewers get in, no more, and leave no file descriptor behind", async () => {
    const descriptors = async () =>
      Number(/^process_open_fds (\d+)/m.exec(await (await cluster.daemon(1).fetch("/metrics")).text())?.[1]);
    const [before, viewers] = [await descriptors(), [] as Viewer[]];
    while (viewers.length < 32) viewers.push(await view(scene, 1));
    assert.match((await refusal(view(scene, 2))).message, /already has 32 viewers/);
    await Promise.all(viewers.map((viewer) => viewer.leave()));
    await until(
      "the sockets to close",
      async () => await descriptors() < before + 10 || undefined,
      PATIENCE_MS,
    );
  });

  await step("another host has a screenshot and the boot messages", async () => {
    const answer = await cluster.daemon(2).fetch(`/vms/${vm}/screenshot`);
    assert.equal(answer.headers.get("content-type"), "image/png");
    assert.deepEqual([...(await answer.bytes()).subarray(0, 4)], PNG);
    await second.exec([VIRTXD, "vm", "screenshot", "web1", "/tmp/web1.png"]);
    assert.equal(await second.exec(["head", "-c", "4", "/tmp/web1.png"]), "\ufffdPNG");
    assert.match(await second.exec([VIRTXD, "vm", "console", "web1", "--log"]), /^guest up: /m);
  });

  await step("vm screen lets in its own user only", async () => {
    const greeting = "bash -c 'head -c 12 < /dev/tcp/127.0.0.1/5901'";
    const script =
      `${VIRTXD} vm screen web1 --port 5901 > /tmp/address & until [ -s /tmp/address ]; do sleep 0.1; done
      cat /tmp/address; ${greeting}; setpriv --reuid 65534 ${greeting}; kill $!; wait $!`;
    const { stdout, stderr } = await second.run(["sh", "-c", script], { timeoutMs: PATIENCE_MS });
    assert.equal(stdout, "vnc://127.0.0.1:5901\nRFB 003.008\n", stderr);
    assert.match(stderr, /Refused a connection from another local user/);
  });

  await step("a viewer stays during a migration, and is then told to connect again", async () => {
    const viewer = await view(scene, 2);
    await traveller.begin(2, { bandwidth: 1 });
    await traveller.sent(1);
    assert.ok(await viewer.look() > 0);
    assert.match((await refusal(view(scene, 1))).message, /no new viewer in while it migrates/);
    await traveller.abort();
    await traveller.begin(2);
    assert.deepEqual(await viewer.end(), {
      code: CONSOLE_CLOSE.moved,
      reason: 'VM "web1" has moved to host "virt2"',
    });
    const again = await view(scene, 1);
    assert.ok(await again.look() > 0);
    await traveller.ended();
    await traveller.powerOff();
    assert.deepEqual(await again.end(), { code: CONSOLE_CLOSE.stopped, reason: 'VM "web1" has stopped' });
    assert.match((await refusal(view(scene, 1))).message, /VM "web1": it is not running/);
  });

  await step(
    "the port of an earlier version closes at a start, and one that somebody chose by modernize",
    async () => {
      const defineWith = (screen: string) =>
        second.exec([
          "sh",
          "-c",
          `virsh dumpxml ${vm} | sed '/<graphics/,/<.graphics>/c${screen}' | virsh define /dev/stdin`,
        ]);
      const listens = async () => {
        await traveller.start(2);
        await (await view(scene, 1)).leave();
        const ports = await second.exec(["ss", "-ltn"]);
        await traveller.powerOff(2);
        return /:59\d\d\b/.test(ports);
      };
      assert.doesNotMatch(await second.exec(["virsh", "dumpxml", vm]), /<log /);
      await defineWith('<graphics type="vnc" port="-1" autoport="yes"/>');
      assert.equal(await listens(), false);
      await defineWith('<graphics type="vnc" port="5907" listen="127.0.0.1"/>');
      assert.equal(await listens(), true);
      assert.match(await second.exec([VIRTXD, "vm", "modernize", "web1"]), /close the port/);
      assert.equal(await listens(), false);
    },
  );
});
