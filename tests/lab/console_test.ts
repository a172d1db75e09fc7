// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CONSOLE_CLOSE } from "../../lib/http/console_protocol.ts";
import { until, within } from "../../scripts/lab/until.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { refusal } from "../support/libvirt_connections.ts";
import { Scene, User } from "./support/console_scene.ts";
import { LabTerminal } from "./support/lab_terminal.ts";
import { CATALOGUE } from "../support/cli_catalogue.ts";

/** Lines of 6 bytes that make 24 KiB, which an emulated guest prints in some seconds. */
const LINES = 4_096;
const VIRTXD = "/usr/local/bin/virtxd";
const PATIENCE_MS = 120_000;

/** Opens the console once it can be had. Its host hears a moment later that a user has left. */
async function opened(scene: Scene, by: number): Promise<User> {
  return await until("a console", () => User.at(scene, by).catch(() => undefined), PATIENCE_MS);
}

/** Waits until nobody has the console. */
async function free(scene: Scene, by = 1): Promise<void> {
  const { line } = await opened(scene, by);
  line.close();
  await line.ended;
}

Deno.test("the console of a guest", async (t) => {
  const step = dependentSteps(t);
  await using scene = await Scene.up();
  await step(
    "is used through any host, whole and in order, by one user at a time",
    (t) => isUsed(t, scene),
  );
  await step("ends with what it stands on, with the reason, and leaves nothing behind", async (t) => {
    await endsWithReason(t, scene);
    await scene.cluster.settled();
  });
  await step(
    "is followed at a terminal through a migration, and leaves that as it was",
    (t) => isFollowed(t, scene),
  );

  await step("ends when the guest stops, and there is none of one that is off", async () => {
    const off = await refusal(User.at(scene, 1));
    assert.equal(off.kind, "conflict");
    assert.equal(off.message, 'Cannot open the console of VM "web1": it is not running');
    await scene.traveller.start();
    const user = await opened(scene, 1);
    await scene.traveller.powerOff();
    assert.deepEqual(await user.end(), { code: CONSOLE_CLOSE.stopped, reason: 'VM "web1" has stopped' });
  });
});

/** Through any host it is used, whole and in order, by one user at a time. */
async function isUsed(t: Deno.TestContext, scene: Scene): Promise<void> {
  const step = dependentSteps(t);
  let user = await User.at(scene, 2);

  await step("input arrives, through another host", async () => {
    await user.send("say hello");
    await user.expect(/guest says: hello\r\r\n/);
  });

  await step("24 KiB of output arrives as it was printed", async () => {
    const numbers = Array.from({ length: LINES }, (_, at) => String(at + 1).padStart(4, "0"));
    await user.send(`count ${LINES}`);
    const output = await user.expect(/guest count: done\r\r\n/);
    const wanted = `${numbers.join("\r\n")}\r\nguest count: done\r\r\n`;
    assert.equal(output.length, wanted.length);
    assert.ok(output === wanted, "lines are missing, or in another order");
  });

  await step("8 KiB of input arrives as it was typed", async () => {
    const words = Array.from({ length: 100 }, (_, at) => `w${at}-${"x".repeat(70)}`);
    await Promise.all(words.map((word) => user.send(`say ${word}`)));
    for (const word of words) await user.expect(new RegExp(`guest says: ${word}\\s`));
  });

  await step("a second user is told that it is taken, and takes it by force", async () => {
    const error = await refusal(User.at(scene, 1));
    assert.equal(error.kind, "conflict");
    assert.match(error.message, /VM "web1": another user is connected/);
    const first = user;
    user = await User.at(scene, 1, true);
    const { code, reason } = await first.end();
    assert.equal(code, CONSOLE_CLOSE.taken, reason);
    await user.send("say mine");
    await user.expect(/guest says: mine/);
  });

  await step("a user who comes after the console was given back gets it without force", async () => {
    user.line.close();
    await user.line.ended;
    user = await opened(scene, 2);
  });

  await step("a paused guest's console stays", async () => {
    const daemon = scene.cluster.daemon(1);
    await daemon.json("POST", `/vms/${scene.vm}/runstate/pause`);
    await user.send("say later");
    await daemon.json("DELETE", `/vms/${scene.vm}/runstate/pause`);
    await user.expect(/guest says: later/);
  });

  user.line.close();
  await user.line.ended;
}

