// SPDX-License-Identifier: GPL-2.0-or-later
import { BatchRequests } from "../../../api/batches/requests.ts";
import type { SummaryMail } from "../../../api/pipeline/feature_ports.ts";
import { type InputOf, requestFor, type Route } from "../../../client/routes.ts";
import type { FeatureHost } from "../../../daemon/feature.ts";
import { LOCAL_USER } from "../../../model/access/principal.ts";
import { byName } from "../../../std/by_name.ts";
import { type Ask, attempt, gatherFacts } from "../client/facts.ts";
import { buildSummary, type PoolFacts } from "../model/summary.ts";
import { summaryHtml, summaryPlain } from "../model/summary_mail.ts";

export async function weeklySummary(
  { core, context, api }: FeatureHost,
  signal: AbortSignal,
): Promise<SummaryMail> {
  const { inventory, cluster, problems, hostUuid } = core;
  const send = (await api).inNameOf({ principal: LOCAL_USER, client: undefined });
  const requests = new BatchRequests(send, signal);
  const ask = ((route: Route, input: InputOf<Route>) => requests.read(requestFor(route, input).path)) as Ask;
  const hostName = (uuid: string): string => inventory.host(uuid)?.def.name ?? uuid;
  const [facts, pools, ca] = await Promise.all([
    gatherFacts(ask, {
      now: context.clock(),
      hosts: Array.from(inventory.hosts(), ({ def }) => def.name).sort(),
      vms: [...inventory.vms()].sort(byName),
      incomplete: cluster.unsure && String(cluster.unsure),
    }),
    attempt(() => forecasts(ask, hostName)),
    attempt(async () => core.ca && (await ask("GET /cluster/ca", {})).expires),
  ]);
  const summary = buildSummary({ ...facts, pools, caExpires: ca, problems: await problems.list() });
  const sender = hostName(hostUuid);
  return {
    subject: `[virtx] Weekly summary of ${summary.site}: ${summary.verdict}`,
    text: summaryPlain(summary, sender),
    html: summaryHtml(summary, sender),
  };
}

async function forecasts(ask: Ask, hostName: (uuid: string) => string): Promise<PoolFacts[]> {
  const { items, lvm = [], network = [] } = await ask("GET /storage", {});
  // Each host has a local pool of its own at the same path.
  const pools = [...items, ...lvm, ...network].flatMap((
    { uuid, path, kind, hosts },
  ): { uuid: string; path: string; host?: string }[] =>
    kind === "local"
      ? hosts.map(({ host }) => ({ uuid, host, path: `${path} on ${hostName(host)}` }))
      : [{ uuid, path }]
  );
  return await Array.fromAsync(pools, async ({ uuid, path, host }) => ({
    path,
    forecast: await attempt(async () =>
      (await ask("GET /storage/{uuid}/history", { uuid, query: { range: "hour", host } })).forecast
    ),
  }));
}
