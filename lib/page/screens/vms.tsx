// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { counted } from "../../cli/output/human.ts";
import type { SearchResult, SearchResults } from "../../model/api.gen.ts";
import { keysFor } from "../actions/actions.tsx";
import { ActionButtons } from "../actions/buttons.tsx";
import { useAnswer } from "../live/answers.ts";
import { ask, messageOf } from "../live/api.ts";
import { parameter, place, setParameter } from "../live/location.ts";
import type { VmRow } from "../live/messages.ts";
import { cluster, compareNames } from "../live/store.ts";
import { Empty, Heading } from "../parts/basics.tsx";
import { Icon } from "../parts/icon.tsx";
import { useKeys } from "../parts/keys.ts";
import { lazy } from "../parts/lazy.tsx";
import { take } from "../parts/list.tsx";
import { OperationState } from "../parts/states.tsx";
import { CreateButton } from "./home_parts.tsx";
import { addressIn, freeTextIn, parseSearch, type SearchFacts } from "./search.ts";
import { sorted, VmGrid } from "./vm_grid.tsx";
import { GroupChoice } from "./vm_group_controls.tsx";
import { Grouping, idOf, isGroup, type VmGroup } from "./vm_groups.ts";
import { IMPORT } from "./create_offers.tsx";
import { useSearch } from "../live/search.ts";

const STATES = [["", "All"], ["running", "Running"], ["off", "Off"], ["unknown", "Unknown"]] as const;
const STATE_FILTER = /(^|[\s,]+)state=([^\s,]*)/;
/** A search by address makes every host ask its guests. */
const ADDRESSES_MS = 60_000;
const RESULTS_MAX = 10_000;

const StartOrder = lazy(async () => (await import("./start_order.tsx")).StartOrder);

export function VmsScreen(): JSX.Element {
  return parameter("view") === "start-order" ? <StartOrder /> : <VmList />;
}

