// SPDX-License-Identifier: GPL-2.0-or-later
import { useLayoutEffect, useState } from "preact/hooks";
import { go, place } from "../live/location.ts";
import type { VmRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { addServer } from "../objects/add_server.tsx";
import { tabsOf } from "../objects/tabs.tsx";
import { commandText, vmWords } from "../parts/command_line.tsx";
import { Dialog } from "../parts/dialog.tsx";
import { Check } from "../parts/forms.tsx";
import { Icon, type IconName } from "../parts/icon.tsx";
import { areKeysOn, switchKeys } from "../parts/keys.ts";
import { isOffered, take } from "../parts/list.tsx";
import { closeDialog } from "../parts/overlays.tsx";
import type { Section } from "../parts/sections.ts";
import { ACTIONS, ALL_ACTIONS, commandOf, perform, targetsOf } from "./actions.tsx";
import { useManualHits } from "./manual_hits.ts";
import type { SearchHit } from "../manual/search.ts";
import type { SiteMap, WithSiteMap } from "../parts/feature.ts";
import type { SearchResult } from "../../model/api.gen.ts";
import { usePairedServers } from "../parts/paired_servers.ts";
import { useSearch } from "../live/search.ts";

const SHOWN_MAX = 9;

/** A VM's tabs with settings: the path, the title, and the words that find it. */
const SETTINGS_TABS = [
  [
    "options",
    "Options",
    "start at boot autostart order delay pxe cpu type pinning rate limits iops affinity deletion protection",
  ],
  ["cloud-init", "Cloud-init", "password ssh keys static ip address gateway dns packages"],
] as const;

interface Entry {
  readonly icon: IconName;
  readonly title: string;
  /** Other words that find it. */
  readonly keywords?: string;
  /** The tag, note or address by which it was found. */
  readonly match?: string;
  /** The command that does the same. */
  readonly words: () => readonly string[];
  readonly run: () => void;
}

function link(icon: IconName, title: string, path: string, ...words: readonly string[]): Entry {
  return { icon, title, words: () => words, run: () => go(`/ui/${path}`) };
}

/** All that can be done: first with the VM on the screen, then going somewhere, then with any VM. */
function* entries(words: readonly string[], siteMap: SiteMap): Generator<Entry> {
  const shown = cluster.vms.get(place.value.pathname.split("/")[3] ?? "");
  if (shown) yield* actionsOf(shown);
  if (cluster.may("operator")) yield link("plus", "Create a new VM", "vms/new", "vm", "create");
  yield link("cluster", cluster.isAlone ? "Overview" : "Cluster", "", "cluster", "status");
  yield link("vm", "VMs", "vms", "vm", "list");
  yield link("host", "Hosts", "hosts", "host", "list");
  yield link("operations", "Operations", "operations", "operation", "list");
  for (const vm of cluster.vmsByName) {
    yield { ...link("vm", vm.name, `vms/${vm.uuid}`), words: () => ["vm", "get", ...vmWords([vm])] };
  }
  for (const { name, uuid } of cluster.hostsByName) {
    yield link("host", name, `hosts/${uuid}`, "host", "get", name);
  }
  if (cluster.may("operator")) {
    yield { ...link("plus", "Import a VM", "vms?import=1", "vm", "import-ova"), keywords: "OVA VMDK disk" };
  }
  yield {
    ...link("start", "Start order", "vms?view=start-order"),
    keywords: "autostart boot shutdown delay",
  };
  const adding = addServer(siteMap);
  if (isOffered(adding)) {
    const keywords = "host node cluster join pair second remote vault";
    yield { icon: "plus", title: adding.label, keywords, words: () => [], run: () => take(adding) };
  }
  yield link("alert", "Problems", "", "problem", "list");
  for (const section of siteMap.sections) yield* entriesOf(section, siteMap);
  // 10,000 VMs have too many actions to try them all at each key.
  const labels = [...ALL_ACTIONS.map(({ label }) => label), "migrate", ...SETTINGS_TABS.flat(), "of"];
  const ofName = words.filter((word) => !labels.some((label) => label.toLowerCase().includes(word)));
  for (const vm of cluster.vmsByName) {
    if (vm !== shown && ofName.every((word) => vm.name.toLowerCase().includes(word))) yield* actionsOf(vm);
  }
}

function* entriesOf(section: Section, siteMap: SiteMap): Generator<Entry> {
  for (const { path, title, command, keywords, forms = [] } of tabsOf(section, siteMap)) {
    const name = title === section.title ? title : `${section.title}: ${title}`;
    const screen = link(section.icon, name, path, ...command.split(" "));
    yield { ...screen, keywords };
    for (const [offer, command] of forms.filter(([offer]) => isOffered(offer))) {
      yield {
        icon: "plus",
        title: offer.label,
        keywords: `new add create ${command} ${keywords}`,
        words: () => command.split(" "),
        run() {
          screen.run();
          take(offer);
        },
      };
    }
  }
}

function* actionsOf(vm: VmRow): Generator<Entry> {
  for (const action of ALL_ACTIONS) {
    if (targetsOf(action, [vm]).length === 0) continue;
    const title = `${action.label} ${vm.name}`;
    yield {
      icon: action.icon,
      title,
      keywords: action === ACTIONS.migrate ? "migrate" : "",
      words: () => commandOf(action, [vm]),
      run: () => perform(action, [vm]),
    };
  }
  for (const [path, title, keywords] of cluster.mayOperate(vm) ? SETTINGS_TABS : []) {
    const tab = link("settings", `${title} of ${vm.name}`, `vms/${vm.uuid}/${path}`);
    yield { ...tab, keywords, words: () => ["vm", "update", ...vmWords([vm])] };
  }
}

function find(text: string, siteMap: SiteMap): readonly Entry[] {
  const words = text.toLowerCase().split(/\s+/);
  const isWanted = ({ title, keywords = "" }: Entry) =>
    words.every((word) =>
      title.toLowerCase().includes(word) || ` ${keywords}`.toLowerCase().includes(` ${word}`)
    );
  return entries(words, siteMap).filter(isWanted).take(SHOWN_MAX).toArray();
}

/** For each kind of search result: its icon, its noun, and its screen. */
const RESULT_KINDS: Readonly<Record<SearchResult["kind"], readonly [IconName, string, string]>> = {
  vm: ["vm", "", "vms"],
  host: ["host", "", "hosts"],
  network: ["network", "Network", "networks/list"],
  firewall: ["shield", "Firewall group", "networks/firewall"],
  backup_job: ["archive", "Backup job", "backups/jobs"],
  snapshot_job: ["snapshot", "Snapshot job", "backups/snapshot-jobs"],
  image: ["disc", "Image", "storage/images"],
  deleted_vm: ["trash", "Deleted VM", "storage/trash"],
  snapshot: ["snapshot", "Snapshot", "backups/snapshots"],
  pool: ["storage", "Pool", "storage/pools"],
  backup_target: ["archive", "Backup target", "backups/targets"],
  vault: ["archive", "Vault", "backups/vaults"],
  remote: ["cluster", "Remote", "replication/remotes"],
  address_set: ["shield", "Address set", "networks/address-sets"],
  port_forward: ["network", "Port forward", "networks/forwards"],
  user: ["lock", "User", "access/users"],
  team: ["lock", "Team", "access/teams"],
  token: ["lock", "Token", "access/tokens"],
  secret: ["lock", "Secret", "settings/secrets"],
  preset: ["settings", "Preset", "settings/presets"],
  notification_target: ["alert", "Notification target", "settings/notifications"],
};

function resultEntry({ kind, name, uuid, trash, field, text }: SearchResult): Entry {
  const [icon, noun, screen] = RESULT_KINDS[kind];
  const isBackupOnly = kind === "deleted_vm" && trash === undefined;
  const path = isBackupOnly ? `backups/list?vm=${uuid}` : noun === "" ? `${screen}/${uuid}` : screen;
  return { ...link(icon, `${noun} ${name}`.trim(), path), ...field !== "name" && { match: text } };
}

/** Opens the manual in another tab, so that no input on the screen is lost. */
function manualEntry({ title, url }: SearchHit): Entry {
  return { icon: "help", title: `Manual: ${title}`, words: () => [], run: () => void open(url, "_blank") };
}

/** Finds objects, actions and pages of the manual by a few letters, and teaches their commands. */
export function Palette({ siteMap }: WithSiteMap) {
  usePairedServers();
  // What was found stays until the user types again. News must not change what Enter does.
  const [{ text, matches, at }, setState] = useState(() => ({ text: "", matches: find("", siteMap), at: 0 }));
  // The hosts' results and the manual's pages arrive later, so they come last.
  const search = useSearch(text, SHOWN_MAX);
  const results = search.value?.items.filter(({ kind }) => kind in RESULT_KINDS).map(resultEntry)
    .filter(({ title, match }) => match !== undefined || matches.every((one) => one.title !== title)) ?? [];
  const [unsearched] = search.value?.missing ?? [];
  const hasMore = (search.value?.total ?? 0) > SHOWN_MAX &&
    !!search.value?.items.some(({ kind }) => kind === "vm");
  const more = hasMore
    ? [link("search", "List all VMs that match", `vms?${new URLSearchParams({ q: text.trim() })}`)]
    : [];
  const found = [...matches, ...results, ...more, ...useManualHits(text).map(manualEntry)];
  useLayoutEffect(() => document.getElementById(`entry-${at}`)?.scrollIntoView({ block: "nearest" }), [at]);
  const choose = (entry: Entry | undefined) => {
    if (entry === undefined) return;
    closeDialog();
    entry.run();
  };
  const pressed = (event: KeyboardEvent) => {
    const step = { ArrowDown: 1, ArrowUp: found.length - 1 }[event.key];
    if (step === undefined && event.key !== "Enter") return;
    event.preventDefault();
    if (step === undefined) choose(found[at]);
    else setState({ text, matches, at: (at + step) % found.length || 0 });
  };
  return (
    <Dialog title="Find or do anything" kind="palette">
      <input
        type="text"
        role="combobox"
        aria-labelledby="dialog-title"
        aria-expanded={found.length > 0}
        aria-controls="entries"
        aria-activedescendant={found.length > 0 ? `entry-${at}` : undefined}
        placeholder="A name, tag, note or address, or what to do: “start web”"
        autocomplete="off"
        autocapitalize="off"
        value={text}
        onInput={({ currentTarget: { value } }) =>
          setState({ text: value, matches: find(value, siteMap), at: 0 })}
        onKeyDown={pressed}
      />
      <div id="entries" role="listbox" aria-label="Results" hidden={found.length === 0}>
        {found.map((entry, index) => (
          <div
            key={index}
            id={`entry-${index}`}
            role="option"
            aria-selected={index === at}
            onClick={() => choose(entry)}
          >
            <Icon name={entry.icon} />
            <span>{entry.title}{entry.match && <span class="hint">{entry.match}</span>}</span>
            {entry.words().length > 0 && <code>{commandText(entry.words())}</code>}
          </div>
        ))}
      </div>
      {found.length === 0 && (
        <p class="muted" role="status">{search.isOutdated ? "Searching…" : "Nothing matches."}</p>
      )}
      {unsearched && <p class="hint">Not searched: {unsearched.what}.</p>}
    </Dialog>
  );
}

const GENERAL = [
  ["Ctrl K", "Find or do anything"],
  ["/", "Search the VMs"],
  ["n", "New VM based on the current one"],
  ["1 – 4", "Cluster, VMs, Hosts, Operations"],
  ["↑ ↓", "Move in the list"],
  ["Enter", "Open the VM"],
  ["Space", "Select the VM"],
  ["Ctrl A", "Select all results"],
  ["Esc", "Clear the selection, or close"],
  ["?", "This list"],
];

/** Lists the keys, and lets the user switch them off. */
export function Shortcuts() {
  const [isOn, setOn] = useState(areKeysOn);
  const set = (value: boolean) => {
    switchKeys(value);
    setOn(value);
  };
  const ofActions = ALL_ACTIONS.flatMap(({ key, label }) =>
    key ? [[key === "X" ? "Shift X" : key, label]] : []
  );
  return (
    <Dialog title="Shortcuts" kind="wide">
      <div class="keys">
        {[GENERAL, ofActions].map((list, at) => (
          <dl key={at}>
            {list.map(([key, meaning]) => (
              <div key={key}>
                <dt>
                  <kbd>{key}</kbd>
                </dt>
                <dd>{meaning}</dd>
              </div>
            ))}
          </dl>
        ))}
      </div>
      <footer>
        <Check value={isOn} set={set}>Single keys are shortcuts</Check>
        <button type="button" onClick={closeDialog} autofocus>Close</button>
      </footer>
    </Dialog>
  );
}
