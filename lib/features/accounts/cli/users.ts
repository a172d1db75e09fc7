// SPDX-License-Identifier: GPL-2.0-or-later
/** The commands with which administrators manage accounts. */
import { requireChange } from "../../../cli/changes/require_change.ts";
import { scopeIn } from "../../../cli/changes/scope_input.ts";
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
import { reachText, readableScopeText, scopeText } from "../../../model/access/scope_text.ts";
import type { InvitedUser, UserAccount } from "../../../model/api.gen.ts";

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
  const invited = await cluster.call("POST /users/{name}/reset", { name: input.required("user") });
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
  await cluster.call("PUT /users/{name}", { name, body });
  context.printer.done({ name }, `${sanitize(name)}: updated`);
  return ExitCode.ok;
}

export async function remove({ cluster, printer }: Context, input: Input): Promise<ExitCode> {
  const name = input.required("user");
  await (await cluster()).call("DELETE /users/{name}", { name });
  printer.done({ name }, `${sanitize(name)}: deleted`);
  return ExitCode.ok;
}

export async function policy({ cluster: connect, printer }: Context, input: Input): Promise<ExitCode> {
  const cluster = await connect();
  const wanted = input.string("second-factor");
  if (wanted) await cluster.call("PUT /login/policy", { body: { second_factor: wanted === "yes" } });
  const { second_factor } = await cluster.call("GET /login/policy");
  const text = second_factor
    ? "The web UI requires a second factor, and refuses API tokens.\n"
    : "The web UI also accepts API tokens, which have no second factor.\n";
  await printer.one(
    { name: () => second_factor ? "yes" : "no", record: () => ({ second_factor }) },
    text,
    () => text,
  );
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
        text: (user) => reachText(user, (scope) => scopeText(scope, hostName)),
        terminalText: (user) => reachText(user, (scope) => readableScopeText(scope, hostName)),
        minWidth: 3,
        spare: 3,
      },
      { heading: "STATE", text: ({ state }) => state },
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
  };
}
