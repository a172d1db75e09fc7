// SPDX-License-Identifier: GPL-2.0-or-later
/** Screens with what the hosts say that they enforce. */
import type { JSX } from "preact";
import type { FirewallStatus } from "../../../model/api.gen.ts";
import { useListed } from "../../../page/live/listed.ts";
import type { VmRow } from "../../../page/live/messages.ts";
import { twoLines } from "../../../page/objects/common.tsx";
import { Ago, Note } from "../../../page/parts/basics.tsx";
import { List, type ListProps } from "../../../page/parts/list.tsx";
import { Badge, capitalised, VmLink } from "../../../page/parts/states.tsx";
import { VERDICT_WORDS } from "../model/rules.ts";
import { messageAt } from "../../../model/message.ts";
import { Advice } from "../../../page/parts/advice.tsx";
import { Tile } from "../../../page/parts/tile.tsx";
import { STORED_MS } from "../../../page/screens/vm_tiles.tsx";

type Nic = FirewallStatus["nics"][number];

const DIRECTION_WORDS = { in: "Inbound", out: "Outbound" } as const;
const PROBLEMS_SHOWN = 5;

export function VmFirewall({ vm }: { readonly vm: VmRow }): JSX.Element {
  const { value, error } = useListed("GET /vms/{uuid}/firewall", { uuid: vm.uuid });
  const filtered = value?.nics.filter(({ state }) => state === "filtered") ?? [];
  return (
    <div class="stack">
      <Nics title="Firewall" rows={value?.nics} error={error} empty="No firewall group filters this VM." />
      {filtered.map(({ mac, rules, defaults }) => (
        <Rules
          key={mac}
          title={`Rules in force for ${mac}`}
          rows={defaults.flatMap(({ direction, action, packets }) => [
            ...rules.filter((rule) => rule.direction === direction),
            {
              direction,
              group: "",
              rule: `Anything else is ${VERDICT_WORDS[action]}`,
              description: "",
              packets,
            },
          ])}
        />
      ))}
      {filtered.length > 0 && (
        <List
          title="Recent blocked and logged packets"
          rows={value?.log.map((entry, at) => ({ ...entry, at })).reverse()}
          id={({ at }) => `${at}`}
          name={({ source, destination, port }) => `${source} ${destination} ${port}`}
          empty="None."
          columns={[
            ["Time", ({ ts }) => <Ago time={ts} />],
            ["Action", ({ direction, action }) => `${DIRECTION_WORDS[direction]}, ${VERDICT_WORDS[action]}`],
            ["From", ({ source }) => source],
            [
              "To",
              ({ destination, protocol, port }) =>
                twoLines(destination, port ? `${protocol}:${port}` : protocol),
            ],
            ["Rule", ({ group, rule }) => rule ? twoLines(rule, group) : "None matches"],
          ]}
        />
      )}
    </div>
  );
}

/** Whether the host filters all NICs of a VM. */
export function FirewallTile({ vm: { uuid } }: { readonly vm: VmRow }): JSX.Element {
  const { value, error } = useListed("GET /vms/{uuid}/firewall", { uuid }, STORED_MS);
  const nics = value?.nics ?? [];
  const states = new Set(nics.map(({ state }) => state));
  const [only = "open"] = states;
  const groups = new Set(nics.flatMap(({ groups }) => groups.map(({ name }) => name)));
  return (
    <Tile
      path={`/ui/vms/${uuid}/network`}
      title="Firewall"
      value={value && (states.size > 1 ? "Partial" : capitalised(only))}
      note={value && ([...groups].join(", ") || "No firewall group")}
      warning={error ? "Unknown" : nics.some(({ problem }) => problem) && "Its rules are not in force"}
    />
  );
}

export function GroupStatus({ name }: { readonly name: string }): JSX.Element {
  const { value, error } = useListed("GET /firewalls/{name}/status", { name });
  const missing = value?.missing.length ? `No answer from ${value.missing.join(", ")}.` : undefined;
  return (
    <>
      <Nics
        title={`VMs of ${name}`}
        rows={value?.nics}
        error={error ?? missing}
        empty="No VM has this group."
        withVms
      />
      {value && <Rules title={`Rules of ${name}`} rows={value.rules} />}
    </>
  );
}

function Nics(
  { withVms = false, ...list }: Pick<ListProps<Nic>, "title" | "rows" | "error" | "empty"> & {
    readonly withVms?: boolean;
  },
): JSX.Element {
  const problems = list.rows?.filter(({ problem }) => problem) ?? [];
  return (
    <List
      {...list}
      name={({ name, mac }) => `${name} ${mac}`}
      columns={[
        withVms && ["VM", ({ vm }) => <VmLink uuid={vm} />],
        ["MAC", ({ mac }) => mac],
        ["Network", ({ network, bridge }) => network || bridge],
        [
          "Groups",
          ({ groups }) => groups.map(({ name, origin }) => `${name} (${origin})`).join(", ") || "None",
        ],
        [
          "State",
          ({ state, problem }) => (
            <Badge
              tone={state === "filtered" ? "good" : problem ? "bad" : "warn"}
              text={state === "open" ? "Not filtered" : capitalised(state)}
            />
          ),
        ],
      ]}
    >
      {problems.slice(0, PROBLEMS_SHOWN).map((nic) => (
        <Note key={nic.problem} tone="warn">
          <Advice text={messageAt(nic, "problem")} about={{ kind: "vm", name: nic.name, uuid: nic.vm }} />
        </Note>
      ))}
    </List>
  );
}

function Rules(list: { readonly title: string; readonly rows: FirewallStatus["rules"] }): JSX.Element {
  return (
    <List
      {...list}
      name={({ direction, group, rule }) => `${direction} ${group} ${rule}`}
      empty="No rules, so only replies come in."
      columns={[
        ["Rule", ({ rule, description }) => twoLines(rule, description)],
        ["Direction", ({ direction }) => DIRECTION_WORDS[direction]],
        ["Group", ({ group }) => group],
        ["Packets", ({ group, packets }) => group || packets > 0 ? packets : ""],
      ]}
    />
  );
}
