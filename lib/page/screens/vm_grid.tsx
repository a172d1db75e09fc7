// SPDX-License-Identifier: GPL-2.0-or-later
import { Component } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { amount, span } from "../../cli/output/human.ts";
import { fullnessText } from "../../cli/views/guest_usage.ts";
import { Runstate } from "../../model/enums.ts";
import { NEARLY_FULL_PERCENT, percentUsed } from "../../model/guest.ts";
import { LATEST_BACKUPS_MAX } from "../../model/storage/backup.ts";
import { type Action, ACTIONS, perform, targetsOf, whyNoStart } from "../actions/actions.tsx";
import { isAwaited } from "../actions/requests.ts";
import { useJson } from "../live/answers.ts";
import { useAddresses, useFigures } from "../live/figures.ts";
import { go, parameter, setParameter } from "../live/location.ts";
import type { VmRow } from "../live/messages.ts";
import { cluster, compareNames } from "../live/store.ts";
import { Icon } from "../parts/icon.tsx";
import { stateWord } from "../parts/states.tsx";
import { isIsolated } from "../live/vm_problems.ts";
import { TagValues } from "../parts/tags.tsx";
import { activityOf, VmState } from "../parts/vm_state.tsx";
import { GroupRow } from "./vm_group_controls.tsx";
import { idOf, isGroup, type ListLine, type VmGroup } from "./vm_groups.ts";

/** As in the style sheet. Only the rows in the window exist, and this many above and below it. */
const ROW_PX = 36;
const SPARE_ROWS = 4;
/** Backups are read from the storage, so not while the user scrolls. */
const BACKUP_TIMING = { everyMs: 60_000, afterMs: 400 };

const STATE_WORDS = new Map(Object.values(Runstate).map((state) => [state, stateWord(state)]));

/** The columns, with what they are sorted by. The list is in the order of names already. */
const COLUMNS: readonly { id: string; title: string; key?: (vm: VmRow) => string | number }[] = [
  { id: "name", title: "Name" },
  { id: "state", title: "State", key: ({ runstate }) => STATE_WORDS.get(runstate) ?? "" },
  { id: "host", title: "Host", key: ({ host }) => cluster.hostName(host) },
  { id: "vcpus", title: "vCPUs", key: ({ vcpus }) => vcpus },
  { id: "memory", title: "Memory", key: ({ memory = 0 }) => memory },
];

/** Puts VMs that are sorted by name into the order that the URL asks for. */
export function sorted(vms: readonly VmRow[]): readonly VmRow[] {
  const sort = parameter("sort");
  const key = COLUMNS.find(({ id }) => id === sort.replace("-", ""))?.key;
  if (key === undefined) return sort === "-name" ? vms.toReversed() : vms;
  // A column has few values. Grouping them is much faster than comparing 10,000 VMs.
  const groups = [...Map.groupBy(vms, key)].sort(([a], [b]) => compareNames(String(a), String(b)));
  return (sort.startsWith("-") ? groups.reverse() : groups).flatMap(([, group]) => group);
}

export interface VmGridProps {
  readonly vms: readonly VmRow[];
  /** The same, or their groups, each followed by its VMs unless it is collapsed. */
  readonly lines: readonly ListLine[];
  readonly fold: (group: VmGroup) => void;
  readonly chosen: ReadonlySet<string>;
  readonly choose: (chosen: ReadonlySet<string>) => void;
  /** The line that keys are about. The grid itself keeps the focus, so it is not lost when a row goes. */
  readonly cursor: string | undefined;
  readonly setCursor: (uuid: string | undefined) => void;
}

