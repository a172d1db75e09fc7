// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { amount, counted, percent } from "../../cli/output/human.ts";
import type { HostSettingsList } from "../../model/api.gen.ts";
import { hostCountPhrases, SERVICE_STATES } from "../../model/cluster/host_counts.ts";
import { Runstate } from "../../model/enums.ts";
import { listed } from "../../std/listed.ts";
import { useJson } from "../live/answers.ts";
import { useListed } from "../live/listed.ts";
import { type HostStatuses, useHostStatuses } from "../live/host_statuses.ts";
import type { HostRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { Card, Heading } from "../parts/basics.tsx";
import type { WithFeatures } from "../parts/feature.ts";
import { capitalised, HostLink } from "../parts/states.tsx";
import { Tile } from "../parts/tile.tsx";
import { UserName } from "../parts/user_name.tsx";
import { Checklist, useFirstSteps } from "./checklist.tsx";
import { lazy, loadStyles } from "../parts/lazy.tsx";
import { ownProblems } from "../live/problems.ts";
import { CreateButton, FirstVm, LatestOperations } from "./home_parts.tsx";
import { HostTable, useLoads } from "./host_table.tsx";
import type { Concern } from "./concern.ts";
import { Problems, vmConcerns } from "./problems.tsx";
import { listedMemory } from "../../model/cluster/memory_budget.ts";

const HOSTS_MAX = 12;
/** Every host is asked for the pools. */
const STORAGE_MS = 60_000;
/** Above this share of its processors, the guests of a host wait for them. */
const BUSY = 0.9;
/** Above this share, a pool is almost full. */
const FULL = 0.9;
const INACTIVE = SERVICE_STATES.filter((state) => state !== "active");

const ClusterLoad = lazy(async () =>
  (await Promise.all([import("./home_details.ts"), loadStyles("others.css")]))[0].ClusterLoad
);

/** The first screen: whether all is well, and what is going on. */
export function ClusterScreen({ features }: WithFeatures): JSX.Element {
  const statuses = useHostStatuses();
  const { counts } = statuses;
  const settings = useListed("GET /placement/hosts", {}).value?.items ?? [];
  const offers = features.flatMap(({ newVmOffers = [] }) => newVmOffers);
  const checklist = useFirstSteps(features);
  const hasChecklist = !!checklist?.steps.length;
  const hosts = cluster.hostsByName;
  const active = hosts.filter(({ uuid }) =>
    cluster.answers(uuid) && (statuses.byHost.get(uuid)?.state ?? "active") === "active"
  );
  const states = Map.groupBy(cluster.vms.values(), ({ runstate }) => runstate);
  const count = (state: Runstate) => states.get(state)?.length ?? 0;
  const running = count(Runstate.running) + count(Runstate.migrating);
  const total = active.reduce((sum, host) => sum + listedMemory(host).capacity, 0);
  const left = active.reduce((sum, host) => sum + Math.max(0, listedMemory(host).headroom), 0);
  const shown = hosts.slice(0, HOSTS_MAX);
  const loadOf = useLoads(shown);
  // The checklist has that as a step.
  const problems = ownProblems().filter(({ code }) =>
    code !== "cluster_backup_missing" || checklist?.steps.length === 0
  );
  // A load that lasts is a problem, which also names its guests.
  const busy = shown.filter((host) =>
    (loadOf(host) ?? 0) > BUSY &&
    !problems.some(({ code, subject }) => code === "host_cpu_busy" && subject.uuid === host.uuid)
  );
  const concerns = [...vmConcerns(states), ...hostConcerns(busy, statuses, settings)];
  return (
    <>
      <Heading title={cluster.isAlone ? "Overview" : "Cluster"}>
        <CreateButton />
      </Heading>
      <Problems problems={problems} concerns={concerns} />
      <div class="card tiles">
        {!cluster.isAlone && (
          <Tile
            path="/ui/hosts"
            title="Hosts active"
            value={counts?.active}
            of={hosts.length}
            warning={counts && hostCountPhrases(counts, INACTIVE).join(", ")}
          />
        )}
        <Tile path="/ui/vms" title="VMs running" value={running} of={cluster.vms.size} />
        <Tile path="/ui/hosts" title="Memory left for VMs" value={amount(left)} of={amount(total)} />
        <StorageTile />
        {features.map(({ HomeTile }, at) => HomeTile && <HomeTile key={at} problems={problems} />)}
      </div>
      {checklist &&
        (hasChecklist ? <Checklist {...checklist} /> : cluster.vms.size === 0 && <FirstVm offers={offers} />)}
      {!cluster.link.user?.scope && <ClusterLoad />}
      <Card title="Hosts" more={hosts.length > HOSTS_MAX && <a href="/ui/hosts">All {hosts.length} hosts</a>}>
        <HostTable hosts={shown} loadOf={loadOf} statuses={statuses} />
      </Card>
      <LatestOperations />
    </>
  );
}

/** The free space of all pools. That would hide one that is full, so it also names the fullest. */
function StorageTile(): JSX.Element {
  const { value, error } = useJson("GET /storage", {}, { everyMs: STORAGE_MS });
  const pools = value ? [...value.items, ...value.lvm ?? [], ...value.network ?? []] : [];
  const measured = pools.flatMap(({ path, capacity, free }) =>
    capacity && free !== undefined ? { path, capacity, free, share: 1 - free / capacity } : []
  );
  const sum = (of: "capacity" | "free") => amount(measured.reduce((total, pool) => total + pool[of], 0));
  const [fullest] = measured.toSorted((a, b) => b.share - a.share);
  const note = fullest && `${fullest.path} is ${percent(fullest.share, 1)} full`;
  const faulty = pools.filter(({ health }) => health !== "ok").length;
  return (
    <Tile
      path="/ui/storage"
      title="Storage free"
      value={fullest && sum("free")}
      of={sum("capacity")}
      note={note}
      warning={error
        ? "Unknown"
        : faulty > 0
        ? `${counted(faulty, "pool")} with a fault`
        : (fullest?.share ?? 0) > FULL && note}
    />
  );
}

/** A drain that has left guests behind is in the list of problems already. */
function hostConcerns(
  busy: readonly HostRow[],
  statuses: HostStatuses,
  settings: HostSettingsList["items"],
): readonly Concern[] {
  const concerns = settings.flatMap(({ host, maintenance, cordon }): readonly Concern[] => {
    const status = statuses.byHost.get(host);
    const request = maintenance ?? cordon;
    if (request === undefined || status?.evacuation?.state === "occupied") return [];
    const text = (
      <>
        <strong>
          Host <HostLink uuid={host} />
        </strong>{" "}
        was {maintenance ? "put in maintenance" : "closed to new VMs"} by <UserName id={request.by} />
        {status?.evacuation && `. ${capitalised(status.summary)}`}
      </>
    );
    return [{ id: `maintenance ${host}`, severity: "info", since: request.since, text }];
  });
  if (busy.length === 0) return concerns;
  const text = <strong>The CPUs of {listed(busy.map(({ name }) => name))} are almost fully used</strong>;
  return [...concerns, { id: "busy", severity: "warning", text }];
}
