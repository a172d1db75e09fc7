// SPDX-License-Identifier: GPL-2.0-or-later
import {
  type AuditFindings,
  type AuditSources,
  byOperation,
  newestFirst,
  searchAudit,
} from "../../../client/audit.ts";
import type { Cluster } from "../../../client/cluster.ts";
import { DELETED_LOOKUP_MS, type Directory, directoryOf } from "../../../client/directory.ts";
import { parseUntil, withoutBegun } from "../../../model/access/audit.ts";
import { HostState } from "../../../model/enums.ts";
import { errorMessage, isAway, VirtxError } from "../../../model/error.ts";
import { isUuid } from "../../../model/uuid.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { isForPeople } from "../../output/format.ts";
import { sanitize } from "../../output/sanitize.ts";
import { auditListView } from "../../views/audit_list.ts";
import { printAuditDetails } from "./audit_details.ts";

const LIMIT = 100;
/** How many hosts are asked at a time. */
const CONCURRENCY = 16;
/** Each earlier VM of a name takes another search of all logs. */
const NAMESAKES_MAX = 5;

type Search = (
  query: Readonly<Record<string, string | number | boolean | undefined>>,
) => Promise<AuditFindings>;

/** `audit`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const query = {
    who: input.string("who"),
    operation: input.string("operation"),
    name: input.string("name"),
    until: untilOf(input.string("until")),
    limit: input.string("limit") ?? String(LIMIT),
  };
  const cluster = await context.cluster();
  const directory = await directoryOf(cluster);
  const sources = await sourcesOf(context, cluster, directory, input.string("host"));
  const search: Search = (query) =>
    searchAudit(sources, (source) => cluster.call("GET /audit", { query: { ...query, ...source } }));
  const vm = input.string("vm");
  const targets = vm === undefined ? [undefined] : await vmsCalled(vm, context, cluster, directory, search);
  const found = await Promise.all(
    targets.map((target, at) =>
      search({ ...query, target, check: at === 0 && input.flag("check") || undefined })
    ),
  );
  const isIntact = reportProblems(context, found);
  const entries = withoutBegun(newestFirst(found.flatMap(({ items }) => items)));
  const hasDetails = input.flag("details") && isForPeople(context.options.format);
  const items = (hasDetails ? byOperation(entries) : entries).slice(0, Number(query.limit));
  if (items.length === 0 && context.options.format.kind === "table" && !context.options.quiet) {
    context.err.line("No entries.");
  } else if (hasDetails) printAuditDetails(context.out, directory, items);
  else await context.printer.list(auditListView(directory), items);
  return isIntact ? ExitCode.ok : ExitCode.refused;
}

function untilOf(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  const until = parseUntil(text, "Z");
  if (until !== undefined) return until;
  throw new VirtxError("invalid", "--until must be a date or time, such as 2027-01-31 or 2027-01-31T14:30");
}

async function sourcesOf(
  { err }: Context,
  cluster: Cluster,
  directory: Directory,
  ref: string | undefined,
): Promise<AuditSources> {
  const copies = await cluster.call("GET /audit/copies", { timeoutMs: DELETED_LOOKUP_MS }).then(
    ({ items }) => items,
    (error) => {
      if (!(error instanceof VirtxError)) throw error;
      // The search itself reports a role that is too low.
      if (isAway(error) || error.kind === "storage") {
        err.line(`The logs of hosts that are down or removed are missing: ${sanitize(error.message)}`);
      }
      return [];
    },
  );
  if (ref === undefined) {
    const hosts = directory.hosts.filter(({ cstate, runs }) =>
      cstate === HostState.active && runs !== "prototype"
    );
    return { hosts, copies, concurrency: CONCURRENCY };
  }
  const named = copies.filter(({ host, name }) => ref === host || ref === name);
  const isRemoved = named.length > 0 &&
    !directory.hosts.some(({ uuid, name }) => ref === uuid || ref === name);
  if (isRemoved) return { hosts: [], copies: named, concurrency: CONCURRENCY };
  const host = await directory.host(ref);
  return {
    hosts: [host],
    copies: copies.filter((copy) => copy.host === host.uuid),
    concurrency: CONCURRENCY,
  };
}

/** The VM that has a name or UUID, or else those that have had it. A prefix comes last. */
async function vmsCalled(
  ref: string,
  { err, options }: Context,
  cluster: Cluster,
  directory: Directory,
  search: Search,
): Promise<readonly string[]> {
  const current = await directory.exactVm(ref);
  if (current && (options.quiet || !isForPeople(options.format))) return [current.uuid];
  const uuid = isUuid(ref.toLowerCase()) ? ref.toLowerCase() : undefined;
  const { items } = await search(
    uuid ? { target: uuid, limit: 1 } : { name: ref, operation: current && "VmDelete" },
  );
  const earlier = new Set(items.flatMap(({ vm }) => uuid ?? vm ?? []));
  const advice = sanitize(`virtx audit --name ${ref}`);
  if (current) {
    earlier.delete(current.uuid);
    if (earlier.size > 0) err.line(`An earlier VM had this name too; see ${advice}`);
    return [current.uuid];
  }
  // Old entries of the log have no names, but the trash has.
  const trash = await cluster.call("GET /trash", { timeoutMs: DELETED_LOOKUP_MS })
    .catch((error) => error instanceof VirtxError ? undefined : Promise.reject(error));
  for (const { name, vm } of trash?.items ?? []) if (name === ref) earlier.add(vm);
  if (earlier.size > NAMESAKES_MAX) {
    err.line(`These are the last ${NAMESAKES_MAX} VMs of this name; for all, see ${advice}`);
  }
  return earlier.size > 0 ? [...earlier].slice(0, NAMESAKES_MAX) : [(await directory.vm(ref)).uuid];
}

/** Returns whether each host has answered, and no log was changed. */
function reportProblems({ err }: Context, found: readonly AuditFindings[]): boolean {
  const logOf = ({ name, isCopy }: { readonly name: string; readonly isCopy: boolean }): string =>
    `The ${isCopy ? "copy of the " : ""}audit log of host ${name}`;
  const flaws = found.flatMap(({ flaws }) => flaws);
  const failures = found.flatMap(({ failures }) => failures);
  const lines = new Set(flaws.map((log) => `${logOf(log)} was changed ${log.flaw}`));
  for (const { error, ...log } of failures) {
    // A role that is too low, for example, is the same on all hosts.
    if (!isAway(error) && !log.isCopy) throw error;
    lines.add(`${logOf(log)} is missing: ${errorMessage(error)}`);
  }
  for (const line of lines) err.line(sanitize(line));
  return flaws.length === 0 && failures.every(({ isCopy }) => isCopy);
}
