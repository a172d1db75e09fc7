// SPDX-License-Identifier: GPL-2.0-or-later
import { Buffer } from "node:buffer";
import type { WebhookFormat } from "../schema/targets.ts";
import { type Batch, isGoodNews, mailText, summaryOf, webhookPayload, worstFirst } from "./message.ts";

/** The body of a webhook request, and the headers that go with it. */
interface Content {
  readonly body: string;
  readonly headers: Readonly<Record<string, string>>;
}

const JSON_TYPE = { "content-type": "application/json" };
/** Slack recommends this limit, and ntfy turns more than 4,096 bytes into an attachment. */
const TEXT_BYTES = 4_000;
/** Discord refuses more than 2,000 characters. The rest is for the code fence. */
const DISCORD_BYTES = 1_990;
const TITLE_BYTES = 200;
const MORE = "…\nSee virtx problem list.";
const NTFY_PRIORITIES = { critical: "5", warning: "4", info: "3" } as const;

/** What a receiver accepts. Names and reasons come from users, so they can neither format nor mention. */
export function contentFor(format: WebhookFormat, batch: Batch, sender: string): Content {
  // Only the least severe are cut off.
  const text = mailText({ ...batch, notices: worstFirst(batch) }, sender).trimEnd();
  switch (format) {
    case "generic":
      return { body: webhookPayload(batch, sender).body, headers: JSON_TYPE };
    case "slack": {
      const escaped = text.replaceAll("&", "&amp;").replaceAll("<", "&lt;").replaceAll(">", "&gt;");
      return json({ text: shortened(escaped, TEXT_BYTES, MORE), mrkdwn: false, unfurl_links: false });
    }
    case "discord": {
      const content = shortened(text.replaceAll("`", "'"), DISCORD_BYTES, MORE);
      return json({ content: "```\n" + content + "\n```", allowed_mentions: { parse: [] } });
    }
    case "teams":
      return json({ type: "message", attachments: [adaptiveCard(shortened(text, TEXT_BYTES, MORE))] });
    case "ntfy":
      return { body: shortened(text, TEXT_BYTES, MORE), headers: ntfyHeaders(batch) };
  }
}

/** The format of a service that refuses the generic one, if the URL is one of its webhooks. */
export function formatAt({ hostname, pathname }: URL): WebhookFormat | undefined {
  if (hostname === "hooks.slack.com" && pathname.startsWith("/services/")) return "slack";
  if (!/(^|\.)discord(app)?\.com$/.test(hostname)) return undefined;
  return pathname.endsWith("/slack") ? undefined : "discord";
}

function json(value: unknown): Content {
  return { body: JSON.stringify(value), headers: JSON_TYPE };
}

/** Unlike a TextBlock, a TextRun is not read as Markdown. */
function adaptiveCard(text: string): unknown {
  const body = text.split("\n").filter((line) => line !== "").map((line) => {
    const isTitle = !line.startsWith(" ");
    return {
      type: "RichTextBlock",
      spacing: isTitle ? "Medium" : "None",
      inlines: [{ type: "TextRun", text: line.trim(), ...isTitle && { weight: "Bolder" } }],
    };
  });
  return {
    contentType: "application/vnd.microsoft.card.adaptive",
    contentUrl: null,
    content: {
      $schema: "http://adaptivecards.io/schemas/adaptive-card.json",
      type: "AdaptiveCard",
      version: "1.2",
      body,
    },
  };
}

function ntfyHeaders(batch: Batch): Content["headers"] {
  const [worst] = worstFirst(batch);
  const title = Buffer.from(shortened(summaryOf(batch), TITLE_BYTES, "…")).toString("base64");
  return {
    "content-type": "text/plain; charset=utf-8",
    "x-title": `=?UTF-8?B?${title}?=`, // RFC 2047
    "x-priority": NTFY_PRIORITIES[worst && !isGoodNews(worst) ? worst.problem.severity : "info"],
  };
}

/** At most `maxBytes` of UTF-8, with `mark` at the end if something is left out. */
function shortened(text: string, maxBytes: number, mark: string): string {
  if (Buffer.byteLength(text) <= maxBytes) return text;
  const { read } = new TextEncoder().encodeInto(text, new Uint8Array(maxBytes - Buffer.byteLength(mark)));
  return text.slice(0, read) + mark;
}
