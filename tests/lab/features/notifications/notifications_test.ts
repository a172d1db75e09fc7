// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHmac } from "node:crypto";
import { Directories } from "../../../../lib/daemon/start_context.ts";
import { startLibvirtd } from "../../../../scripts/lab/services.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { addressTowards, SMTP_LOGIN, SmtpServer } from "../../../support/smtp_server.ts";
import { CliHost } from "../../support/cli_host.ts";
import { LabCluster } from "../../support/lab_cluster.ts";
import { FAST_POLLING, TestLab } from "../../support/test_lab.ts";

const PATIENCE_MS = 180_000;
const CODE = "libvirt_unavailable";
const START = `[virtx] CRITICAL ${CODE}: host virt1`;
const END = `[virtx] RESOLVED ${CODE}: host virt1`;

Deno.test("the start and the end of a problem reach a mailbox and a webhook once each", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 1, timeScale: FAST_POLLING });
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  const { host } = desk;
  const address = await addressTowards(host.address);
  await using smtp = await SmtpServer.start({ address });
  const posts: { headers: Headers; body: string }[] = [];
  await using webhook = Deno.serve({ hostname: address, port: 0, onListen() {} }, async (request) => {
    posts.push({ headers: new Headers(request.headers), body: await request.text() });
    return new Response();
  });
  let signingKey = "";

  /** Waits for so many messages, and asserts that each receiver has these and no others. */
  const received = async (...summaries: string[]) => {
    const haveCome = () => Math.min(smtp.mails.length, posts.length) >= summaries.length || undefined;
    await until(`a mail and a post with ${summaries.at(-1)}`, haveCome, PATIENCE_MS);
    assert.deepEqual(smtp.mails.map(({ headers }) => headers.Subject), summaries);
    assert.deepEqual(posts.map(({ body }) => JSON.parse(body).summary), summaries);
  };

  await step("both targets are added", async () => {
    await host.install(smtp.dir.at("ca.pem"), "/tmp/ca.pem");
    // A busy machine may have problems of its own, such as a slow pool.
    const only = `--only ${CODE}`;
    const login = `--user ${SMTP_LOGIN.user} <<< '${SMTP_LOGIN.password}'`;
    await desk.must(
      `virtx notify add ops ${smtp.url} --to ops@example.org --trust /tmp/ca.pem ${only} ${login}`,
    );
    const url = `http://${address}:${webhook.addr.port}/hook`;
    [{ key: signingKey }] = JSON.parse(await desk.must(`virtx notify add pager ${url} ${only} -o json`));
  });

  await step("libvirtd stops", async () => {
    await host.stopDaemon("libvirtd");
    await received(START);
    assert.match(await desk.must("virtx problem list"), RegExp(`critical +${CODE} +host virt1`));
    const [mail] = smtp.mails;
    assert.deepEqual([mail?.to, mail?.isLoggedIn], [["ops@example.org"], true]);
    assert.match(mail?.text ?? "", /Remedy: Restart libvirtd/);
  });

  await step("it runs again", async () => {
    await startLibvirtd(host);
    await received(START, END);
    assert.doesNotMatch(await desk.must("virtx problem list"), RegExp(CODE));
  });

  await step("the posts are signed, and link the end to the start", () => {
    const key = Buffer.from(signingKey.replace("whsec_", ""), "base64");
    for (const { headers, body } of posts) {
      const signed = `${headers.get("webhook-id")}.${headers.get("webhook-timestamp")}.${body}`;
      const signature = createHmac("sha256", key).update(signed).digest("base64");
      assert.equal(headers.get("webhook-signature"), `v1,${signature}`);
    }
    const notifications = posts.flatMap(({ body }) => JSON.parse(body).notifications);
    assert.deepEqual(notifications.map(({ type }) => type), ["problem", "resolved"]);
    assert.equal(notifications[0].problem.id, notifications[1].problem.id);
  });

  await step("nothing is left to send", async () => {
    const file = new Directories(undefined).stateFile(cluster.uuid(1), "notifications.json");
    await until("both queues to be empty", async () => {
      const outboxes: { queue: unknown[] }[] = Object.values(JSON.parse(await host.exec(["cat", file])));
      return outboxes.map(({ queue }) => queue.length).join() === "0,0" || undefined;
    }, PATIENCE_MS);
    await received(START, END);
  });
});
