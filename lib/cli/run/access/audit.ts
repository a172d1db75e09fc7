// SPDX-License-Identifier: GPL-2.0-or-later
import { type AuditItem, auditItems } from "../../../client/audit.ts";
import { directoryOf } from "../../../client/directory.ts";
import { withoutBegun } from "../../../model/access/audit.ts";
import { HostState } from "../../../model/enums.ts";
import { errorMessage, isAway } from "../../../model/error.ts";
import { forEachConcurrently } from "../../../std/concurrently.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { sanitize } from "../../output/sanitize.ts";
import { auditListView } from "../../views/audit_list.ts";

const LIMIT = 100;
/** How many hosts are asked at a time. */
const CONCURRENCY = 16;

/** `audit`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const directory = await directoryOf(cluster);
  const [vm, host] = [input.string("vm"), input.string("host")];
  const limit = input.string("limit");
  const check = input.flag("check");
  const query = {
    who: input.string("who"),
    operation: input.string("operation"),
    target: vm === undefined ? undefined : (await directory.vm(vm)).uuid,
    limit: limit ?? String(LIMIT),
    check: check || undefined,
  };
  const hosts = host === undefined
    ? directory.hosts.filter(({ cstate, runs }) => cstate === HostState.active && runs !== "prototype")
    : [await directory.host(host)];
  const found: AuditItem[] = [];
  const problems: string[] = [];
  await forEachConcurrently(CONCURRENCY, hosts, async ({ uuid, name }) => {
    try {
      const log = await cluster.call("GET /audit", { query: { ...query, host: uuid } });
      found.push(...auditItems(log));
      if (log.flaw) {
        problems.push(`The audit log of host ${sanitize(name)} was changed ${sanitize(log.flaw)}`);
      }
    } catch (error) {
      if (!isAway(error)) throw error; // a role that is too low, for example, is the same on all hosts
      problems.push(`The audit log of host ${sanitize(name)} is missing: ${sanitize(errorMessage(error))}`);
    }
  });
  for (const problem of problems) context.err.line(problem);
  const items = withoutBegun(found).toSorted((a, b) => b.time - a.time).slice(0, Number(query.limit));
  if (items.length === 0 && context.options.format.kind === "table" && !context.options.quiet) {
    context.err.line("No entries.");
  } else await context.printer.list(auditListView(directory), items);
  return problems.length === 0 ? ExitCode.ok : ExitCode.refused;
}
