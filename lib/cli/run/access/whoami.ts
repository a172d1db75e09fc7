// SPDX-License-Identifier: GPL-2.0-or-later
import { hostNames } from "../../../client/hosts.ts";
import { readableScopeText } from "../../../model/access/scope_text.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import { renderDetails } from "../../output/details.ts";

/** `whoami`. */
export async function run({ cluster: connect, printer, out }: Context): Promise<ExitCode> {
  const cluster = await connect();
  const { name, role, scope, team } = await cluster.call("GET /whoami");
  const record = { name, role, scope: scope ?? null, team: team ?? null, server: cluster.server.endpoint };
  await printer.one({ name: () => name, record: () => record }, record, async () => {
    const scoped = scope
      ? readableScopeText(scope, hostNames(scope.hosts ? await cluster.hosts() : []))
      : "all";
    return renderDetails([{
      lines: [
        ["Name", name],
        ["Role", role],
        ["Scope", team ? `team ${team}: ${scoped}` : scoped],
        ["Server", record.server],
      ],
    }], out.colours);
  });
  return ExitCode.ok;
}
