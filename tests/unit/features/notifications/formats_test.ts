// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import type { Severity } from "../../../../lib/model/problem_codes.ts";
import { contentFor, formatAt } from "../../../../lib/features/notifications/server/formats.ts";
import { type Batch, webhookPayload } from "../../../../lib/features/notifications/server/message.ts";

const NAME = "日本 <!channel> @everyone ``` [a](b) &";

function notice(severity: Severity, name: string, code = "x"): Batch["notices"][number] {
  const subject = { kind: "vm", name } as const;
  const problem = { id: name + code, code, severity, subject, since: 0, reason: name, remedy: "", hosts: [] };
  return { type: "problem", n: 1, time: 0, problem };
}

/** Too many events for one message, with the worst one last. */
const BURST: Batch = {
  notices: [
    ...Array.from({ length: 99 }, (_, n) => notice("info", "😀".repeat(20), `x${n}`)),
    notice("critical", NAME),
  ],
  dropped: 0,
};

Deno.test("Slack gets text in which users cannot mention anyone", () => {
  const { text, mrkdwn } = JSON.parse(contentFor("slack", BURST, "virt1").body);
  assert.match(text, /^CRITICAL x: vm 日本 &lt;!channel&gt; .* &amp;\n[^<>]*…\nSee virtx problem list.$/);
  assert.ok(text.length <= 4_000 && text.isWellFormed() && mrkdwn === false);
});

Deno.test("Discord gets at most 2,000 characters in one code block", () => {
  const { content, allowed_mentions } = JSON.parse(contentFor("discord", BURST, "virt1").body);
  assert.match(content, /^```\nCRITICAL [^`]*\n```$/);
  assert.ok(Buffer.byteLength(content) <= 2_000);
  assert.deepEqual(allowed_mentions, { parse: [] });
});

Deno.test("Teams gets an Adaptive Card of less than 28 KB", () => {
  const shortest = { notices: Array.from({ length: 100 }, () => notice("info", "a")), dropped: 0 };
  assert.ok(Buffer.byteLength(contentFor("teams", shortest, "virt1").body) < 28_000);
  const { type, attachments: [{ contentType, content }] } = JSON.parse(
    contentFor("teams", BURST, "virt1").body,
  );
  assert.deepEqual(
    [type, contentType, content.type],
    ["message", "application/vnd.microsoft.card.adaptive", "AdaptiveCard"],
  );
  assert.deepEqual(content.body[0].inlines, [{
    type: "TextRun",
    text: `CRITICAL x: vm ${NAME}`,
    weight: "Bolder",
  }]);
});

Deno.test("ntfy gets text that is no attachment, with a title and a priority", () => {
  const { body, headers } = contentFor("ntfy", BURST, "virt1");
  assert.ok(Buffer.byteLength(body) < 4_096);
  const [, title = ""] = /^=\?UTF-8\?B\?(.*)\?=$/.exec(headers["x-title"] ?? "") ?? [];
  assert.match(Buffer.from(title, "base64").toString(), /^\[virtx\] CRITICAL x: vm 日本/);
  assert.equal(headers["x-priority"], "5");
  const resolved: Batch = { notices: [{ ...notice("critical", "a"), type: "resolved" }], dropped: 0 };
  assert.equal(contentFor("ntfy", resolved, "virt1").headers["x-priority"], "3");
});

Deno.test("only services that refuse the generic body get another one by default", () => {
  assert.equal(contentFor("generic", BURST, "virt1").body, webhookPayload(BURST, "virt1").body);
  const urls = ["hooks.slack.com/services/a", "discord.com/api/webhooks/1/a", "notdiscord.com", "ntfy.sh/a"];
  assert.deepEqual(urls.map((url) => formatAt(new URL(`https://${url}`))), [
    "slack",
    "discord",
    undefined,
    undefined,
  ]);
});
