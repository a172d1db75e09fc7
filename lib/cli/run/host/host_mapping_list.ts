// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../../client/cluster.ts";
import { HostState } from "../../../model/enums.ts";
import { VirtxError } from "../../../model/error.ts";
import { forEachConcurrently } from "../../../std/concurrently.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { isForPeople } from "../../output/format.ts";
import { sanitize } from "../../output/sanitize.ts";

const HOSTS_AT_ONCE = 16;

/** `host mapping list`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const [all, ref] = [await cluster.hosts(), input.argument("host")];
  const hosts = ref
    ? [await cluster.findHost(ref, all)]
    : all.filter(({ cstate }) => cstate === HostState.active);
  const found = new Map<string, Awaited<ReturnType<typeof mappingsOf>>>();
  await forEachConcurrently(HOSTS_AT_ONCE, hosts, async (host) => {
    try {
      found.set(host.uuid, await mappingsOf(cluster, host));
    } catch (error) {
      if (hosts.length === 1 || !(error instanceof VirtxError)) throw error;
      context.err.line(sanitize(`The mappings of host ${host.name} are missing: ${error.message}`));
    }
  });
  const items = hosts.flatMap(({ uuid }) => found.get(uuid) ?? []);
  if (items.length === 0 && isForPeople(context.options.format) && !context.options.quiet) {
    context.err.line("No mappings.");
    return ExitCode.ok;
  }
  await context.printer.list({
    name: ({ name }) => name,
    columns: [
      { heading: "HOST", text: ({ host }) => host },
      { heading: "NAME", text: ({ name }) => name },
      { heading: "KIND", text: ({ kind }) => kind, spare: 2 },
      { heading: "SOURCE", text: ({ source }) => source, minWidth: 12 },
      { heading: "IDENTITY", text: ({ identity }) => identity, wide: true },
      { heading: "STATE", text: ({ problem }) => problem ?? "ready", minWidth: 10, wraps: true },
    ],
    record: (item) => item,
  }, items);
  return ExitCode.ok;
}

async function mappingsOf(cluster: Cluster, host: { readonly uuid: string; readonly name: string }) {
  const { items } = await cluster.call("GET /hosts/{uuid}/mappings", { uuid: host.uuid });
  return items.map((item) => ({ host: host.name, ...item, problem: item.problem ?? null }));
}
