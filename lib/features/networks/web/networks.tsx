// SPDX-License-Identifier: GPL-2.0-or-later
import { useProblemsColumn } from "../../../page/parts/object_problems.tsx";
import type { JSX } from "preact";
import { counted } from "../../../cli/output/human.ts";
import type { NetworkCheck } from "../../../model/api.gen.ts";
import { call, readTagged } from "../../../page/live/calls.ts";
import { shownFirst } from "../../../page/live/effects.ts";
import { useListed } from "../../../page/live/listed.ts";
import { parameter, setParameter } from "../../../page/live/location.ts";
import { flags } from "../../../page/parts/flags.ts";
import { showForm, showReport } from "../../../page/parts/form_dialog.tsx";
import { List, type Offer } from "../../../page/parts/list.tsx";
import { tell } from "../../../page/parts/overlays.tsx";
import { Badge, capitalised, VmLink } from "../../../page/parts/states.tsx";
import { confirmed, reveal, twoLines } from "../../../page/objects/common.tsx";
import { changed, countIn, itemsOf, NAME, orNone, parsed } from "../../../page/objects/values.ts";
import { NetType } from "../../../model/enums.ts";
import { networkOf } from "../../../model/network.ts";
import { useJson } from "../../../page/live/answers.ts";
import { ask } from "../../../page/live/api.ts";
import { Field, type FieldProps } from "../../../page/parts/forms.tsx";
import { hostChoices } from "../../../page/parts/host_choices.ts";
import { ChipsField } from "../../../page/widgets/chips.tsx";
import { advised } from "../../../page/parts/advice.tsx";

const DRIVERS = { overlay: "Overlay", vlan: "VLAN", bridge: "Existing bridge" };

const ROUTED = { "": "Nothing", "ipv4": "IPv4", "ipv6": "IPv6", "ipv4,ipv6": "IPv4 and IPv6" };

export const ADD_NETWORK: Offer = { label: "Add network", may: "admin", run: () => edit() };

export function Networks(): JSX.Element {
  const { value, error } = useListed("GET /networks", {});
  const problems = useProblemsColumn<{ readonly name: string }>(({ name }) => `networks/${name}`);
  const opened = value?.items.find(({ name }) => name === parameter("network"))?.name;
  return (
    <>
      <List
        title="Managed networks"
        rows={value?.items}
        error={error}
        name={({ name }) => name}
        empty="No managed networks yet. VMs can also use the hosts' own bridges."
        columns={[
          ["Name", ({ name }) => name],
          ["Type", ({ driver, vlan, uplink, nat, routed }) =>
            twoLines(
              `${DRIVERS[driver]} ${vlan || ""}`,
              driver !== "overlay" ? uplink : nat ? "With NAT" : routed?.length ? "Routed" : "Isolated",
            )],
          ["Subnets", ({ subnet, subnet6 }) => twoLines(subnet || !subnet6 && "Not managed", subnet6)],
          ["MTU", ({ mtu }) => mtu],
          problems,
        ]}
        actions={[ADD_NETWORK]}
        rowActions={({ name, subnet, subnet6 }) => [
          { label: "Addresses", may: !!(subnet || subnet6), run: () => setParameter("network", name) },
          confirmed("Check", name, {
            call: call("POST /networks/{name}/check", { name }),
            words: ["network", "check", name],
            effects: [
              "The hosts send test frames to each other.",
              "A host that reaches no other gets no VMs of this network until it passes a check.",
            ],
            done: "",
            after: ({ result }) => showFindings(name, result),
          }),
          { label: "Edit", may: "admin", run: () => edit(name) },
          confirmed("Delete", `network ${name}`, {
            isDangerous: true,
            call: call("DELETE /networks/{name}", { name }),
            words: ["network", "delete", name],
            effects: ["It is removed from all hosts."],
            done: `Network ${name} was deleted.`,
          }),
        ]}
      />
      {opened && (
        <div key={opened} ref={reveal}>
          <Addresses name={opened} />
        </div>
      )}
    </>
  );
}

