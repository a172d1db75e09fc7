// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../model/error.ts";
import { reachText, readableScopeText } from "../../../model/access/scope_text.ts";
import { scopeIn } from "../../changes/scope_input.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";

/** `oidc group set`. */
export async function set(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("group"), role = input.string("role") ?? "operator";
  const cluster = await context.cluster(), scope = await scopeIn(input, cluster);
  const team = input.string("team");
  if (!scope && !team) {
    throw new VirtxError(
      "invalid",
      "Specify a scope with --selector, or --team; for unscoped roles, use virtx oidc set",
    );
  }
  await cluster.call("PUT /oidc/groups/{name}", { name, body: { role, scope, team } });
  context.printer.done(
    { name, role, scope, team },
    `${name}: ${role} for ${reachText({ scope, team }, readableScopeText)}`,
  );
  return ExitCode.ok;
}

/** `oidc group remove`. */
export async function remove({ cluster, printer }: Context, input: Input): Promise<ExitCode> {
  const name = input.required("group");
  await (await cluster()).call("DELETE /oidc/groups/{name}", { name });
  printer.done({ name }, `${name}: removed`);
  return ExitCode.ok;
}

/** `oidc group list`. */
export async function list({ cluster, printer }: Context): Promise<ExitCode> {
  const { groups = [] } = await (await cluster()).call("GET /oidc");
  await printer.list({
    name: ({ name }) => name,
    columns: [
      { heading: "NAME", text: ({ name }) => name },
      { heading: "ROLE", text: ({ role }) => role },
      {
        heading: "SCOPE",
        text: (group) => reachText(group, readableScopeText),
        minWidth: 20,
        wraps: true,
      },
    ],
    record: (group) => ({ ...group }),
  }, groups);
  return ExitCode.ok;
}
