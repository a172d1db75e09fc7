// SPDX-License-Identifier: GPL-2.0-or-later
import type { ComponentChildren, FunctionComponent } from "preact";
import { amount, counted } from "../../cli/output/human.ts";
import type { ClusterProblem } from "../../model/api.gen.ts";
import { useJson } from "../live/answers.ts";
import type { HostRow } from "../live/messages.ts";
import { Runstate } from "../../model/enums.ts";
import { searchPath } from "../live/location.ts";
import type { Operation } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { Ago, Card, Empty, Heading, Note } from "../parts/basics.tsx";
import { Icon } from "../parts/icon.tsx";
import { isOffered, type Offer, Offers } from "../parts/list.tsx";
import { OperationState, operationTitle, targetText, VmLink } from "../parts/states.tsx";
import { ClusterHistory } from "./cluster_history.tsx";
import { HostTable, useLoads } from "./host_table.tsx";
import { listed } from "../../std/listed.ts";

const PROBLEMS_MS = 5_000;
const HOSTS_MAX = 12;
const LINES_MAX = 6;
/** Above this share of its processors, the guests of a host wait for them. */
const BUSY = 0.9;

/** Leads to the form for a new VM, if the user may create one. */
export function NewVmButton() {
  return cluster.may("operator")
    ? (
      <a class="button primary" href="/ui/vms/new">
        <Icon name="plus" />New VM
      </a>
    )
    : null;
}

/** The first screen: whether all is well, and what is going on. */
export function ClusterScreen(
  { Problems, newVmOffers }: {
    readonly newVmOffers: readonly Offer[];
    readonly Problems: FunctionComponent<{ readonly items: readonly ClusterProblem[] }>;
  },
) {
  const { value: problems, error } = useJson("GET /problems", {}, { everyMs: PROBLEMS_MS });
  const hosts = cluster.hostsByName;
  const active = hosts.filter(({ uuid }) => cluster.answers(uuid));
  const states = Map.groupBy(cluster.vms.values(), ({ runstate }) => runstate);
  const count = (state: Runstate) => states.get(state)?.length ?? 0;
  const running = count(Runstate.running) + count(Runstate.migrating);
  const total = active.reduce((sum, host) => sum + host.memorytotal, 0);
  const left = active.reduce((sum, host) => sum + Math.max(0, host.memoryavailable), 0);
  const shown = hosts.slice(0, HOSTS_MAX);
  const loadOf = useLoads(shown);
  const concerns = concernsOf(count, shown.filter((host) => (loadOf(host) ?? 0) > BUSY));
  const recent = [...new Set([...cluster.underWay, ...cluster.latest.slice(0, LINES_MAX)])].slice(
    0,
    LINES_MAX,
  );
  return (
    <>
      <Heading title="Cluster">
        <NewVmButton />
      </Heading>
      {cluster.vms.size === 0 && newVmOffers.some(isOffered) && (
        <div class="card">
          <Empty icon="vm" title="Launch your first VM">
            <p>Pick a Linux distribution, and get a running VM that you can log in to.</p>
            <Offers offers={newVmOffers} />
          </Empty>
        </div>
      )}
      <div class="tiles">
        <Tile path="/ui/hosts" title="Hosts active" value={active.length} of={hosts.length} />
        <Tile path="/ui/vms" title="VMs running" value={running} of={cluster.vms.size} />
        <Tile path="/ui/hosts" title="Memory left for VMs" value={amount(left)} of={amount(total)} />
        <Tile
          path="/ui/operations?state=running"
          title="Operations in progress"
          value={cluster.underWay.length}
        />
      </div>
      {error && cluster.isLive && <Note tone="bad">Cannot list the problems: {error}</Note>}
      {!!problems?.items.length && <Problems items={problems.items} />}
      {concerns.length > 0
        ? (
          <Card title="Needs attention">
            <ul class="lines concerns">
              {concerns.map((concern, at) => (
                <li key={at}>
                  <Icon name="alert" />
                  <p>{concern}</p>
                </li>
              ))}
            </ul>
          </Card>
        )
        : problems?.items.length === 0 && cluster.isLive && !cluster.link.doubts?.length && (
          <p class="well">
            <Icon name="check" />Nothing needs attention.
          </p>
        )}
      <Card title="Hosts" more={hosts.length > HOSTS_MAX && <a href="/ui/hosts">All {hosts.length} hosts</a>}>
        <HostTable hosts={shown} loadOf={loadOf} />
      </Card>
      <ClusterHistory />
      <Card title="Latest operations" more={<a href="/ui/operations">All operations</a>}>
        <ul class="lines">
          {recent.map((operation) => <OperationLine key={operation.id} operation={operation} />)}
          {recent.length === 0 && (
            <li class="muted">{cluster.link.missing ? "None in the last day." : "Asking the hosts…"}</li>
          )}
        </ul>
      </Card>
    </>
  );
}

function Tile(
  { path, title, value, of }: { path: string; title: string; value: string | number; of?: string | number },
) {
  return (
    <a class="card tile" href={path}>
      <span>{title}</span>
      <span>
        <strong>{value}</strong>
        {of !== undefined && ` of ${of}`}
      </span>
    </a>
  );
}

function OperationLine({ operation }: { readonly operation: Operation }) {
  return (
    <li>
      <p>
        {operationTitle(operation)} <VmLink uuid={operation.vm} />
        {targetText(operation)}
      </p>
      <span class="muted">
        <Ago time={operation.started} />
      </span>
      <OperationState operation={operation} />
    </li>
  );
}

/** What is worth a look beside the problems, a sentence each. */
function concernsOf(
  count: (state: Runstate) => number,
  busy: readonly HostRow[],
): readonly ComponentChildren[] {
  const vms = (word: string, state: Runstate, sentence: string) =>
    count(state) > 0 && (
      <>
        {sentence} <a href={searchPath(`state=${word}`)}>{counted(count(state), "VM")}</a>
      </>
    );
  return [
    busy.length > 0 && `The CPUs of ${listed(busy.map(({ name }) => name))} are almost fully used.`,
    vms("unknown", Runstate.none, "The state is unknown for"),
    vms("crashed", Runstate.crashed, "Crashed:"),
  ].filter(Boolean);
}
