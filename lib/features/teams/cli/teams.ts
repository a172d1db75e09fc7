// SPDX-License-Identifier: GPL-2.0-or-later
/** The commands with which administrators manage teams. */
import { scopeIn } from "../../../cli/changes/scope_input.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { instant } from "../../../cli/output/human.ts";
import type { View } from "../../../cli/output/printer.ts";
import { showWarning } from "../../../cli/changes/answer_warning.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import { hostNames } from "../../../client/hosts.ts";
import { readableScopeText } from "../../../model/access/scope_text.ts";
import type { Team } from "../../../model/api.gen.ts";

export async function set(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const name = input.required("team");
  const body = {
    scope: await scopeIn(input, cluster),
    reset_scope: input.flag("reset-scope") || undefined,
    adopt: input.flag("adopt") || undefined,
  };
  showWarning(context, await cluster.send("PUT /teams/{name}", { name, body }));
  const team = await cluster.call("GET /teams/{name}", { name });
  const scope = readableScopeText(team.scope, hostNames(team.scope.hosts ? await cluster.hosts() : []));
  const next = team.members.length > 0 ? "" : `; add members with virtx user invite NAME --team ${name}`;
  context.printer.done({ ...teamRecord(team), name }, sanitize(`${name}: ${scope}${next}`));
  return ExitCode.ok;
}

export async function list({ cluster: connect, printer, err, options }: Context): Promise<ExitCode> {
  const cluster = await connect();
  const { items } = await cluster.call("GET /teams");
  if (items.length === 0 && options.format.kind === "table" && !options.quiet) {
    err.line("No teams. virtx team create NAME creates one.");
  } else {
    const hosts = items.some(({ scope }) => scope.hosts !== undefined) ? await cluster.hosts() : [];
    await printer.list(teamView(hostNames(hosts)), items);
  }
  return ExitCode.ok;
}

export async function remove(context: Context, input: Input): Promise<ExitCode> {
  const { cluster, printer } = context;
  const name = input.required("team");
  showWarning(context, await (await cluster()).send("DELETE /teams/{name}", { name }));
  printer.done({ name }, `${sanitize(name)}: deleted; its VMs and images stay`);
  return ExitCode.ok;
}

function teamView(hostName: (uuid: string) => string): View<Team> {
  return {
    name: ({ name }) => name,
    columns: [
      { heading: "NAME", text: ({ name }) => name, minWidth: 6 },
      {
        heading: "MEMBERS",
        text: ({ members }) => members.map(({ name }) => name).join(", ") || "-",
        minWidth: 12,
        wraps: true,
      },
      {
        heading: "SCOPE",
        text: ({ scope }) => readableScopeText(scope, hostName),
        minWidth: 20,
        wraps: true,
      },
    ],
    record: teamRecord,
  };
}

function teamRecord({ id, name, scope, members, created, by }: Team): Readonly<Record<string, unknown>> {
  return { id, name, scope, members, created: instant(created), by };
}