/** Consoles end when a part that they need fails. Each gives its reason, and leaves nothing behind. */
async function endsWithReason(t: Deno.TestContext, scene: Scene): Promise<void> {
  const step = dependentSteps(t);
  const { cluster } = scene;
  const host = cluster.host(1);

  await step("libvirt dies", async () => {
    const user = await opened(scene, 1);
    await host.exec(["kill", "-9", (await host.exec(["cat", "/run/libvirtd.pid"])).trim()]);
    assert.equal((await user.end()).code, CONSOLE_CLOSE.lost);
    await scene.hosts.lab.lab.boot(host);
  });

  await step("the VM's host stops virtxd, at once although a console is open", async () => {
    const user = await opened(scene, 2);
    const daemon = cluster.daemon(1);
    daemon.process.kill("SIGTERM");
    // If it waited for the console, that would take 30 s.
    const [{ code, reason }, status] = await within(
      25_000,
      "virtxd to end",
      Promise.all([user.end(), daemon.process.status]),
    );
    assert.equal(code, 1001, reason);
    assert.equal(status.code, 0, daemon.process.output);
    await cluster.startDaemon(1);
  });

  await step("virtxd is killed on the VM's host, and the console is free again", async () => {
    const user = await opened(scene, 2);
    await cluster.killDaemon(1);
    assert.equal((await user.end()).code, CONSOLE_CLOSE.lost);
    await cluster.startDaemon(1);
    await free(scene, 2);
  });
}

/** At a terminal vm console is followed through a migration, and leaves the terminal as it was. */
async function isFollowed(t: Deno.TestContext, scene: Scene): Promise<void> {
  const step = dependentSteps(t);
  await using terminal = await LabTerminal.open(scene.cluster.host(2));
  const isSane = async () => {
    await terminal.command(
      "stty -a | tr ' ;' '\\n' | grep -x -E -e '-?(echo|icanon|isig|opost)' | sort | xargs",
    );
    await terminal.shows(/^echo icanon isig opost$/m);
  };

  await step("it says how to leave; what is typed arrives, Ctrl-C too", async () => {
    await terminal.line(`${VIRTXD} vm console web`);
    await terminal.shows(/Connected to the console of web1. Press \^\] to leave\./);
    await terminal.line("say from the terminal");
    await terminal.shows(/guest says: from the terminal/);
    await terminal.press("C-c");
    await terminal.line("");
    await terminal.line("say still there");
    await terminal.shows(/guest says: still there/);
  });

  await step("every example of it works", async () => {
    await terminal.press("C-]");
    await terminal.shows(/Left the console of web1\./);
    await scene.cluster.host(2).exec(["ln", "--symbolic", "--force", VIRTXD, "/usr/local/bin/virtx"]);
    const { examples = [] } = CATALOGUE.all.find(({ path }) => path.join(" ") === "vm console") ?? {};
    assert.ok(examples.length > 0);
    for (const { command } of examples.filter(({ command }) => !command.endsWith("--log"))) { // screen_test.ts
      await free(scene);
      await terminal.command(`${command}; echo code $?`);
      await terminal.shows(/Connected to the console of web1\./);
      await terminal.press("C-]");
      await terminal.shows(/code 0/);
    }
    await free(scene);
    await terminal.command(`${VIRTXD} vm console web1`);
    await terminal.shows(/Connected to the console of web1\./);
  });

  await step("the VM moves: so does the console", async () => {
    await scene.traveller.begin(2);
    await terminal.shows(/VM "web1" has moved to host "virt2". Reconnecting…/, 180_000);
    await terminal.shows(/Reconnected\./);
    await terminal.line("say on the other host");
    await terminal.shows(/guest says: on the other host/);
  });

  await step("the escape key leaves, and the shell is as before", async () => {
    await terminal.press("C-]");
    await terminal.shows(/Left the console of web1\./);
    await terminal.line("echo code $?");
    await terminal.shows(/code 0/);
    await isSane();
  });

  await step("when the user is told to leave by a signal the terminal is as before, too", async () => {
    await terminal.command(`${VIRTXD} vm console web1 --escape ^a; echo ended $?`);
    await terminal.shows(/Press \^a to leave\./);
    const host = scene.cluster.host(2);
    const pid = (await host.exec(["pgrep", "--full", "vm console web1 --escape"])).trim();
    await host.exec(["kill", "-TERM", pid]);
    await terminal.shows(/ended 130/);
    await isSane();
  });

  await step("a console that is taken says so; --force takes it; who loses it is told", async () => {
    const user = await opened(scene, 1);
    await terminal.command(`${VIRTXD} vm console web1; echo ended $?`);
    await terminal.shows(/another user is connected/);
    await terminal.shows(/ended 5/);
    await terminal.command(`${VIRTXD} vm console web1 --force; echo ended $?`);
    await terminal.shows(/Connected to the console/);
    assert.equal((await user.end()).code, CONSOLE_CLOSE.taken);
    const third = await User.at(scene, 1, true);
    await terminal.shows(/The console was closed: Another user has taken the console of VM "web1"/);
    await terminal.shows(/ended 5/);
    await isSane();
    third.line.close();
    await third.line.ended;
  });

  await step(
    "without a terminal input goes to the guest, output comes out, until the guest stops",
    async () => {
      const { code, stdout, stderr } = await scene.cluster.host(1).run(
        [VIRTXD, "vm", "console", "web1", "--force"],
        { stdin: "\nsay piped\npoweroff\n", timeoutMs: PATIENCE_MS },
      );
      assert.match(stdout, /guest says: piped\r\r\n/);
      assert.equal(stderr, 'virtxd: The console was closed: VM "web1" has stopped\n');
      assert.equal(code, 0);
    },
  );
}
