// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../../client/cluster.ts";
import { directoryOf, findVm } from "../../../client/directory.ts";
import { ifKnown } from "../../../client/optional.ts";
import { byName } from "../../../std/by_name.ts";
import { forEachConcurrently } from "../../../std/concurrently.ts";
import type { Context } from "../../core/command.ts";
import type { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { nameList } from "../../output/human.ts";
import { showTop } from "../../views/top.ts";
import { coursesOf, guestsViewBy, HOUR_VIEW, type NamedUsage, TREND_SAMPLES } from "../../views/vm_top.ts";

/** Hosts that are asked at a time. */
const CONCURRENCY = 16;
const INTERVAL = "5s";

const LOADS: Readonly<Record<string, (usage: NamedUsage) => number>> = {
  cpu: ({ cpu }) => cpu,
  memory: ({ memory }) => memory,
  disk: ({ read, written }) => read + written,
  iops: ({ readiops = 0, writeiops = 0 }) => readiops + writeiops,
  latency: ({ readlatency = 0, writelatency = 0 }) => Math.max(readlatency, writelatency),
  network: ({ received, sent }) => received + sent,
};

/** `vm top`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const [cluster, ref] = [await context.cluster(), input.argument("vm")];
  if (ref !== undefined) {
    const { uuid, name } = await findVm(cluster, ref);
    const read = async () => coursesOf(await cluster.call("GET /vms/{uuid}/samples", { uuid }));
    return await showTop(context, input, {
      title: `The last hour of ${name}`,
      view: HOUR_VIEW,
      interval: INTERVAL,
      read,
    });
  }
  const load = LOADS[input.string("sort") ?? "cpu"] ?? (() => 0);
  let silent: readonly { readonly name: string }[] = [];
  const read = async () => {
    const { guests, ...rest } = await allGuests(cluster);
    silent = rest.silent;
    return guests.sort((a, b) => load(b) - load(a) || byName(a, b));
  };
  const lacks = () => silent.length === 0 ? undefined : `No guest metrics from ${nameList(silent)}.`;
  return await showTop(context, input, {
    title: "Guests",
    view: guestsViewBy(input.string("sort") ?? "cpu"),
    interval: INTERVAL,
    read,
    lacks,
  });
}

/** Asks each host that has VMs. One may be away, or run openSUSE/virtx. */
async function allGuests(cluster: Cluster): Promise<{ guests: NamedUsage[]; silent: { name: string }[] }> {
  const { vms, hostName } = await directoryOf(cluster);
  const names = new Map(vms.map(({ uuid, name }) => [uuid, name]));
  const [guests, silent]: [NamedUsage[], { name: string }[]] = [[], []];
  await forEachConcurrently(CONCURRENCY, [...new Set(vms.map(({ host }) => host))], async (host) => {
    const figures = await ifKnown(
      cluster.call("GET /hosts/{uuid}/figures", { uuid: host, query: { history: String(TREND_SAMPLES) } }),
    );
    if (figures === undefined) silent.push({ name: hostName(host) });
    for (const guest of figures?.items ?? []) {
      guests.push({ ...guest, name: names.get(guest.uuid) ?? guest.uuid, host: hostName(host) });
    }
  });
  return { guests, silent: silent.sort(byName) };
}
