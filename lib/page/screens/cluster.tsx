// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { amount, counted, percent } from "../../cli/output/human.ts";
import { Runstate } from "../../model/enums.ts";
import { listed } from "../../std/listed.ts";
import { useJson } from "../live/answers.ts";
import { type Maintenances, useMaintenances } from "../live/maintenance.ts";
import type { HostRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { Card, Heading } from "../parts/basics.tsx";
import type { WithFeatures } from "../parts/feature.ts";
import { HostLink } from "../parts/states.tsx";
import { Tile } from "../parts/tile.tsx";
import { UserName } from "../parts/user_name.tsx";
import { Checklist, useFirstSteps } from "./checklist.tsx";
import { ClusterHistory } from "./cluster_history.tsx";
import { FirstVm, LatestOperations, NewVmButton } from "./home_parts.tsx";
import { HostTable, useLoads } from "./host_table.tsx";
import { type Concern, concernOf, Problems, useProblems, vmConcerns } from "./problems.tsx";
import { listedMemory } from "../../model/cluster/memory_budget.ts";

const HOSTS_MAX = 12;
/** Every host is asked for the pools. */
const STORAGE_MS = 60_000;
/** Above this share of its processors, the guests of a host wait for them. */
const BUSY = 0.9;
/** Above this share, a pool is almost full. */
const FULL = 0.9;

/** The first screen: whether all is well, and what is going on. */
export function ClusterScreen({ features }: WithFeatures): JSX.Element {
  const answer = useProblems();
  const maintenances = useMaintenances();
  const offers = features.flatMap(({ newVmOffers = [] }) => newVmOffers);
  const checklist = useFirstSteps(features.flatMap(({ firstSteps = [] }) => firstSteps), offers);
  const hasChecklist = !!checklist?.steps.length;
  const hosts = cluster.hostsByName;
  const drained = hosts.filter(({ uuid }) => maintenances.has(uuid));
  const active = hosts.filter(({ uuid }) => cluster.answers(uuid) && !maintenances.has(uuid));
  const states = Map.groupBy(cluster.vms.values(), ({ runstate }) => runstate);
  const count = (state: Runstate) => states.get(state)?.length ?? 0;
  const running = count(Runstate.running) + count(Runstate.migrating);
  const total = active.reduce((sum, host) => sum + listedMemory(host).capacity, 0);
  const left = active.reduce((sum, host) => sum + Math.max(0, listedMemory(host).headroom), 0);
  const shown = hosts.slice(0, HOSTS_MAX);
  const loadOf = useLoads(shown);
  // The checklist has that as a step.
  const problems =
    answer.value?.items.filter(({ code }) =>
      code !== "cluster_backup_missing" || checklist?.steps.length === 0
    ) ?? [];
  const concerns = [
    ...problems.map(concernOf),
    ...vmConcerns(states),
    ...hostConcerns(shown.filter((host) => (loadOf(host) ?? 0) > BUSY), drained, maintenances),
  ];
  return (
    <>
      <Heading title="Cluster">
        <NewVmButton />
      </Heading>
      <div class="tiles">
        <Tile
          path="/ui/hosts"
          title="Hosts active"
          value={active.length}
          of={hosts.length}
          warning={drained.length > 0 && `${drained.length} in maintenance`}
        />
        <Tile path="/ui/vms" title="VMs running" value={running} of={cluster.vms.size} />
        <Tile
          path="/ui/operations?state=running"
          title="Operations in progress"
          value={cluster.underWay.length}
        />
        <Tile path="/ui/hosts" title="Memory left for VMs" value={amount(left)} of={amount(total)} />
        <StorageTile />
        {features.map(({ HomeTile }, at) => HomeTile && <HomeTile key={at} problems={problems} />)}
      </div>
      <Problems answer={answer} concerns={concerns} />
      {checklist &&
        (hasChecklist ? <Checklist {...checklist} /> : cluster.vms.size === 0 && <FirstVm offers={offers} />)}
      <Card title="Hosts" more={hosts.length > HOSTS_MAX && <a href="/ui/hosts">All {hosts.length} hosts</a>}>
        <HostTable hosts={shown} loadOf={loadOf} maintenances={maintenances} />
      </Card>
      <ClusterHistory />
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

function hostConcerns(
  busy: readonly HostRow[],
  drained: readonly HostRow[],
  maintenances: Maintenances,
): readonly Concern[] {
  const concerns = drained.map(({ uuid }): Concern => {
    const { by, since = 0 } = maintenances.get(uuid) ?? {};
    const text = (
      <>
        <strong>
          Host <HostLink uuid={uuid} />
        </strong>{" "}
        was put in maintenance by <UserName id={by} />, and takes no VMs
      </>
    );
    return { id: `maintenance ${uuid}`, severity: "info", since, text };
  });
  if (busy.length === 0) return concerns;
  const text = `The CPUs of ${listed(busy.map(({ name }) => name))} are almost fully used`;
  return [...concerns, { id: "busy", severity: "warning", text }];
}