/** A table of any number of VMs. */
export function VmGrid({ vms, lines, fold, chosen, choose, cursor, setCursor }: VmGridProps) {
  const grid = useRef<HTMLDivElement>(null);
  const { first, visible, scrolled } = useWindow(grid, lines);
  const rows = visible.flatMap((line) => isGroup(line) ? [] : line);
  const hosts = rows.filter(({ runstate }) => runstate === Runstate.running).map(({ host }) => host);
  const [figures, addresses] = [useFigures(rows.map(({ host }) => host)), useAddresses(hosts)];
  const asked = rows.slice(0, LATEST_BACKUPS_MAX).map(({ uuid }) => uuid).join();
  const backups =
    useJson("GET /backups/latest", asked ? { query: { vms: asked } } : undefined, BACKUP_TIMING).value;
  const factsOf = ({ uuid, host, runstate }: VmRow) => {
    const { disksize, started, upsince = started, fullest } =
      figures(host)?.vms?.find((one) => one.uuid === uuid) ?? {};
    const { taken, partial } = backups?.items.find(({ vm }) => vm === uuid) ?? {};
    return {
      disks: disksize ? amount(disksize) : "–",
      warning: isIsolated(uuid)
        ? "Isolated from the networks"
        : fullest && percentUsed(fullest) >= NEARLY_FULL_PERCENT
        ? `File system ${fullnessText(fullest)}`
        : undefined,
      uptime: upsince && runstate !== Runstate.poweroff ? since(upsince) : "–",
      backup: taken
        ? `${since(taken)}${partial ? ", partial" : " ago"}`
        : taken === 0 && !backups?.missing.length
        ? "None"
        : "–",
    };
  };
  const addressOf = ({ uuid, host, runstate }: VmRow) =>
    runstate === Runstate.running
      ? addresses(host)?.items.find((one) => one.uuid === uuid)?.addresses[0]
      : undefined;
  const loads = ({ uuid, host, runstate, vcpus }: VmRow) => {
    const cpu = runstate === Runstate.running
      ? figures(host)?.items.find((one) => one.uuid === uuid)?.cpu
      : undefined;
    return cpu && cpu / 100 / vcpus;
  };
  const toggle = (uuid: string) => choose(chosen.symmetricDifference(new Set([uuid])));
  const toggleGroup = (group: VmGroup): void => {
    const members = new Set(group.vms.map(({ uuid }) => uuid));
    choose(members.isSubsetOf(chosen) ? chosen.difference(members) : chosen.union(members));
  };
  const pressed = (event: KeyboardEvent) => {
    const element = grid.current;
    if (element === null || event.target !== element) return;
    const at = lines.findIndex((line) => idOf(line) === cursor);
    const line = lines[at];
    const page = Math.floor(element.clientHeight / ROW_PX) - 1;
    const steps = {
      ArrowDown: 1,
      ArrowUp: -1,
      PageDown: page,
      PageUp: -page,
      Home: -Infinity,
      End: Infinity,
    };
    const step = steps[event.key as keyof typeof steps];
    if (step !== undefined) {
      const to = Math.max(0, Math.min(lines.length - 1, at + step));
      setCursor(idOf(lines[to]));
      // The heading takes one row of the window.
      const least = (to + 2) * ROW_PX - element.clientHeight;
      element.scrollTop = Math.min(to * ROW_PX, Math.max(least, element.scrollTop));
      scrolled();
    } else if (line && isGroup(line)) {
      if (event.key === " ") toggleGroup(line);
      else if (["Enter", line.isOpen ? "ArrowLeft" : "ArrowRight"].includes(event.key)) fold(line);
      else return;
    } else if (cursor !== undefined && at >= 0 && event.key === " ") toggle(cursor);
    else if (at >= 0 && event.key === "Enter") go(`/ui/vms/${cursor}`);
    else return;
    event.preventDefault();
  };
  const focused = ({ target }: FocusEvent) => {
    const top = lines[Math.ceil((grid.current?.scrollTop ?? 0) / ROW_PX)];
    if (cursor === undefined && target === grid.current) setCursor(idOf(top));
  };
  const areAll = vms.length > 0 && chosen.size >= vms.length && vms.every(({ uuid }) => chosen.has(uuid));
  const sort = parameter("sort") || "name";
  return (
    <div
      id="vms"
      ref={grid}
      class="grid"
      role="grid"
      tabIndex={0}
      aria-label="Virtual machines"
      aria-multiselectable
      aria-rowcount={lines.length + 1}
      aria-activedescendant={visible.some((line) => idOf(line) === cursor) ? `vm-${cursor}` : undefined}
      onScroll={scrolled}
      onKeyDown={pressed}
      onFocus={focused}
    >
      <div role="row" aria-rowindex={1} class="titles">
        <div role="columnheader" class="pick">
          <label>
            <input
              type="checkbox"
              checked={areAll}
              onChange={() => choose(new Set(areAll ? [] : vms.map(({ uuid }) => uuid)))}
            />
            <span class="unseen">Select all</span>
          </label>
        </div>
        {COLUMNS.filter(({ id }) => id !== "host" || !cluster.isAlone).map(({ id, title }) => (
          <div
            key={id}
            role="columnheader"
            class={id}
            aria-sort={sort === id ? "ascending" : sort === `-${id}` ? "descending" : undefined}
          >
            <button type="button" onClick={() => setParameter("sort", sort === id ? `-${id}` : id)}>
              {title}
            </button>
          </div>
        ))}
        <div role="columnheader" class="disks">Disks</div>
        <div role="columnheader" class="load">CPU</div>
        <div role="columnheader" class="uptime">Uptime</div>
        <div role="columnheader" class="backup">Last backup</div>
        <div role="columnheader" class="address">Address</div>
        <div role="columnheader" class="tags">Tags</div>
        <div role="columnheader" class="quick">
          <span class="unseen">Actions</span>
        </div>
      </div>
      <div
        role="rowgroup"
        style={{ height: `${lines.length * ROW_PX}px`, paddingTop: `${first * ROW_PX}px` }}
      >
        {visible.map((vm, at) =>
          isGroup(vm)
            ? (
              <GroupRow
                key={vm.id}
                group={vm}
                number={first + at + 2}
                chosen={chosen}
                isCursor={vm.id === cursor}
                select={toggleGroup}
                fold={fold}
              />
            )
            : (
              <Row
                key={vm.uuid}
                vm={vm}
                number={first + at + 2}
                isChosen={chosen.has(vm.uuid)}
                isCursor={vm.uuid === cursor}
                hostName={cluster.isAlone ? undefined : cluster.hostName(vm.host)}
                {...factsOf(vm)}
                load={loads(vm)}
                address={addressOf(vm)}
                activity={activityOf(vm.uuid) ?? (isAwaited(vm.uuid) ? "Waiting" : undefined)}
                context={`${cluster.isLive} ${cluster.mayOperate(vm)} ${whyNoStart(vm)}`}
                toggle={toggle}
              />
            )
        )}
      </div>
    </div>
  );
}

