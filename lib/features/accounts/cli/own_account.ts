// SPDX-License-Identifier: GPL-2.0-or-later
/** The commands with which people use their own accounts. */
import { canAsk, readLine, readSecret } from "../../../cli/changes/prompt.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { isForPeople } from "../../../cli/output/format.ts";
import { instant } from "../../../cli/output/human.ts";
import type { View } from "../../../cli/output/printer.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import type { Cluster } from "../../../client/cluster.ts";
import type { AccountSession, EnrolmentOffer } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import { passwordProblem } from "../model/password_rules.ts";
import { FREE_FAILURES, wrongCodesAdvice } from "../model/wrong_codes.ts";

const CODE_PROMPT = "Code from your authenticator app, or a recovery code: ";

/** See LoginMethod. Without --user, a pipe has a token. */
export async function logIn(context: Context, input: Input, anonymous: Cluster): Promise<string | undefined> {
  const name = input.string("user") ?? await askForName(context, anonymous);
  if (!name) {
    if (input.string("passcode") === undefined) return undefined;
    throw new VirtxError("invalid", "--passcode needs --user");
  }
  const askForCode = passcodeSource(context, input);
  const password = await readSecret(context, `Password for ${sanitize(name)}: `);
  const passcode = await askForCode();
  const { token, wrong_codes } = await anonymous.call("POST /login", { body: { name, password, passcode } });
  if (wrong_codes && wrong_codes > FREE_FAILURES) {
    context.err.line(`Warning: ${wrongCodesAdvice(wrong_codes)}`);
  }
  return token;
}

async function askForName(context: Context, anonymous: Cluster): Promise<string | undefined> {
  if (!canAsk(context)) return undefined;
  const policy = await anonymous.call("GET /login/policy");
  if (!policy.accounts) return undefined;
  context.err.write("User name (none to use a token): ");
  const name = await readLine(context.signal);
  context.signal.throwIfAborted();
  return name;
}

export async function password(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const { name } = await cluster.call("GET /account");
  const askForCode = passcodeSource(context, input);
  const [current = "", next = ""] = canAsk(context)
    ? await askForPasswords(context, name)
    : await pipedLines();
  const body = { password: current, new_password: next, passcode: await askForCode() };
  await cluster.call("PUT /account/password", { body });
  context.printer.done({ name }, `${sanitize(name)}: password changed, and all sessions ended; log in again`);
  return ExitCode.ok;
}

export async function authenticator(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const offer = await cluster.call("POST /account/seed");
  const askForCode = passcodeSource(
    context,
    input,
    "passcode",
    "Code from the old app, or a recovery code: ",
  );
  const askForNewCode = passcodeSource(context, input, "new-passcode", "Code from the new app: ");
  const [password = "", seed = ""] = canAsk(context)
    ? [await readSecret(context, "Password: "), await showSeed(context, offer)]
    : await pipedLines();
  const body = { password, seed, new_passcode: await askForNewCode(), passcode: await askForCode() };
  await cluster.call("PUT /account/authenticator", { body });
  const { name } = offer;
  context.printer.done({ name }, `${name}: new app enrolled, and all sessions ended; log in again`);
  return ExitCode.ok;
}

async function showSeed({ err }: Context, { seed, uri }: EnrolmentOffer): Promise<string> {
  const { renderUnicodeCompact } = await import("uqr");
  err.line(renderUnicodeCompact(uri, { border: 2 }));
  err.line(`Scan the code with the new app, or enter this key: ${sanitize(seed)}`);
  return seed;
}

export async function recoveryCodes(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const { name } = await cluster.call("GET /account");
  const askForCode = passcodeSource(context, input);
  const body = { password: await readSecret(context, "Password: "), passcode: await askForCode() };
  const { recovery_codes } = await cluster.call("POST /account/recovery-codes", { body });
  const lines = recovery_codes.map((code) => `${sanitize(code)}\n`).join("");
  await context.printer.one(
    { name: () => lines.trim(), record: () => ({ name, recovery_codes }) },
    lines,
    String,
  );
  if (isForPeople(context.options.format) && !context.options.quiet) {
    context.err.line("Save these codes now; they are shown only once. The old ones no longer work.");
  }
  return ExitCode.ok;
}

async function pipedLines(): Promise<readonly string[]> {
  return (await new Response(Deno.stdin.readable).text()).split(/\r?\n/);
}

/** The current password and the new one. @throws VirtxError invalid */
async function askForPasswords(context: Context, userName: string): Promise<readonly string[]> {
  const current = await readSecret(context, "Current password: ");
  const next = await readSecret(context, "New password: ");
  const problem = passwordProblem(next, userName);
  if (problem) throw new VirtxError("invalid", `The new password ${problem}`);
  if (await readSecret(context, "New password again: ") === next) return [current, next];
  throw new VirtxError("invalid", "The two new passwords differ");
}

/** A code is asked for last, since it expires soon. @throws VirtxError invalid at once if it cannot be */
function passcodeSource(
  context: Context,
  input: Input,
  flag = "passcode",
  prompt = CODE_PROMPT,
): () => Promise<string> {
  const given = input.string(flag);
  if (given !== undefined) return () => Promise.resolve(given);
  if (canAsk(context)) return () => readSecret(context, prompt);
  throw new VirtxError("invalid", `Cannot ask for the code: not a terminal; pass --${flag}`);
}

const SESSION_VIEW: View<AccountSession> = {
  name: ({ id }) => id,
  columns: [
    { heading: "ID", text: ({ id }) => id },
    { heading: "BEGAN", text: ({ began }) => instant(began) },
    { heading: "FROM", text: ({ address }) => address },
    { heading: "CURRENT", text: ({ current }) => current ? "yes" : "no" },
    { heading: "CLIENT", text: ({ client }) => client, minWidth: 12, spare: 1 },
  ],
  record: (session) => ({ ...session, began: instant(session.began), expires: instant(session.expires) }),
};

export async function listSessions({ cluster, printer }: Context): Promise<ExitCode> {
  await printer.list(SESSION_VIEW, (await (await cluster()).call("GET /account")).sessions);
  return ExitCode.ok;
}

export async function endSessions({ cluster: connect, printer }: Context, input: Input): Promise<ExitCode> {
  const cluster = await connect();
  const own = (await cluster.call("GET /account")).sessions.find(({ current }) => current)?.id;
  // Nothing can follow the end of this session.
  const endsOwn = (id: string): number => Number(id === own || id === "all");
  for (const name of input.words("session").toSorted((a, b) => endsOwn(a) - endsOwn(b))) {
    await cluster.call("DELETE /account/sessions/{name}", { name });
    printer.done({ name }, `${sanitize(name)}: ended`);
    if (endsOwn(name)) break;
  }
  return ExitCode.ok;
}
