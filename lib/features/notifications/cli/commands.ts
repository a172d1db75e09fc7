// SPDX-License-Identifier: GPL-2.0-or-later
import type { Command, Flag } from "../../../cli/core/command.ts";
import { SEVERITY } from "../../../cli/commands/problem.ts";

const TRUST: Flag = {
  name: "trust",
  value: "<file>",
  kind: "file",
  summary: "The receiver's private CA, or its self-signed certificate",
};
const FORMAT: Flag = {
  name: "format",
  value: "<format>",
  choices: ["generic", "slack", "teams", "discord", "ntfy"],
  summary: "The body of a webhook (default: generic, except at the URLs of Slack and Discord)",
};

const REMIND: Flag = {
  name: "remind",
  value: "<time>",
  summary: "Repeat open critical problems this often, or off (default: 1d for mail)",
};
const SUMMARY: Flag = {
  name: "summary",
  value: "<state>",
  choices: ["on", "off"],
  summary: "Mail a summary each Monday (default: on)",
};
const HEARTBEAT: Flag = {
  name: "heartbeat",
  value: "<time>",
  summary: "Send nothing, but call the URL this often while a host can notify",
};
const PROBLEMS = {
  name: "problem",
  summary: "An ID, CODE:NAME, or a code for all problems that have it now",
  kind: "word",
  many: true,
} as const;

export const MUTE_COMMANDS: readonly Command[] = [
  {
    path: ["problem", "mute"],
    summary: "Pause the notifications and reminders of problems",
    description:
      "A muted problem stays listed, and changes no exit code. The mute ends early if the problem gets more " +
      "severe, or gets a new cause.",
    arguments: [PROBLEMS],
    flags: [
      { name: "for", value: "<time>", summary: "How long, at most 366d (default: 1d)" },
      { name: "note", value: "<text>", summary: "Why; it is shown with the problem" },
    ],
    examples: [{
      command: "virtx problem mute pool_filling:/vms --for 7d --note ordered",
      summary: "For a week",
    }],
    load: () => import("./problem_mute.ts").then(({ mute }) => ({ run: mute })),
  },
  {
    path: ["problem", "unmute"],
    summary: "End the mutes of problems",
    arguments: [PROBLEMS],
    examples: [{ command: "virtx problem unmute pool_filling", summary: "Of all pools" }],
    load: () => import("./problem_mute.ts").then(({ unmute }) => ({ run: unmute })),
  },
];

export const NOTIFY_COMMANDS: readonly Command[] = [
  {
    path: ["notify", "add"],
    derives: { verbs: ["get"], what: "notification target", missing: "not_found" },
    summary: "Send problems, failovers and failed backups by mail or to a webhook",
    description:
      "smtp:// requires STARTTLS (port 587), and smtps:// uses TLS (port 465). An https:// or http:// " +
      "URL is a webhook, whose signing key is printed once.",
    arguments: [
      { name: "name", summary: "A name for the target", kind: "word" },
      { name: "url", summary: "The mail server or the webhook", kind: "word" },
    ],
    flags: [
      { name: "to", value: "<address>", repeat: true, summary: "A mail recipient" },
      { name: "from", value: "<address>", summary: "The mail sender (default: the first recipient)" },
      { name: "user", value: "<name>", summary: "The SMTP login; asks for the password" },
      { name: "file", value: "<file>", kind: "file", summary: "Read the password from this file" },
      { name: "plaintext", summary: "Send mail without TLS, to a local relay (port 25)" },
      TRUST,
      FORMAT,
      { ...SEVERITY, summary: "Only this severity and worse (default: warning)" },
      {
        name: "only",
        value: "<code>",
        repeat: true,
        summary: "Only these problem codes, such as 'backup_*'",
      },
      { name: "except", value: "<code>", repeat: true, summary: "Not these problem codes" },
      REMIND,
      SUMMARY,
      HEARTBEAT,
    ],
    examples: [
      { command: "virtx notify add ops smtp://mail.example.org --to ops@example.org", summary: "By mail" },
      {
        command: "virtx notify add pager https://example.org/hook --severity critical",
        summary: "To a webhook",
      },
    ],
    load: () => import("./notify_add.ts"),
  },
  {
    path: ["notify", "update"],
    summary: "Change a notification target",
    description:
      "Flags that you omit keep their values. A new mail server or login asks for the password again: a stored " +
      "one never goes to another server. For another URL of a webhook, add a new target.",
    arguments: [{ name: "name", summary: "The target", kind: "word" }],
    flags: [
      { name: "to", value: "<address>", repeat: true, summary: "Replace the mail recipients" },
      { name: "from", value: "<address>", summary: "The mail sender; none: the first recipient" },
      { name: "url", value: "<url>", summary: "Another mail server: smtp://HOST or smtps://HOST" },
      { name: "user", value: "<name>", summary: "Another SMTP login" },
      { name: "no-user", summary: "Send without a login" },
      { name: "plaintext", summary: "Send mail without TLS, to a local relay (port 25)" },
      { name: "no-plaintext", summary: "Require TLS again" },
      { name: "password", summary: "Ask for a new SMTP password" },
      { name: "file", value: "<file>", kind: "file", summary: "Read a new SMTP password from this file" },
      TRUST,
      { name: "no-trust", summary: "Trust only the host's CAs again" },
      { ...FORMAT, summary: "The body of a webhook" },
      { ...SEVERITY, summary: "Only this severity and worse" },
      {
        name: "only",
        value: "<code>",
        repeat: true,
        summary: "Only these problem codes; none: no such filter",
      },
      {
        name: "except",
        value: "<code>",
        repeat: true,
        summary: "Not these problem codes; none: no exceptions",
      },
      { ...REMIND, summary: "Repeat open critical problems this often, or off" },
      { ...SUMMARY, summary: "Mail a summary each Monday" },
      { ...HEARTBEAT, summary: "How often a heartbeat is called" },
    ],
    examples: [{ command: "virtx notify update ops --severity critical", summary: "Send less" }],
    load: () => import("./notify_update.ts"),
  },
  {
    path: ["notify", "list"],
    summary: "List the notification targets",
    examples: [{ command: "virtx notify list", summary: "With their filters" }],
    load: () => import("./notify_list.ts"),
  },
  {
    path: ["notify", "test"],
    summary: "Send a test notification",
    arguments: [{ name: "name", summary: "The target", kind: "word" }],
    flags: [{ name: "summary", summary: "Mail the weekly summary instead" }],
    examples: [{ command: "virtx notify test ops", summary: "Fails unless the receiver accepts it" }],
    load: () => import("./notify_check.ts"),
  },
  {
    path: ["notify", "delete"],
    summary: "Delete notification targets",
    arguments: [{ name: "name", summary: "The targets", kind: "word", many: true }],
    examples: [{ command: "virtx notify delete ops", summary: "Also discards its queue" }],
    load: () => import("./notify_delete.ts"),
  },
];