/** In whole minutes, so that rows are rarely drawn again. */
function since(time: number): string {
  const ms = cluster.now - time;
  return ms < 60_000 ? "<1m" : span(ms - ms % 60_000);
}

/** The rows that can be seen. If VMs come or go above them, the top one stays where it is. */
function useWindow(grid: { readonly current: HTMLElement | null }, lines: readonly ListLine[]) {
  const [, redraw] = useState(0);
  const view = ["q", "sort", "group"].map(parameter).join("\n");
  const canReorder = parameter("sort") !== "" || parameter("group") !== "";
  const shown = useRef({ view, index: 0, uuid: "", isAtTop: true });
  const last = shown.current;
  const isSameView = last.view === view;
  const place = !isSameView || last.isAtTop || idOf(lines[last.index]) === last.uuid
    ? last.index
    : lines.findIndex((line) => idOf(line) === last.uuid);
  // If the top row itself has gone, or has moved far because the order depends on its state, others stay.
  const shift = place < 0 || (canReorder && Math.abs(place - last.index) > 50) ? 0 : place - last.index;
  const index = isSameView ? Math.min(last.index + shift, Math.max(0, lines.length - 1)) : 0;
  const scrolled = () => {
    const top = grid.current?.scrollTop ?? 0;
    const index = Math.floor(top / ROW_PX);
    shown.current = { view, index, uuid: idOf(lines[index]) ?? "", isAtTop: top === 0 };
    redraw(index);
  };
  useLayoutEffect(() => {
    if (grid.current === null) return;
    if (isSameView && shift === 0) return void (last.uuid = idOf(lines[last.index]) ?? "");
    grid.current.scrollTop = isSameView ? grid.current.scrollTop + shift * ROW_PX : 0;
    scrolled();
  });
  const first = Math.max(0, index - SPARE_ROWS);
  return {
    first,
    visible: lines.slice(first, index + Math.ceil(innerHeight / ROW_PX) + SPARE_ROWS),
    scrolled,
  };
}

