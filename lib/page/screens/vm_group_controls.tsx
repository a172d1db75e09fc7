// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useMemo, useState } from "preact/hooks";
import { amount, counted } from "../../cli/output/human.ts";
import { Runstate } from "../../model/enums.ts";
import { isTag } from "../../model/vm.ts";
import { parameter, setParameter } from "../live/location.ts";
import { cluster, compareNames } from "../live/store.ts";
import { Icon } from "../parts/icon.tsx";
import { BY_TAG, type VmGroup } from "./vm_groups.ts";

/** Chooses what the list is grouped by. */
export function GroupChoice(): JSX.Element {
  const by = parameter("group");
  // Collecting the tags of all VMs is too slow to be repeated for each change in the cluster.
  const [uses, setUses] = useState(0);
  const tagOptions = useMemo(() => {
    const names = new Set(by.startsWith(BY_TAG) ? [by.slice(BY_TAG.length)] : []);
    for (const { customs } of cluster.vms.values()) for (const { name } of customs) names.add(name);
    return [...names].filter((name) => isTag({ name })).sort(compareNames)
      .map((name) => <option key={name} value={BY_TAG + name}>Group by tag {name}</option>);
  }, [uses, by, cluster.epoch]);
  const refresh = (): void => setUses(uses + 1);
  return (
    <select
      class="grouping"
      aria-label="Grouping"
      value={by}
      onFocus={refresh}
      onPointerDown={refresh}
      onChange={({ currentTarget }) => setParameter("group", currentTarget.value)}
    >
      <option value="">No grouping</option>
      {(!cluster.isAlone || by === "host") && <option value="host">Group by host</option>}
      <option value="stack">Group by stack</option>
      {tagOptions}
    </select>
  );
}

interface GroupRowProps {
  readonly group: VmGroup;
  readonly number: number;
  readonly chosen: ReadonlySet<string>;
  readonly isCursor: boolean;
  readonly select: (group: VmGroup) => void;
  readonly fold: (group: VmGroup) => void;
}

/** The heading of a group, with its totals. */
export function GroupRow({ group, number, chosen, isCursor, select, fold }: GroupRowProps): JSX.Element {
  const { id, title, vms, isOpen } = group;
  const totals = { running: 0, chosen: 0, vcpus: 0, memory: 0 };
  for (const { uuid, runstate, vcpus, memory = 0 } of vms) {
    if (runstate === Runstate.running) totals.running++;
    if (chosen.size > 0 && chosen.has(uuid)) totals.chosen++;
    totals.vcpus += vcpus;
    totals.memory += memory;
  }
  const isChosen = totals.chosen === vms.length;
  return (
    <div
      id={`vm-${id}`}
      role="row"
      class={isCursor ? "vm-group cursor" : "vm-group"}
      aria-rowindex={number}
      aria-selected={isChosen}
    >
      <div role="gridcell" class="pick">
        <label>
          <input
            type="checkbox"
            tabIndex={-1}
            aria-label={`Select the group ${title}`}
            checked={isChosen}
            indeterminate={totals.chosen > 0 && !isChosen}
            onChange={() => select(group)}
          />
        </label>
      </div>
      <div role="rowheader">
        <button type="button" tabIndex={-1} aria-expanded={isOpen} onClick={() => fold(group)}>
          <Icon name="chevron" />
          <strong>{title}</strong>
          <span class="muted">
            {counted(vms.length, "VM")}, {totals.running} running
            <span class="roomy">, {counted(totals.vcpus, "vCPU")}, {amount(totals.memory)}</span>
          </span>
        </button>
      </div>
    </div>
  );
}