function Addresses({ name }: { readonly name: string }): JSX.Element {
  const { value, error } = useListed("GET /networks/{name}/addresses", { name });
  return (
    <List
      title={`Addresses in ${name}`}
      rows={value?.items}
      error={error}
      name={({ name, mac, addresses }) => `${name} ${mac} ${addresses}`}
      empty="No addresses are assigned."
      columns={[
        ["VM", ({ vm }) => <VmLink uuid={vm} />],
        ["MAC", ({ mac }) => mac],
        ["Addresses", ({ addresses }) => addresses.join(", ")],
      ]}
    />
  );
}

function showFindings(name: string, { hosts, findings }: NetworkCheck): void {
  if (findings.length === 0) return tell("good", `${name} works on ${counted(hosts, "host")}.`);
  showReport(
    `Check of ${name}`,
    <ul class="steps">
      {findings.map(({ from, to, message }, at) => (
        <li key={at}>
          <p>{twoLines(to ? `${from} to ${to}` : from, advised(capitalised(message)))}</p>
          <Badge tone="bad" text="Failed" />
        </li>
      ))}
    </ul>,
  );
}

/** Suggests the devices of one host. The dry run tells whether all hosts have the chosen one. */
function DeviceField({ isBridge, ...props }: FieldProps & { readonly isBridge: boolean }): JSX.Element {
  const uuid = hostChoices()[0]?.[0];
  const { items = [], uplinks = [] } =
    useJson("GET /hosts/{uuid}/networks", uuid ? { uuid } : undefined).value ?? {};
  const bridges = items.filter((net) => net.nettype === NetType.bridge && !networkOf(net));
  return <Field {...props} suggestions={[...isBridge ? [] : uplinks, ...bridges.map(({ name }) => name)]} />;
}

const FIRST_DRIVERS = {
  overlay: "Private, with internet access",
  bridge: "Your LAN, by a bridge of the hosts",
};

/** The short form of a network. */
export function addFirstNetwork(): void {
  showForm({
    title: "Add a network",
    action: "Add network",
    initial: { name: "lan", driver: "overlay", uplink: "" },
    fields: ({ driver }) => [
      { ...NAME, isHalf: false },
      { key: "driver", label: "Type", options: Object.entries(FIRST_DRIVERS) },
      driver === "bridge" && {
        key: "uplink",
        label: "Bridge",
        isRequired: true,
        hint: "The device's name on the hosts",
        widget: (props) => <DeviceField {...props} isBridge />,
      },
    ],
    plan: ({ name, uplink }) => ({
      call: call("POST /networks/{name}", { name, body: uplink ? { driver: "bridge", uplink } : {} }),
      words: ["network", "create", name, ...flags({ bridge: uplink })],
      effects: [
        uplink
          ? `VMs on ${name} are in the network of ${uplink}, and get their addresses from its DHCP server.`
          : `VMs on ${name} get addresses by themselves, and reach each other and the internet. Port forwards let others reach them.`,
      ],
      done: `Network ${name} was added.`,
    }),
  });
}