interface RowProps {
  readonly vm: VmRow;
  readonly number: number;
  readonly isChosen: boolean;
  readonly isCursor: boolean;
  /** A single host does not name itself. */
  readonly hostName: string | undefined;
  readonly disks: string;
  readonly warning: string | undefined;
  readonly uptime: string;
  readonly backup: string;
  readonly load: number | undefined;
  readonly address: string | undefined;
  readonly activity: string | undefined;
  /** All else of the cluster that the row depends on. */
  readonly context: string;
  readonly toggle: (uuid: string) => void;
}

const QUICK: readonly Action[] = [ACTIONS.screen, ACTIONS.start, ACTIONS.resume, ACTIONS.stop];

/** Most news are about other VMs, so a row is only drawn again if it has changed. */
class Row extends Component<RowProps> {
  override shouldComponentUpdate(next: RowProps): boolean {
    return (Object.keys(next) as (keyof RowProps)[]).some((key) =>
      key !== "toggle" && next[key] !== this.props[key]
    );
  }

  render() {
    const { vm, number, isChosen, isCursor, disks, load, uptime, backup, address, activity } = this.props;
    const { warning, hostName } = this.props;
    const { uuid, name } = vm;
    const open = ({ target }: MouseEvent) => {
      const isOnControl = target instanceof Element && target.closest("a, button, label");
      if (!isOnControl && getSelection()?.isCollapsed) go(`/ui/vms/${uuid}`);
    };
    return (
      <div
        id={`vm-${uuid}`}
        role="row"
        class={isCursor ? "cursor" : ""}
        aria-rowindex={number}
        aria-selected={isChosen}
        onClick={open}
      >
        <div role="gridcell" class="pick">
          <label>
            <input
              type="checkbox"
              tabIndex={-1}
              aria-label={`Select ${name}`}
              checked={isChosen}
              onChange={() => this.props.toggle(uuid)}
            />
          </label>
        </div>
        <div role="gridcell" class="name">
          <a href={`/ui/vms/${uuid}`} tabIndex={-1} title={name}>{name}</a>
          {warning && <span class="badge warn" role="img" aria-label={warning} title={warning} />}
        </div>
        <div role="gridcell" class="state">
          <VmState vm={vm} />
        </div>
        {hostName !== undefined && (
          <div role="gridcell" class="host">
            <span>{hostName}</span>
          </div>
        )}
        <div role="gridcell" class="vcpus">{vm.vcpus}</div>
        <div role="gridcell" class="memory">{vm.memory ? amount(vm.memory) : "–"}</div>
        <div role="gridcell" class="disks">{disks}</div>
        <div role="gridcell" class="load">{load === undefined ? "–" : `${Math.round(load * 100)} %`}</div>
        <div role="gridcell" class="uptime">{uptime}</div>
        <div role="gridcell" class="backup">{backup}</div>
        <div role="gridcell" class="address" title={address}>{address ?? "–"}</div>
        <div role="gridcell" class="tags">
          {activity ? <span class="activity">{activity}</span> : <TagValues custom={vm.customs} />}
        </div>
        <div role="gridcell" class="quick">
          {QUICK.filter((action) => targetsOf(action, [vm]).length > 0).map((action) => (
            <button
              key={action.label}
              type="button"
              class="quiet"
              tabIndex={-1}
              aria-label={`${action.label}: ${name}`}
              title={action.label}
              onClick={() => perform(action, [vm])}
            >
              <Icon name={action.icon} />
            </button>
          ))}
        </div>
      </div>
    );
  }
}
