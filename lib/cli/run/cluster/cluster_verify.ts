// SPDX-License-Identifier: GPL-2.0-or-later
import { Cluster } from "../../../client/cluster.ts";
import { type Disagreement, disagreements, type HostLists } from "../../../client/comparison.ts";
import { schemeFor } from "../../../client/credentials.ts";
import { parseEndpoints } from "../../../client/endpoint.ts";
import type { QueryOf } from "../../../client/routes.ts";
import { Server } from "../../../client/server.ts";
import { errorMessage, VirtxError } from "../../../model/error.ts";
import { delay } from "../../../std/delay.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { isForPeople } from "../../output/format.ts";
import { counted } from "../../output/human.ts";
import type { View } from "../../output/printer.ts";
import { sanitize } from "../../output/sanitize.ts";

/**
 * Differences are checked again, because changes take a moment to reach all hosts: the delay and the number
 * of checks.
 */
const RETRY_MS = 3_000;
const CHECKS = 3;
/** Time limit for one host. */
const ANSWER_MS = 10_000;

/** `cluster verify`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  using clients = new DisposableStack();
  const clientOf = (address: string) => {
    const options = { endpoints: [address], signal: context.signal, timeoutMs: ANSWER_MS };
    return new Cluster(clients.use(new Server({ ...cluster.server.connection, ...options })));
  };
  const asked = await hostsToAsk(cluster, input.string("addresses"), clientOf);
  let found = await compare(asked);
  for (let n = 1; n < CHECKS && found.differences.length > 0; n++) {
    await delay(RETRY_MS, context.signal);
    const again = await compare(asked);
    // Only differences that stay are reported. The others were caused by changes on their way.
    const before = new Set(found.differences.map(keyOf));
    found = { ...again, differences: again.differences.filter((one) => before.has(keyOf(one))) };
  }
  const { err, options, printer } = context;
  for (const { address, reason } of found.silent) err.line(`${address} cannot be asked: ${sanitize(reason)}`);
  for (const { address, fault } of found.faults) err.line(`${address} says: ${sanitize(fault)}`);
  const gone = goneHosts(found.lists);
  for (const name of gone) {
    err.line(
      `host ${sanitize(name)} is gone: Serf no longer knows it; virtx host remove ${sanitize(name)} if ` +
        "it will not come back",
    );
  }
  if (found.differences.length > 0 || !isForPeople(options.format)) {
    await printer.list(DIFFERENCE_VIEW, found.differences);
  } else if (found.lists.length > 0 && found.faults.length === 0 && gone.length === 0 && !options.quiet) {
    context.out.line(summary(found.lists));
  }
  return found.differences.length + found.silent.length + found.faults.length + gone.length > 0
    ? ExitCode.refused
    : ExitCode.ok;
}

interface Asked {
  readonly address: string;
  readonly cluster: Cluster;
  /** Selects the host if another one passes the request on. */
  readonly query: QueryOf<"GET /readyz">;
}

interface Comparison {
  readonly lists: readonly HostLists[];
  readonly silent: readonly { readonly address: string; readonly reason: string }[];
  /** What hosts report against their agreement, such as a VM that is defined on two hosts. */
  readonly faults: readonly { readonly address: string; readonly fault: string }[];
  readonly differences: readonly Disagreement[];
}

async function compare(asked: readonly Asked[]): Promise<Comparison> {
  const silent: { address: string; reason: string }[] = [];
  const lists: HostLists[] = [];
  const faults: { address: string; fault: string }[] = [];
  await Promise.all(asked.map(async ({ address, cluster, query }) => {
    try {
      const [hosts, vms, told] = await Promise.all([
        cluster.hosts(query),
        cluster.vms(query),
        cluster.faults(query),
      ]);
      lists.push({ address, hosts, vms });
      faults.push(
        ...told.filter(({ isUnrelated }) => !isUnrelated).map(({ reason }) => ({ address, fault: reason })),
      );
    } catch (error) {
      silent.push({ address, reason: errorMessage(error) });
    }
  }));
  lists.sort((a, b) => a.address < b.address ? -1 : 1);
  faults.sort((a, b) => a.address < b.address ? -1 : 1);
  return { lists, silent, faults, differences: disagreements(lists) };
}

/** The hosts at the given addresses, or all active ones. */
async function hostsToAsk(
  cluster: Cluster,
  given: string | undefined,
  clientOf: (address: string) => Cluster,
): Promise<readonly Asked[]> {
  const { credentials } = cluster.server.connection;
  const scheme = schemeFor(credentials);
  const directly = (address: string): Asked => ({ address, cluster: clientOf(address), query: {} });
  if (given !== undefined) return parseEndpoints(given, scheme).map(directly);
  const active = await cluster.hosts({ cstate: "active" });
  if (active.length === 0) {
    throw new VirtxError("unavailable", `No host is active, so none can be asked`);
  }
  // A single host may only listen at its socket, so the address that has answered is used.
  if (active.length === 1) return [directly(cluster.server.endpoint)];
  // On a host of a secure cluster nobody needs a token, but the other hosts want one. So this host asks them.
  if (credentials === undefined && active.every(({ api }) => api.startsWith("https:"))) {
    return active.map(({ name, uuid }) => ({ address: name, cluster, query: { view: uuid } }));
  }
  return active.flatMap(({ name, api }) => parseEndpoints(api || name, scheme)).map(directly);
}

/** The names of the hosts that Serf has forgotten on any host. */
function goneHosts(lists: readonly HostLists[]): readonly string[] {
  const gone = lists.flatMap(({ hosts }) => hosts.filter((host) => host.gone));
  return [...new Map(gone.map(({ uuid, name }) => [uuid, name])).values()].sort();
}

function keyOf({ what, uuid, field }: Disagreement): string {
  return `${what} ${uuid} ${field}`;
}

function summary(lists: readonly HostLists[]): string {
  const [first] = lists;
  const count = `${counted(first?.hosts.length ?? 0, "host")} and ${counted(first?.vms.length ?? 0, "VM")}`;
  return lists.length === 1
    ? `Only one host was asked; it knows ${count}.`
    : `${lists.length} hosts agree on ${count}.`;
}

const DIFFERENCE_VIEW: View<Disagreement> = {
  name: ({ uuid }) => uuid,
  columns: [
    { heading: "ABOUT", text: ({ what, name }) => `${what} ${name}` },
    { heading: "FIELD", text: ({ field }) => field },
    {
      heading: "SAID",
      text: ({ said }) => said.map(({ address, value }) => `${address}: ${value}`).join("; "),
      minWidth: 20,
      wraps: true,
    },
  ],
  record: (disagreement) => ({ ...disagreement }),
};
