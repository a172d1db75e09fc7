// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHmac } from "node:crypto";
import { sendMail } from "../../../../lib/features/notifications/server/mail.ts";
import { run } from "../../../../scripts/command.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { checkScene } from "../../../support/cli_documents.ts";
import { runInProcess } from "../../../support/cli_in_process.ts";
import { SecuredDaemon } from "../../../support/secured_daemon.ts";
import { SMTP_LOGIN, SmtpServer } from "../../../support/smtp_server.ts";

Deno.test("notifications reach real receivers", async (t) => {
  await using daemon = await SecuredDaemon.start();
  await using starttls = await SmtpServer.start();
  await using tls = await SmtpServer.start({ mode: "tls" });
  await using plain = await SmtpServer.start({ mode: "plain" });
  const { dir } = starttls, env = { VIRTX_API_SERVER: `unix:${daemon.socket}`, HOME: dir.path };
  const does = async (line: string) => {
    const { code, stdout, stderr } = await runInProcess(line, { env });
    assert.equal(code, 0, `${line}: ${stderr}`);
    return stdout;
  };
  const fails = async (line: string, why: RegExp) => {
    const { code, stderr } = await runInProcess(line, { env });
    assert.notEqual(code, 0, line);
    assert.match(stderr, why);
  };
  const isStored = async (text: string) =>
    (await run(["grep", "-rqF", "-e", text, daemon.root.path])).code === 0;
  const to = "--to ops@example.org --only object_*";
  const at = (server: SmtpServer) => `${server.url} ${to} --trust ${server.dir.at("ca.pem")}`;
  const login = `--user ${SMTP_LOGIN.user} --file ${dir.at("password")}`;
  await Deno.writeTextFile(dir.at("password"), `${SMTP_LOGIN.password}\r\n`);

  await t.step("by STARTTLS and TLS with a login, and in plain text on request", async () => {
    for (const server of [starttls, tls, plain]) {
      await does(`notify add ops ${at(server)} ${server === plain ? "--plaintext" : login}`);
      checkScene("notify test", await does("notify test ops -o json"));
      assert.deepEqual(server.mails.map(({ to, isLoggedIn }) => [to, isLoggedIn]), [[
        ["ops@example.org"],
        server !== plain,
      ]]);
      assert.equal(await isStored(SMTP_LOGIN.password), false);
      assert.equal(await does("secret list -o name"), "");
      await fails(`notify add ops ${at(server)}`, /already exists/);
      await does("notify delete ops");
    }
  });

  for (
    const [n, [target, why]] of ([
      [`${starttls.url} ${to}`, /certificate/],
      [`${tls.url} ${to}`, /certificate/],
      [at(starttls).replace("127.0.0.1", "localhost"), /certificate/],
      [`${at(plain)} ${login}`, /STARTTLS/],
      [at(starttls).replace("smtp:", "smtps:"), /does not speak TLS/],
      [`${at(starttls)} ${login.replace("virtx ", "other ")}`, /Invalid login/],
      [`${at(starttls)} --to nobody@example.org`, /refused nobody@example.org/],
    ] as const).entries()
  ) {
    await t.step(`a failed delivery names its cause: ${why.source}`, async () => {
      await does(`notify add bad${n} ${target}`);
      await fails(`notify test bad${n}`, why);
      await does(`notify delete bad${n}`);
    });
  }

  await t.step("an update replaces a wrong password", async () => {
    await Deno.writeTextFile(dir.at("wrong"), "wrong");
    await does(`notify add ops ${at(tls)} --user ${SMTP_LOGIN.user} --file ${dir.at("wrong")}`);
    await fails("notify test ops", /Invalid login/);
    await does(`notify update ops --file ${dir.at("password")} --to new@example.org`);
    await does("notify test ops");
    assert.deepEqual(tls.mails.at(-1)?.to, ["new@example.org"]);
    await does("notify delete ops");
  });

  await t.step("an update changes the server, the login, the sender and the encryption", async () => {
    const password = `--file ${dir.at("password")}`;
    await does(`notify add ops ${plain.url} ${to} --from old@example.org`);
    await fails("notify test ops", /STARTTLS/);
    await does("notify update ops --plaintext --from none");
    await does("notify test ops");
    assert.doesNotMatch(plain.mails.at(-1)?.headers.From ?? "", /old@/);

    const trust = `--trust ${tls.dir.at("ca.pem")}`;
    await does(
      `notify update ops --url ${tls.url} --no-plaintext ${trust} --user ${SMTP_LOGIN.user} ${password}`,
    );
    await does("notify test ops");
    assert.equal(tls.mails.at(-1)?.isLoggedIn, true);
    await does(`notify update ops --url ${starttls.url} --trust ${starttls.dir.at("ca.pem")} ${password}`);
    await does("notify update ops --to moved@example.org");
    await does("notify test ops");
    assert.partialDeepStrictEqual(starttls.mails.at(-1), { to: ["moved@example.org"], isLoggedIn: true });

    await does("notify update ops --no-user");
    await does("notify test ops");
    assert.equal(starttls.mails.at(-1)?.isLoggedIn, false);
    await does("notify update ops --no-trust");
    await fails("notify test ops", /certificate/);
    await fails("notify update ops --url https://127.0.0.1/hook", /from one mail server to another/);
    await does("notify delete ops");
  });

  await t.step("bad input is refused, and is no problem of the cluster", async () => {
    for (
      const [target, why] of [
        [`localhost:25 ${to}`, /must start with smtp/],
        [plain.url, /must name a recipient/],
        [`${plain.url} --to Ann<a@example.org>`, /plain address/],
        [`${plain.url.replace("//", "//me:pw@")} ${to}`, /must not contain a user/],
        [`${at(plain)} --only pool_ful`, /matches no problem code/],
        [`${at(plain)} --plaintext ${login}`, /cannot be combined/],
        [`${plain.url} ${to} --trust ${dir.at("ca.key")}`, /PEM certificate/],
        [at(plain).replace("smtp:", "https:"), /only for mail/],
        [`${at(plain)} --format slack`, /only for webhooks/],
      ] as const
    ) await fails(`notify add typo ${target}`, why);
    await fails("notify delete typo", /no notification target/);
    assert.equal(await does("problem list --severity warning -o name"), "");
  });

  await t.step("users' text stays text", async () => {
    const name = "é日本\r\nBcc: x@example.org\r\n\r\n.\r\n=?utf-8?Q?a=0Ab?= <b>";
    const shown = "é日本 Bcc: x@example.org . =?utf-8?Q?a=0Ab?= <b>";
    const problem = {
      id: "",
      code: "x",
      severity: "info",
      subject: { kind: "vm", name },
      since: 0,
      reason: name,
      remedy: "",
      hosts: [],
    } as const;
    await sendMail(
      {
        name: "",
        id: "",
        created: 0,
        url: plain.url,
        to: ["a@example.org"],
        plaintext: true,
        severity: "info",
        only: [],
        except: [],
      },
      { notices: [{ type: "problem", n: 1, time: 0, problem }], dropped: 0 },
      { sender: "virt1", secret: "", signal: new AbortController().signal },
    );
    const { to, headers, text, helo } = plain.mails.at(-1) ?? assert.fail();
    assert.equal(helo, "[127.0.0.1]");
    assert.deepEqual([to, headers.Bcc], [["a@example.org"], undefined]);
    assert.equal(headers.Subject, `[virtx] INFO x: vm ${shown.replace("=?", "= ?")}`);
    assert.match(headers["Content-Type"] ?? "", /^text\/plain/);
    assert.equal(text.split(/\r?\n/)[1], `  Reason: ${shown}`);
  });

  await t.step("a certificate as openssl req -x509 makes it is accepted if it is the given one", async () => {
    await using mail = await SmtpServer.start({ isSelfSigned: true });
    await does(`notify add own ${at(mail)}`);
    await does("notify test own");
    await does("notify delete own");

    const received: unknown[] = [];
    const [cert, key] = [mail.ca, Deno.readTextFileSync(mail.dir.at("ca.key"))];
    await using server = Deno.serve(
      { hostname: "127.0.0.1", port: 0, cert, key, onListen() {} },
      async (request) => {
        received.push([new URL(request.url).search, Object.keys(await request.json())[0]]);
        return new Response("ok");
      },
    );
    const add = `notify add own https://127.0.0.1:${server.addr.port}/?a=b --only object_* --format discord`;
    await does(`${add} --trust ${dir.at("ca.pem")}`);
    await fails("notify test own", /not trusted: it is that of a CA/);
    await does("notify delete own");
    await does(`${add} --trust ${mail.dir.at("ca.pem")}`);
    await does("notify test own");
    assert.match(await does("notify list -o wide"), /discord/);
    await does("notify delete own");
    assert.deepEqual(received, [["?a=b", "content"]]);

    // Before a receiver changes its certificate, the target gets the successor beside the old one.
    await Deno.writeTextFile(dir.at("both.pem"), await Deno.readTextFile(dir.at("ca.pem")) + mail.ca);
    for (const line of [add, `notify add own ${at(mail)}`]) {
      await does(line.replace(/ --trust \S+|$/, ` --trust ${dir.at("both.pem")}`));
      await does("notify test own");
      await does("notify delete own");
    }
    assert.equal(received.length, 2);
  });

  await t.step("a problem reaches a webhook, signed; redirects are not followed", async () => {
    const received: { path: string; headers: Headers; body: string }[] = [];
    const [cert = "", key = ""] = ["pem", "key"].map((end) => Deno.readTextFileSync(dir.at(`server.${end}`)));
    await using server = Deno.serve(
      { hostname: "127.0.0.1", port: 0, cert, key, onListen() {} },
      async (request) => {
        received.push({
          path: new URL(request.url).pathname,
          headers: new Headers(request.headers),
          body: await request.text(),
        });
        return new Response(
          null,
          received.length === 1 ? { status: 307, headers: { location: "/other" } } : {},
        );
      },
    );
    const url = `https://127.0.0.1:${server.addr.port}/s3cret-path`;
    const [added] = JSON.parse(await does(`notify add hook ${url} --trust ${dir.at("ca.pem")} -o json`));
    const secret = added.key.replace("whsec_", "");
    await fails("notify test hook", /status 307/);
    assert.deepEqual([await isStored("s3cret-path"), await isStored(secret)], [false, false]);

    // Somebody with access to the storage redirects the target. The cached one stays in use.
    const tamper = `grep -rlF '"hook"' "$0"/.virtxd/notify | xargs sed -i s/https:/http:/`;
    assert.equal((await run(["sh", "-c", tamper, daemon.root.path])).code, 0);
    assert.match(await does("notify list"), /hook +https:/);
    assert.match(await does("problem list"), /warning +object_rejected +object notify\/hook/);
    const { path, headers, body } = await until("the webhook", () => Promise.resolve(received[1]), 120_000);
    const signed = `${headers.get("webhook-id")}.${headers.get("webhook-timestamp")}.${body}`;
    const signature = createHmac("sha256", Buffer.from(secret, "base64")).update(signed).digest("base64");
    assert.deepEqual([path, headers.get("webhook-signature")], ["/s3cret-path", `v1,${signature}`]);
    assert.equal(JSON.parse(body).notifications[0].problem.id, "object_rejected:object:notify/hook");
    await does("notify delete hook");
    assert.equal(await does("problem list --severity warning -o name"), "");
  });
});
