// SPDX-License-Identifier: GPL-2.0-or-later
import { readAs } from "../../../client/read.ts";
import { requestFor } from "../../../client/routes.ts";
import { warningIn } from "../../../http/warning_text.ts";
import type { BackupTarget, BackupTargetSettings } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import { keepText } from "../../../model/storage/retention.ts";
import { asOfIn, sharedSettings } from "./backup_flags.ts";
import { changeEach } from "../../../cli/changes/bulk.ts";
import { readPassword } from "../../../cli/changes/password_input.ts";
import { confirm, readSecret } from "../../../cli/changes/prompt.ts";
import { readText } from "../../../cli/changes/text_input.ts";
import { showWarning } from "../../../cli/changes/answer_warning.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { counted, instant, instantOrNull } from "../../../cli/output/human.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import { countOf, daysOf } from "../../../cli/output/units.ts";
import { eitherFlag } from "../../../cli/changes/either_flag.ts";

/** `backup target add`. */
export async function add(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("target"), settings = settingsOf(input), cluster = await context.cluster();
  // restic trims a password file too, so the same file works with both.
  const file = async (flag: string): Promise<string | undefined> =>
    input.flag(flag) ? (await readText(input.string(flag), { flag: `--${flag}` })).trim() : undefined;
  const login = {
    url: input.required("url"),
    user: input.string("user"),
    region: input.string("region"),
    key: await file("key-file"),
    trust: await file("trust-file"),
    password: await file("password-file") ?? await askPassword(context),
  };
  const { body, headers } = await cluster.send("PUT /backup-targets/{name}", {
    name,
    body: { login, settings, asof: asOfIn(input) },
    timeoutMs: 400_000,
  });
  const { created } = readAs("BackupTargetAdded", body), warning = warningIn(headers);
  const said = created
    ? "created a new repository; keep its password outside this cluster"
    : "opened the existing repository";
  context.printer.done({ name, created, warning: warning || null }, `${name}: ${said}`);
  if (warning !== "") context.err.line(`Warning: ${sanitize(warning)}`);
  return ExitCode.ok;
}

/** `backup target set`. */
export async function set(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("target");
  const answer = await (await context.cluster()).send("PUT /backup-targets/{name}/settings", {
    name,
    body: settingsOf(input),
    timeoutMs: 400_000,
  });
  showWarning(context, answer);
  context.printer.done({ name }, `${name}: changed`);
  return ExitCode.ok;
}

/** `backup target list`. */
export async function list({ cluster, printer }: Context): Promise<ExitCode> {
  await printer.list({
    name: ({ name }) => name,
    columns: [
      { heading: "NAME", text: ({ name }) => name },
      { heading: "URL", text: ({ url }) => url, minWidth: 20 },
      { heading: "KEEP", text: (target) => target.appendonly ? "append-only" : keepText(target) },
      { heading: "CHECKED", text: ({ checked }) => checked ? instant(checked) : "never" },
      { heading: "PROBLEM", text: ({ problem }) => problem || "-", minWidth: 10, wraps: true },
      { heading: "LOCK", text: lockText, spare: 1 },
    ],
    record: (target) => ({
      ...target,
      checked: instantOrNull(target.checked),
      lockdays: target.lockdays ?? 0,
      lockeduntil: instantOrNull(target.lockeduntil ?? 0),
    }),
  }, (await (await cluster()).call("GET /backup-targets")).items);
  return ExitCode.ok;
}

/** `backup target check`. */
export async function check(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("target"), cluster = await context.cluster();
  const body = { all: input.flag("read-all"), prune: input.flag("prune") };
  const removed = (result: unknown): number => readAs("BackupTargetChecked", result).removed;
  return await changeEach({ context, input, cluster, vms: [{ uuid: "", name }] }, (vm) => ({
    vm,
    title: `Checking ${name}`,
    ...requestFor("POST /backup-targets/{name}/check", { name, body }),
    done: (result) =>
      `no damage found${body.prune ? `; ${counted(removed(result), "snapshot")} pruned` : ""}`,
    details: (result) => ({ removed: result === undefined ? null : removed(result) }),
    begun: "checking",
  }));
}

/** `backup target remove`. */
export async function remove(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("target"), cluster = await context.cluster();
  const question = sanitize(
    `Remove ${name}? Its backups can then only be read with your copy of the password.`,
  );
  if (!await confirm(context, question, input.flag("yes"))) return ExitCode.refused;
  await cluster.call("DELETE /backup-targets/{name}", { name });
  context.printer.done({ name }, `${name}: removed; the repository stays`);
  return ExitCode.ok;
}

function settingsOf(input: Input): BackupTargetSettings {
  return {
    ...sharedSettings(input),
    verifydays: countOf(input.string("verify-days"), "--verify-days"),
    appendonly: eitherFlag(input, "append-only", "no-append-only"),
    lockdays: daysOf(input.string("lock"), "--lock"),
  };
}

function lockText({ lockdays, lockeduntil }: BackupTarget): string {
  if (!lockdays) return "-";
  return `${lockdays}d, ${lockeduntil ? `until ${instant(lockeduntil).slice(0, 10)}` : "unconfirmed"}`;
}

/** Twice, because a typo would only show after a disaster. */
async function askPassword(context: Context): Promise<string> {
  const isTyped = Deno.stdin.isTerminal(), password = await readPassword(context, undefined);
  if (!isTyped || password === await readSecret(context, "Again: ")) return password;
  throw new VirtxError("invalid", "The passwords do not match");
}
