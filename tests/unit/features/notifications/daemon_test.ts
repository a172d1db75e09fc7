// SPDX-License-Identifier: GPL-2.0-or-later
/** Mutes, the summary and heartbeats of a real daemon, with real receivers. */
import assert from "node:assert/strict";
import { Directories } from "../../../../lib/daemon/start_context.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { checkScene } from "../../../support/cli_documents.ts";
import { runInProcess } from "../../../support/cli_in_process.ts";
import { SecuredDaemon } from "../../../support/secured_daemon.ts";
import { SmtpServer } from "../../../support/smtp_server.ts";

Deno.test("a daemon mutes, sums up and sends heartbeats", async (t) => {
  await using daemon = await SecuredDaemon.start();
  await using smtp = await SmtpServer.start({ mode: "plain" });
  using client = Deno.createHttpClient({ caCerts: [daemon.authority.certificate] });
  const env = { VIRTX_API_SERVER: `unix:${daemon.socket}`, HOME: smtp.dir.path };
  const does = async (line: string, answer?: string) => {
    const { code, stdout, stderr } = await runInProcess(line, { env, answer });
    assert.equal(code, 0, `${line}: ${stderr}`);
    return stdout;
  };
  const fails = async (line: string, why: RegExp) => {
    const { code, stderr } = await runInProcess(line, { env });
    assert.notEqual(code, 0, line);
    assert.match(stderr, why);
  };
  const json = async (line: string) => JSON.parse(await does(`${line} -o json`));
  const isolated = async (): Promise<{ id: string; subject: { name: string }; muted?: { note: string } }[]> =>
    (await json("problem list")).filter(({ code }: { code: string }) => code === "vm_isolated")
      .sort((a: { subject: { name: string } }, b: typeof a) => a.subject.name.localeCompare(b.subject.name));
  const asUser = async (name: string, flags: string) => {
    const token = (await does(`token create ${name} ${flags}`)).trim();
    return async (path: string, body?: object) => {
      const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
      const answer = await fetch(daemon.url + path, {
        client,
        headers,
        ...body && { method: "POST", body: JSON.stringify(body) },
      });
      return { status: answer.status, body: JSON.parse(await answer.text() || "{}") };
    };
  };
  for (const name of ["blue1", "red1"]) {
    await does(`vm create --name ${name} --memory 64MiB --disk size=1MiB`);
    await does(`vm isolate ${name}`);
  }
  const [blue = "", red = ""] = await until("both problems", async () => {
    const ids = (await isolated()).map(({ id }) => id);
    return ids.length === 2 ? ids : undefined;
  }, 120_000);

  await t.step("one cause is one row, at a terminal and in a pipe", async () => {
    assert.equal((await does("problem list", "")).match(/vm_isolated/g)?.length, 1);
    assert.equal((await does("problem list")).match(/vm_isolated/g)?.length, 1);
  });

  await t.step("a muted problem stays listed, and the mute is audited", async () => {
    checkScene(
      "problem mute",
      await does("problem mute vm_isolated:blue1 --for 2d --note forensics -o json"),
    );
    assert.deepEqual((await isolated()).map(({ muted }) => muted?.note), ["forensics", undefined]);
    assert.match(await does("problem list", ""), /info, muted/);
    assert.match(await does("audit -o json"), /"ProblemMute"[^]*"forensics"/);
    await fails("problem mute pool_full", /no open problem "pool_full"/);
    await fails("problem mute vm_isolated --for 400d", /at most 366 days/);
    await fails("problem mute vm_isolated --for soon", /--for must be a time/);
  });

  await t.step("a team mutes only its own problems, and does not read others' notes", async () => {
    const team = await asUser("blue", "--role operator --vms blue* --private --expires 7d");
    const { body: { items: [{ muted }] } } = await team("/problems");
    assert.deepEqual([muted.by, muted.note], ["", ""]);
    const missing = `vm_isolated:vm:${crypto.randomUUID()}`;
    for (const path of ["/problems/mute", "/problems/unmute"]) {
      const more = path === "/problems/mute" ? { duration: 60 } : {};
      const answers = await Array.fromAsync(
        [[red], [blue, red], [missing], ["ha_frozen:cluster"]],
        (problems) => team(path, { problems, ...more }),
      );
      assert.equal(new Set(answers.map(({ status, body }) => `${status} ${body.detail}`)).size, 1);
      assert.equal(answers[0]?.status, 403);
    }
    assert.equal(
      (await team("/problems/mute", { problems: [blue], duration: 600, note: "ours" })).status,
      200,
    );
    assert.equal((await team("/problems")).body.items[0].muted.note, "ours");
    const viewer = await asUser("viewer", "--role viewer --expires 365d");
    assert.equal((await viewer("/problems/mute", { problems: [red], duration: 60 })).status, 403);
    assert.deepEqual((await isolated()).map(({ muted }) => muted?.note), ["ours", undefined]);
  });

  await t.step("the use of a lasting token is recorded", async () => {
    const { host } = await daemon.daemon.line("monitoring");
    const file = new Directories(daemon.root.path).stateFile(String(host), "token-use.json");
    const { id } = (await json("token list")).find(({ name }: { name: string }) => name === "viewer");
    const uses = await until("the file", () => Deno.readTextFile(file).catch(() => undefined), 120_000);
    assert.deepEqual(Object.keys(JSON.parse(uses)), [id]);
  });

  await t.step("a new mail target has reminders and the summary, which has text and HTML", async () => {
    await does(`notify add ops ${smtp.url} --to ops@example.org --plaintext --only ha_*`);
    const settings = async () =>
      (await json("notify list")).map(({ remind, summary }: Record<string, unknown>) => [remind, summary]);
    assert.deepEqual(await settings(), [[86_400, true]]);
    await does("notify test ops --summary");
    const { headers, text, html } = smtp.mails.at(-1) ?? assert.fail();
    assert.doesNotMatch(text, /unknown/i);
    assert.match(
      headers.Subject ?? "",
      /^\[virtx\] Weekly summary of .*1 muted problem, \d VMs without a copy$/,
    );
    for (const body of [text, html]) {
      assert.match(body, /Muted until .* by blue: ours[^]*without a copy[^]*blue1, red1/);
    }
    await does("notify update ops --remind off --summary off");
    assert.deepEqual(await settings(), [[null, false]]);
    await fails("notify update ops --remind 5s", /at least a minute/);
    await fails("notify update ops --heartbeat 5m", /heartbeat/);
  });

  await t.step("unmuting ends the mute", async () => {
    checkScene("problem unmute", await does("problem unmute vm_isolated -o json"));
    assert.deepEqual((await isolated()).map(({ muted }) => muted), [undefined, undefined]);
  });

  await t.step("a heartbeat gets its URL again and again", async () => {
    const calls: string[] = [];
    await using server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, (request) => {
      calls.push(`${request.method} ${request.url.replace(/^.*:\d+/, "")}`);
      return new Response();
    });
    const add = `notify add beat http://127.0.0.1:${server.addr.port}/push/abc?status=up --heartbeat 10s`;
    await fails(`${add} --only pool_*`, /not for a heartbeat/);
    await fails(`${add} --summary on`, /only for mail/);
    assert.equal((await json(add))[0].key, null);
    await until("two calls", () => calls[1], 120_000);
    assert.deepEqual(new Set(calls), new Set(["GET /push/abc?status=up"]));
    await does("notify update beat --heartbeat 5m");
    await does("notify test beat");
    await fails("notify test beat --summary", /only for mail/);
    await does("notify delete beat");
  });
});
