// SPDX-License-Identifier: GPL-2.0-or-later
import { EVENT_CODES, PROBLEM_CODES, SEVERITIES } from "../../../model/problem_codes.ts";
import { text, timestamp } from "../../../wire/fields.ts";
import { ClusterProblemSchema } from "../../../wire/problem_list.ts";
import * as z from "../../../wire/zod.ts";

export const LEDGER_PATH = "/cluster/notified";

export const DAY_S = 86_400;

const WEBHOOK_FORMATS = ["generic", "slack", "teams", "discord", "ntfy"] as const;
export type WebhookFormat = (typeof WEBHOOK_FORMATS)[number];

export const NotifyTargetSchema = z.object({
  name: z.string(),
  id: text("Differs for a new target of the same name"),
  created: timestamp("When it was added"),
  url: text("The mail server, or the origin of the webhook"),
  to: z.array(z.string()),
  from: z.string().optional(),
  user: z.string().optional(),
  plaintext: z.boolean().optional(),
  ca: z.string().optional(),
  format: z.enum(WEBHOOK_FORMATS).optional(),
  severity: z.enum(SEVERITIES),
  only: z.array(z.string()),
  except: z.array(z.string()),
  remind: z.number().optional().describe(
    "Seconds between reminders of open critical problems; 0 or missing: none",
  ),
  summary: z.boolean().optional().describe("Whether it gets the weekly summary"),
  heartbeat: z.number().optional().describe("Seconds between calls, if it is a heartbeat"),
}).openapi("NotifyTarget");
export type NotifyTarget = z.DataOf<typeof NotifyTargetSchema>;

/** Whether a filter's pattern, a code or a prefix with `*`, covers a code. */
export function matchesCode(pattern: string, code: string): boolean {
  return pattern.endsWith("*") ? code.startsWith(pattern.slice(0, -1)) : code === pattern;
}

export function isWebhook({ url }: Pick<NotifyTarget, "url">): boolean {
  return /^https?:/i.test(url);
}

/** Whether people read its messages, so that one event is one message however many subjects it has. */
export function isForPeople(target: Pick<NotifyTarget, "url" | "format">): boolean {
  return !isWebhook(target) || (target.format ?? "generic") !== "generic";
}

/** Whether a target keeps a password or a signing key among the cluster's secrets. */
export function hasSecret(target: Pick<NotifyTarget, "url" | "user">): boolean {
  return isWebhook(target) || target.user !== undefined;
}

const Address = z.string().max(254).refine(
  (given) => /^[\w.!#$%&'*+/=?^`{|}~-]+@[\p{L}\p{N}.-]+$/u.test(given),
  "must be one plain address, such as ops@example.org",
);
const Line = z.string().min(1).max(1_024).refine(
  (given) => !/\p{Cc}/u.test(given),
  "must not have control characters",
);
const Codes = z.array(
  z.string().refine(
    (pattern) => Object.keys({ ...PROBLEM_CODES, ...EVENT_CODES }).some((code) => matchesCode(pattern, code)),
    "matches no problem code; examples are pool_full and backup_*",
  ),
).max(100).optional();

export const NotifyOptionsSchema = z.strictObject({
  name: z.string().regex(
    /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/,
    "must have up to 64 letters, digits, and . _ -",
  ),
  url: Line.describe("smtp://host (STARTTLS, port 587), smtps://host (TLS, port 465), or a webhook's URL"),
  to: z.array(Address).max(20).optional().describe("Mail recipients"),
  from: Address.optional().describe("Mail sender; by default the first recipient"),
  user: Line.optional().describe("SMTP login"),
  password: Line.optional().openapi({ writeOnly: true }),
  plaintext: z.boolean().optional().describe("Send mail without TLS"),
  ca: z.string().max(16_384).optional().describe("The receiver's CA or self-signed certificate, as PEM"),
  format: z.enum(WEBHOOK_FORMATS).optional()
    .describe("The body of a webhook; by default generic, except at the URLs of Slack and Discord"),
  severity: z.enum(SEVERITIES).optional().describe("The lowest severity to send; by default warning"),
  only: Codes.describe("Send only these codes. A trailing * matches any rest"),
  except: Codes.describe("Never send these codes"),
  remind: z.int().min(0).max(30 * DAY_S).refine(
    (seconds) => seconds === 0 || seconds >= 60,
    "must be 0, or at least a minute",
  ).optional()
    .describe(
      "Seconds between reminders of open critical problems, or 0 for none; by default a day for mail",
    ),
  summary: z.boolean().optional().describe("Send the weekly summary; only for mail, and by default true"),
  heartbeat: z.int().min(10).max(DAY_S).optional()
    .describe("Send no notifications, but get the URL at this interval in seconds while a host can notify"),
}).openapi("NotifyOptions");
export type NotifyOptions = z.DataOf<typeof NotifyOptionsSchema>;

export const NotifyUpdateSchema = NotifyOptionsSchema.omit({ name: true }).extend({
  url: Line.optional().describe("Another mail server. The URL of a webhook cannot be changed"),
  from: z.string().max(254).refine(
    (given) => given === "" || Address.safeParse(given).success,
    "must be one plain address, such as ops@example.org",
  ).optional().describe("Mail sender; empty for the first recipient"),
  user: z.string().max(1_024).refine((given) => !/\p{Cc}/u.test(given), "must not have control characters")
    .optional().describe("SMTP login; empty for none"),
  ca: z.string().max(16_384).optional()
    .describe("The receiver's CA or self-signed certificate, as PEM; empty for none"),
}).openapi("NotifyUpdate");
export type NotifyUpdate = z.DataOf<typeof NotifyUpdateSchema>;

/** By problem ID: the number of its latest notification, and the problem while it is open. */
export const LedgerSchema = z.array(
  z.object({
    id: z.string(),
    n: z.int(),
    time: timestamp("Of that notification. Missing in a ledger that 0.6 or earlier has stored").optional(),
    open: ClusterProblemSchema.optional(),
  }),
);
export type Ledger = z.DataOf<typeof LedgerSchema>;
