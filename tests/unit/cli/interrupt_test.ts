// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Listeners } from "../../../lib/api/listeners/listen.ts";
import { Runstate } from "../../../lib/model/enums.ts";
import { apiFixture, HERE } from "../../support/api_fixture.ts";
import { withoutWorkflows } from "../../support/older_api.ts";
import { VIRTXD } from "../../support/program.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { numberedUuid } from "../../support/vm_info.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";

/** What the client needs to ask this server, and nothing of the user's own. */
function envFor(server: string, home: TempDir): Record<string, string> {
  return {
    VIRTX_ARGV0: "/usr/bin/virtx",
    VIRTX_CONFIG: home.at("config.toml"),
    VIRTX_API_SERVER: server,
    LC_ALL: "C.UTF-8",
    TERM: "xterm",
  };
}

/** What to do once a text is shown behind that of the step before: type something, or anything else. */
type Step = readonly [awaited: string, act: string | (() => void)];

/** Runs the client at a terminal. Returns its exit code and all that was shown. */
async function atTerminal(line: string, env: Record<string, string>, steps: readonly Step[]) {
  await using terminal = new Deno.Command("script", {
    args: ["--quiet", "--return", "--command", `exec ${[...VIRTXD, line].join(" ")}`, "/dev/null"],
    env,
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  const keys = terminal.stdin.getWriter();
  let shown = "";
  let behind = "";
  let done = 0;
  for await (const text of terminal.stdout.pipeThrough(new TextDecoderStream())) {
    shown += text;
    behind += text;
    const step = steps[done];
    if (step === undefined || !behind.includes(step[0])) continue;
    behind = "";
    done++;
    const [, act] = step;
    if (typeof act === "string") await keys.write(new TextEncoder().encode(act));
    else act();
  }
  await keys.close();
  return { code: (await terminal.status).code, shown };
}

const CTRL_C = "\x03";
const QUESTION = "[w]ait on?";

/**
 * Presses Ctrl-C during the first of two changes, while web1 runs.
 * @param title of the first change
 * @param waits whether the user chooses to wait. Otherwise the change ends before there is an answer.
 */
async function interrupt(line: string, title: string, waits: boolean, isOld = true) {
  await using home = await TempDir.create();
  const { app, vms, inventory } = apiFixture();
  await using listeners = await Listeners.open(isOld ? withoutWorkflows(app) : app, [{
    hostname: "127.0.0.1",
    port: 0,
  }]);
  const uuid = await vms.create({ vmdef: { ...SMALL_VMDEF, name: "web1" }, host: HERE });
  await vms.boot(uuid, { cloud_init: [] });
  const gate = Promise.withResolvers<void>();
  vms.gate = gate.promise;
  const finish = () => gate.resolve();
  const steps: readonly Step[] = waits
    ? [[title, CTRL_C], [QUESTION, "w\r"], [title, finish]]
    : [[title, CTRL_C], [QUESTION, finish]];
  const { code, shown } = await atTerminal(line, envFor(listeners.addresses[0] ?? "", home), steps);
  const running = [...inventory.vms()].filter(({ runstate }) => runstate === Runstate.running);
  return { code, shown, running: running.map(({ name }) => name).sort() };
}

const CREATE = "vm create --name web2 --memory 64MiB --disk size=8MiB --start";
const RESTART = "vm restart web1 --force";

Deno.test("Ctrl-C does not come between the steps of a workflow", async () => {
  const created = await interrupt(CREATE, "Creating web2", false, false);
  assert.ok(created.shown.includes("web2: started\r\n"), created.shown);
  assert.deepEqual(created.running, ["web1", "web2"]);
  const restarted = await interrupt(RESTART, "Restarting web1", false, false);
  assert.ok(restarted.shown.includes("web1: restarted\r\n"), restarted.shown);
  assert.deepEqual(restarted.running, ["web1"]);
});

Deno.test("with openSUSE/virtx, a user who chooses to wait after Ctrl-C gets the second change, too", async () => {
  const created = await interrupt(CREATE, "Creating web2", true);
  assert.ok(created.shown.includes("web2: started\r\n"), created.shown);
  assert.deepEqual([created.code, created.running], [0, ["web1", "web2"]]);
  const restarted = await interrupt(RESTART, "Ending web1", true);
  assert.ok(restarted.shown.includes("web1: restarted\r\n"), restarted.shown);
  assert.deepEqual([restarted.code, restarted.running], [0, ["web1"]]);
});

Deno.test("with openSUSE/virtx, after Ctrl-C nothing is started unless the user says so, and that is told", async () => {
  const created = await interrupt(CREATE, "Creating web2", false);
  assert.ok(created.shown.includes("web2: created, and not started\r\n"), created.shown);
  assert.deepEqual([created.code, created.running], [130, ["web1"]]);
  const stopped = await interrupt(RESTART, "Ending web1", false);
  assert.ok(stopped.shown.includes("web1: stopped, and not started again\r\n"), stopped.shown);
  assert.deepEqual([stopped.code, stopped.running], [130, []]);
});

Deno.test("a user who leaves before the server has answered is told that the change may continue", async () => {
  await using home = await TempDir.create();
  const host = numberedUuid(3);
  for (
    const [line, title] of [
      [`host remove ${host} --yes`, `Removing host ${host}`],
      ["cluster rekey", "Rotating the Serf key"],
    ] as const
  ) {
    const asked = Promise.withResolvers<void>();
    const left = Promise.withResolvers<void>();
    await using server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, async ({ method }) => {
      if (method === "GET") return Response.json({ items: [] });
      asked.resolve();
      await left.promise;
      return new Response(null, { status: 503 });
    });
    const [program = "", ...args] = [...VIRTXD, ...line.split(" ")];
    const env = envFor(`http://127.0.0.1:${server.addr.port}`, home);
    const client = new Deno.Command(program, { args, env, stdout: "piped", stderr: "piped" }).spawn();
    await asked.promise;
    client.kill("SIGINT");
    const { code, stderr } = await client.output();
    left.resolve();
    assert.deepEqual(
      [code, new TextDecoder().decode(stderr)],
      [130, `${title}: the server has not answered yet, so it may or may not be carried out.\n`],
    );
  }
});
