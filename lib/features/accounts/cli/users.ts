// SPDX-License-Identifier: GPL-2.0-or-later
/** The commands with which administrators manage accounts. */
import { requireChange } from "../../../cli/changes/require_change.ts";
import { scopeIn } from "../../../cli/changes/scope_input.ts";
import { eitherFlag } from "../../../cli/changes/either_flag.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { isForPeople } from "../../../cli/output/format.ts";
import { instant, instantOrNull } from "../../../cli/output/human.ts";
import type { View } from "../../../cli/output/printer.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import { loginCommand } from "../../../cli/run/access/token_create.ts";
import type { Cluster } from "../../../client/cluster.ts";
import { parseEndpoint } from "../../../client/endpoint.ts";
import { hostNames } from "../../../client/hosts.ts";
import { requestFor } from "../../../client/routes.ts";
import { reachText, readableScopeText } from "../../../model/access/scope_text.ts";
import type { InvitedUser, UserAccount, UserCredentials } from "../../../model/api.gen.ts";
import { ignoring, VirtxError } from "../../../model/error.ts";
import { credentialsText } from "../../../model/access/credentials_text.ts";
import { showWarning } from "../../../cli/changes/answer_warning.ts";

export async function invite(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const origin = originIn(input, cluster);
  const body = {
    name: input.required("user"),
    role: input.string("role") ?? "viewer",
    team: input.string("team"),
    scope: await scopeIn(input, cluster),
  };
  return await printInvitation(context, await cluster.call("POST /users", { body }), origin);
}

export async function reset(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const origin = originIn(input, cluster);
  const query = input.flag("keep-second-factor") ? { keep_second_factor: true } : {};
  const invited = await cluster.call("POST /users/{name}/reset", { name: input.required("user"), query });
  return await printInvitation(context, invited, origin);
}

export async function list({ cluster: connect, printer, err, options }: Context): Promise<ExitCode> {
  const cluster = await connect();
  const { items } = await cluster.call("GET /users");
  if (items.length === 0 && options.format.kind === "table" && !options.quiet) {
    err.line("No users. virtx user invite NAME --role admin creates the first one.");
  } else {
    const hosts = items.some(({ scope }) => scope?.hosts !== undefined) ? await cluster.hosts() : [];
    await printer.list(userView(hostNames(hosts)), items);
  }
  return ExitCode.ok;
}

export async function update(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const name = input.required("user");
  const body = {
    role: input.string("role"),
    team: input.string("team"),
    scope: await scopeIn(input, cluster),
    reset_scope: input.flag("reset-scope") || undefined,
  };
  requireChange(body, "--role");
  return report(context, name, "updated", await cluster.send("PUT /users/{name}", { name, body }));
}

export async function disable(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("user");
  const answer = await (await context.cluster()).send("POST /users/{name}/disable", { name });
  return report(context, name, "disabled", answer);
}

export async function enable(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("user");
  const answer = await (await context.cluster()).send("POST /users/{name}/enable", { name });
  return report(context, name, "enabled", answer);
}

export async function logOut({ cluster: connect, printer }: Context, input: Input): Promise<ExitCode> {
  const name = input.argument("user");
  if (input.flag("all") === (name !== undefined)) {
    throw new VirtxError("invalid", "Name a user, or pass --all");
  }
  const cluster = await connect();
  if (name === undefined) await cluster.call("DELETE /login/sessions");
  else await cluster.call("DELETE /users/{name}/sessions", { name });
  printer.done({ name: name ?? "all" }, `${name ?? "all"}: logged out`);
  return ExitCode.ok;
}

export async function remove(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const name = input.required("user");
  const revokes = eitherFlag(input, "revoke", "keep") ?? true;
  const isDryRun = input.flag("dry-run");
  // If the user is missing, the deletion says so.
  const made = await cluster.call("GET /users/{name}/credentials", { name }).catch(ignoring("not_found"));
  const request = { name, query: { revoke: revokes } };
  const answer = isDryRun
    ? await cluster.dryRun(requestFor("DELETE /users/{name}", request))
    : await cluster.send("DELETE /users/{name}", request);
  const text = made ? credentialsText(made) : "";
  const result = (isDryRun ? "would be deleted" : "deleted") + (revokes && text ? `, with ${text}` : "");
  const names = (items: UserCredentials["tokens"] | undefined) => items?.map(({ name }) => name) ?? null;
  const fields = {
    tokens: names(made?.tokens),
    invitations: names(made?.invitations),
    revoked: revokes,
    dryrun: isDryRun,
  };
  report(context, name, result, answer, fields);
  if (text && !revokes && !isDryRun && !context.options.quiet) {
    context.err.line(
      "End a token with virtx token revoke NAME, and an invitation with virtx user reset NAME.",
    );
  }
  return ExitCode.ok;
}

function report(
  context: Context,
  name: string,
  result: string,
  answer: { readonly headers: Headers },
  fields: object = {},
): ExitCode {
  context.printer.done({ name, ...fields, warning: showWarning(context, answer) }, `${name}: ${result}`);
  return ExitCode.ok;
}

/** Where the person reaches a host. Undefined on a host itself, which knows that better. */
function originIn(input: Input, { server: { endpoint } }: Cluster): string | undefined {
  const given = input.string("url");
  if (given) return parseEndpoint(given.replace(/\/ui\/?$/, ""), "https");
  return endpoint?.startsWith("https:") ? endpoint : undefined;
}

/** Only the link goes to standard output. */
async function printInvitation(
  { cluster, printer, err, options }: Context,
  invited: InvitedUser,
  origin: string | undefined,
): Promise<ExitCode> {
  const url = `${origin ?? (invited.origin || "https://HOST:8080")}/ui/#invite=${invited.invitation}`;
  const expires = instant(invited.expires);
  const record = () => ({ ...userRecord(invited), url, expires });
  await printer.one({ name: () => url, record }, invited, () => `${sanitize(url)}\n`);
  if (isForPeople(options.format) && !options.quiet) {
    const name = sanitize(invited.name);
    err.line(`Give this link to ${name}. It works once, until ${expires}. Afterwards, the CLI logs in with:`);
    err.line(`  ${await loginCommand(await cluster())} --user ${name}`);
    if (invited.disabled) {
      err.line(`The account is disabled. The link works after: virtx user enable ${name}`);
    }
  }
  return ExitCode.ok;
}

function userView(hostName: (uuid: string) => string): View<UserAccount> {
  return {
    name: ({ name }) => name,
    columns: [
      { heading: "NAME", text: ({ name }) => name, minWidth: 6 },
      { heading: "ROLE", text: ({ role }) => role, minWidth: 8 },
      {
        heading: "FOR",
        text: (user) => reachText(user, (scope) => readableScopeText(scope, hostName)),
        minWidth: 3,
        spare: 3,
      },
      { heading: "STATE", text: ({ state, locked }) => locked && state === "active" ? "locked" : state },
      {
        heading: "LAST LOGIN",
        text: ({ last_login }) => last_login ? instant(last_login) : "never",
        spare: 2,
      },
      { heading: "ID", text: ({ id }) => id, spare: 1 },
    ],
    record: userRecord,
  };
}

function userRecord(user: UserAccount): Readonly<Record<string, unknown>> {
  const { id, name, role, scope = null, team = null, state, created, by, last_login = 0 } = user;
  return {
    id,
    name,
    role,
    scope,
    team,
    state,
    created: instant(created),
    by,
    last_login: instantOrNull(last_login),
    wrong_codes: user.wrong_codes ?? null,
    locked: user.locked ?? false,
  };
}
