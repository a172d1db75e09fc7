// SPDX-License-Identifier: GPL-2.0-or-later
/** Shows the host's answer to why a VM is slow. */
import { Fragment, type JSX } from "preact";
import type { Bottleneck, BusyNeighbour, VmBottlenecks } from "../../model/api.gen.ts";
import { ACTIONS, offerOf } from "../actions/actions.tsx";
import { cluster } from "../live/store.ts";
import { go } from "../live/location.ts";
import type { VmRow } from "../live/messages.ts";
import { Card } from "../parts/basics.tsx";
import { Facts } from "../parts/facts.tsx";
import { type Offer, Offers } from "../parts/offers.tsx";
import { VmLink } from "../parts/states.tsx";
import { diskPart, nicPart, partPath } from "../settings/hardware_parts.ts";

const NEIGHBOURS_NAMED = 3;

/** Nothing is shown while nothing holds the VM back. */
export function Slowness(
  { vm, bottlenecks: { items, neighbours } }: { readonly vm: VmRow; readonly bottlenecks: VmBottlenecks },
): JSX.Element | null {
  if (items.length === 0) return null;
  return (
    <Card title="What slows it down">
      <ul class="lines slowness">
        {items.map((item) => (
          <li key={`${item.kind} ${item.path} ${item.mac}`}>
            <p>
              {item.message}.
              <Culprits neighbours={neighbours.filter(({ resource }) => resource === SHARED[item.kind])} />
            </p>
            <Offers offers={offersFor(vm, item)} />
          </li>
        ))}
      </ul>
    </Card>
  );
}

/** What the VM competes for with other guests. Its own limits are not their fault. */
const SHARED: Readonly<Partial<Record<Bottleneck["kind"], BusyNeighbour["resource"]>>> = {
  cpu_wait: "cpu",
  slow_disk: "disk",
};

function Culprits({ neighbours }: { readonly neighbours: readonly BusyNeighbour[] }): JSX.Element | null {
  if (neighbours.length === 0) return null;
  return <span class="hint">Busiest neighbours: {neighbourLinks(neighbours)}</span>;
}

/** The other guests that use most of the VM's host and pools, for below its charts. */
export function Neighbours({ neighbours, hostcpu }: VmBottlenecks): JSX.Element | null {
  if (neighbours.length === 0) return null;
  const busiest = (wanted: BusyNeighbour["resource"]): JSX.Element[] =>
    neighbourLinks(neighbours.filter(({ resource }) => resource === wanted));
  const [onHost, inPools] = [busiest("cpu"), busiest("disk")];
  return (
    <Card title="Busiest neighbours" more={hostcpu !== undefined && <p>Its host is {hostcpu} % busy</p>}>
      <div class="neighbours">
        <Facts
          facts={{
            "On its host": onHost.length > 0 && onHost,
            "In its pools": inPools.length > 0 && inPools,
          }}
        />
      </div>
    </Card>
  );
}

function neighbourLinks(neighbours: readonly BusyNeighbour[]): JSX.Element[] {
  return neighbours.slice(0, NEIGHBOURS_NAMED).map(({ uuid, resource, value }, at) => (
    <Fragment key={uuid}>
      {at > 0 && ", "}
      <VmLink uuid={uuid} /> ({value} {resource === "cpu" ? "% of a CPU" : "IOPS"})
    </Fragment>
  ));
}

function offersFor(vm: VmRow, { kind, path, mac }: Bottleneck): readonly Offer[] {
  const edit = (label: string, part: string): readonly Offer[] => [
    { ...offerOf(ACTIONS.edit, vm), label, run: () => go(partPath(vm.uuid, "hardware", part)) },
  ];
  if (kind === "cpu_wait" || kind === "host_memory") {
    return cluster.isAlone ? [] : [{ ...offerOf(ACTIONS.migrate, vm), label: "Move to another host" }];
  }
  if (kind === "cpu_limit") return edit("Change the limit", "cpu");
  if (kind === "cpu_busy") return edit("Add vCPUs", "cpu");
  if (kind === "guest_memory") return edit("Add memory", "memory");
  if (path) return edit(kind === "slow_disk" ? "Edit the disk" : "Change the limit", diskPart({ path }));
  return mac ? edit("Change the limit", nicPart({ mac })) : [];
}