async function edit(old?: string): Promise<void> {
  const read = old ? await readTagged("GET /networks/{name}", { name: old }) : undefined, now = read?.value;
  const groups = (await ask("GET /firewalls")).items.map(({ name }) => name);
  const before = {
    name: old ?? "",
    driver: now?.driver ?? "overlay",
    vlan: "",
    subnet: "",
    subnet6: "",
    uplink: now?.uplink ?? "",
    mtu: `${now?.mtu ?? ""}`,
    range: now?.range ?? "",
    gateways: now?.gateways.join(", ") ?? "",
    dns: now?.dns.join(", ") ?? "",
    reach: now?.reach.join(", ") ?? "",
    users: now?.users.join(", ") ?? "",
    firewall: now?.firewall ?? "",
    routed: now?.routed?.toSorted().join() ?? "",
    forward_ports: now?.forward_ports?.join(", ") ?? "",
    nat_addresses: now?.nat_addresses?.join(", ") ?? "",
    nat: now?.nat ?? true,
    guard: now?.guard ?? true,
  };
  const rare = { isHalf: true, isAdvanced: !old };
  const list = { ...rare, widget: ChipsField };
  showForm({
    title: old ? `Edit network ${old}` : "Add a network",
    action: old ? "Save" : "Add network",
    initial: before,
    fields({ driver, nat }) {
      const isOverlay = driver === "overlay", placeholder = isOverlay ? "Automatic" : "Not managed";
      return [
        !old && NAME,
        !old && { key: "driver", label: "Type", isHalf: true, options: Object.entries(DRIVERS) },
        !isOverlay &&
        {
          key: "uplink",
          label: driver === "vlan" ? "Uplink" : "Bridge",
          isRequired: !old,
          isHalf: driver === "vlan",
          hint: "The device's name on the hosts",
          widget: (props) => <DeviceField {...props} isBridge={driver === "bridge"} />,
        },
        !old && driver === "vlan" && { key: "vlan", label: "VLAN ID", isRequired: true, isHalf: true },
        !old && { key: "subnet", label: "IPv4 subnet", placeholder, isHalf: true },
        !old && { key: "subnet6", label: "IPv6 subnet", placeholder, isHalf: true },
        isOverlay && { key: "nat", label: "Reach the internet through NAT" },
        isOverlay && nat && { key: "reach", label: "Private subnets that NAT may reach", ...list },
        isOverlay && nat && { key: "nat_addresses", label: "Source addresses for NAT", ...list },
        !isOverlay && { key: "gateways", label: "Gateways", ...list },
        isOverlay && { key: "routed", label: "Route without NAT", options: Object.entries(ROUTED), ...rare },
        isOverlay && nat && { key: "forward_ports", label: "Ports that operators may forward", ...list },
        {
          key: "firewall",
          label: "Firewall group for all NICs",
          options: [...new Set(["", ...groups, before.firewall])].map((name) => [name, name || "None"]),
          ...rare,
        },
        { key: "dns", label: "DNS servers", ...list },
        { key: "range", label: "IPv4 range to assign", placeholder: "10.1.0.100-10.1.0.200", ...rare },
        { key: "mtu", label: "MTU", placeholder: old ? "Unchanged" : "Automatic", ...rare },
        {
          key: "users",
          label: "Scoped tokens that may use it",
          hint: "* is a wildcard.",
          widget: ChipsField,
          isAdvanced: !old,
        },
        { key: "guard", label: "Drop spoofed MACs, addresses and DHCP replies", isAdvanced: !old },
      ];
    },
    plan(v) {
      const edits = changed(before, v),
        { name } = v,
        { driver, uplink, subnet, subnet6, range, nat, guard, firewall } = edits;
      const [gateways, dns, reach, users, routed, forward_ports] =
        (["gateways", "dns", "reach", "users", "routed", "forward_ports"] as const).map((key) =>
          parsed(edits, key, itemsOf)
        );
      const nat_addresses = parsed(edits, "nat_addresses", itemsOf);
      const same = { vlan: countIn(edits, "vlan"), mtu: countIn(edits, "mtu"), subnet, subnet6, nat, guard };
      const body = {
        ...same,
        driver,
        uplink,
        range,
        gateways,
        dns,
        reach,
        users,
        firewall,
        routed,
        forward_ports,
        nat_addresses,
      };
      const words = flags({
        [v.driver === "vlan" ? "uplink" : "bridge"]: orNone(uplink),
        ...same,
        "range": orNone(range),
        "gateway": orNone(gateways),
        "dns": orNone(dns),
        "reach": orNone(reach),
        "user": orNone(users),
        "firewall": orNone(firewall),
        "routed": orNone(routed),
        "forward-ports": orNone(forward_ports),
        "nat-address": orNone(nat_addresses),
        "no-nat": nat === false,
        "no-guard": guard === false,
      });
      const created = {
        overlay: "All hosts get a private network with DHCP and DNS.",
        vlan: `All hosts get a bridge for VLAN ${v.vlan} on ${v.uplink}.`,
        bridge: `VMs on this network join the hosts' bridge ${v.uplink}.`,
      };
      return {
        call: old
          ? shownFirst(call("PUT /networks/{name}", { name, body }, read?.etag))
          : call("POST /networks/{name}", { name, body }),
        words: ["network", old ? "update" : "create", name, ...words],
        effects: [
          old ? "All hosts apply the changes at once." : created[v.driver],
          nat === false && !v.routed && "Its VMs cannot reach the internet.",
        ],
        done: `Network ${name} was saved.`,
      };
    },
  });
}