/** The list of VMs, with its search and the actions for those that are chosen. */
function VmList() {
  const search = parameter("q");
  const [chosen, choose] = useState<ReadonlySet<string>>(new Set());
  const [cursor, setCursor] = useState<string>();
  const input = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => {
    if (place.value.hash === "#search") input.current?.focus();
  }, []);
  const addresses = useAnswer(addressIn(search) && "addresses", async (signal) => {
    const { items } = await ask("GET /vms", { query: { addresses: true }, signal });
    return new Map(items.map(({ uuid, fields }) => [uuid, fields.addresses ?? []]));
  }, { everyMs: ADDRESSES_MS });
  const results = useSearch(freeTextIn(search), RESULTS_MAX);
  const foundByHosts = new Set(results.value?.items.filter(isForList).map(({ uuid = "" }) => uuid));
  const gap = results.error
    ? `notes and networks: ${results.error}`
    : results.value?.missing.find(isOfVms)?.what;
  // A private scope has only its own VMs anyway.
  const seesOthers = cluster.isTeam && !cluster.link.user?.scope?.private;
  const isOwnOnly = seesOthers && parameter("owner") !== "all";
  const all = isOwnOnly ? cluster.vmsByName.filter((vm) => cluster.isOwn(vm)) : cluster.vmsByName;
  const { found, problem = addresses.isOutdated ? "Asking the guests…" : addresses.error } = find(
    all,
    search,
    { addresses: addresses.value, foundByHosts },
  );
  useLayoutEffect(() => {
    if (!parameter("import")) return;
    setParameter("import", "");
    take(IMPORT);
  }, [parameter("import")]);
  const grouping = useMemo(
    () =>
      Grouping.of(parameter("group"), { hostName: (uuid) => cluster.hostName(uuid), compare: compareNames }),
    [parameter("group")],
  );
  const lines = grouping?.linesOf(found) ?? found;
  const [, redraw] = useState({});
  const fold = (group: VmGroup): void => {
    grouping?.toggle(group);
    setCursor(group.id);
    redraw({});
  };
  const foldAll = (): void => {
    grouping?.toggleAll();
    setCursor(undefined);
    redraw({});
  };
  // Nothing is done with a VM that the search does not find.
  const selection = chosen.size === 0 ? [] : found.filter(({ uuid }) => chosen.has(uuid));
  const grid = () => document.getElementById("vms");
  useKeys({
    ...keysFor(() => selection.length > 0 ? selection : found.filter(({ uuid }) => uuid === cursor)),
    "ctrl+a": () => choose(new Set(found.map(({ uuid }) => uuid))),
    "Escape": chosen.size > 0 ? () => choose(new Set()) : undefined,
    "ArrowDown": () => grid()?.focus(),
  });
  const setSearch = (text: string) => {
    setParameter("q", text);
    choose(new Set());
    setCursor(undefined);
  };
  const leaveSearch = (event: KeyboardEvent) => {
    if (event.key !== "Enter" && event.key !== "ArrowDown") return;
    event.preventDefault();
    setCursor(idOf(lines.find((line) => !isGroup(line)) ?? lines[0]));
    grid()?.focus();
  };
  const state = STATE_FILTER.exec(search)?.[2] ?? "";
  const withState = (word: string) => `${search.replace(STATE_FILTER, "")} ${word && `state=${word}`}`.trim();
  const total = all.length;
  const count = found.length === total ? counted(total, "VM") : `${found.length} of ${total}`;
  const creations = cluster.underWay.filter(({ op, vm }) =>
    ["VmCreate", "VmLaunch", "BackupRestore"].includes(op) && !cluster.vms.has(vm)
  );
  return (
    <>
      <Heading title="Virtual machines" beside={<span class="muted">{count}</span>}>
        {total > 1 && <a class="button" href="/ui/vms?view=start-order">Start order</a>}
        <CreateButton />
      </Heading>
      <div class="row">
        <div class="search">
          <Icon name="search" />
          <input
            id="search"
            ref={input}
            type="search"
            aria-label="Search the VMs"
            aria-describedby="search-problem"
            placeholder="Name, tag, note, address or host=…"
            autocomplete="off"
            autocapitalize="off"
            spellcheck={false}
            value={search}
            onInput={({ currentTarget }) => setSearch(currentTarget.value)}
            onKeyDown={leaveSearch}
          />
        </div>
        {seesOthers && (
          <div class="segments" role="group" aria-label="Owner">
            <button type="button" aria-pressed={isOwnOnly} onClick={() => setParameter("owner", "")}>
              Mine
            </button>
            <button type="button" aria-pressed={!isOwnOnly} onClick={() => setParameter("owner", "all")}>
              All teams
            </button>
          </div>
        )}
        <div class="segments" role="group" aria-label="State">
          {STATES.map(([word, text]) => (
            <button
              key={word}
              type="button"
              aria-pressed={state === word}
              onClick={() => setSearch(withState(word))}
            >
              {text}
            </button>
          ))}
        </div>
        <GroupChoice />
        {grouping && (
          <button type="button" onClick={foldAll}>{grouping.areOpen ? "Collapse all" : "Expand all"}</button>
        )}
      </div>
      <div class="card list">
        <VmGrid
          vms={found}
          lines={lines}
          fold={fold}
          chosen={chosen}
          choose={choose}
          cursor={cursor}
          setCursor={setCursor}
        />
        <div id="search-problem" role="status">
          {found.length === 0 && (
            <Empty
              icon={total === 0 ? "vm" : "search"}
              title={total === 0
                ? "No VMs yet"
                : results.isOutdated && cluster.isLive
                ? "Searching…"
                : "No VM matches"}
            >
              {problem && <p>{problem}</p>}
            </Empty>
          )}
          {gap && <p class="bar hint">Not searched: {gap}.</p>}
        </div>
        {creations.slice(0, 3).map((operation) => (
          <p key={operation.id} class="bar">
            <span>
              Creating {cluster.otherNames.get(operation.vm) ?? "a VM"} on {cluster.hostName(operation.host)}
            </span>
            <OperationState operation={operation} />
          </p>
        ))}
        {selection.length > 0 && (
          <div class="bar chosen" role="group" aria-label="Selected VMs">
            <div class="row">
              <strong role="status">{selection.length} selected</strong>
              <button type="button" class="link" onClick={() => choose(new Set())}>Clear selection</button>
            </div>
            <ActionButtons vms={selection} />
          </div>
        )}
      </div>
    </>
  );
}

/** A whole address must not select the longer ones too, so the list matches addresses itself. */
function isForList({ kind, field }: SearchResult): boolean {
  return kind === "vm" && field !== "address";
}

function isOfVms({ host }: SearchResults["missing"][number]): boolean {
  return host !== undefined;
}

function find(
  vms: readonly VmRow[],
  search: string,
  facts: SearchFacts,
): { readonly found: readonly VmRow[]; readonly problem?: string } {
  try {
    const hasTag = (tag: string) =>
      cluster.vmsByName.some(({ customs }) => customs.some(({ name }) => name === tag));
    const matches = parseSearch(search, cluster.hostsByName, { hasTag, ...facts });
    return { found: sorted(search === "" ? vms : vms.filter(matches)) };
  } catch (error) {
    return { found: [], problem: messageOf(error) };
  }
}
