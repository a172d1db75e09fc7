// SPDX-License-Identifier: GPL-2.0-or-later
import type { ComponentChildren, JSX } from "preact";
import { outcomeText } from "../model/fence_outcome.ts";
import { displayName } from "../../../model/access/principal.ts";
import { span } from "../../../cli/output/human.ts";
import { parseDuration } from "../../../cli/output/units.ts";
import type { FenceDeviceListItem, HaHost } from "../../../model/api.gen.ts";
import { messageAt, type MessageLike, msg } from "../../../model/message.ts";
import { ask } from "../../../page/live/api.ts";
import { call, readTagged, unlessChanged } from "../../../page/live/calls.ts";
import { useListed } from "../../../page/live/listed.ts";
import type { HostRow } from "../../../page/live/messages.ts";
import { cluster } from "../../../page/live/store.ts";
import { Ago, Note } from "../../../page/parts/basics.tsx";
import { flags } from "../../../page/parts/flags.ts";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import { List, type Offer } from "../../../page/parts/list.tsx";
import { Badge, capitalised, HostBadge, HostLink, type Tone, VmLink } from "../../../page/parts/states.tsx";
import { confirmed, dateText, twoLines } from "../../../page/objects/common.tsx";
import { onHosts } from "../../../page/objects/on_hosts.ts";
import { parsed } from "../../../page/objects/values.ts";
import { AddressField, type Scheme } from "../../../page/widgets/address.tsx";
import { DurationField } from "../../../page/widgets/units.tsx";
import { Advice, advised } from "../../../page/parts/advice.tsx";

/** All other states are faults. */
const TONES: Readonly<Record<string, Tone>> = {
  active: "good",
  running: "good",
  stopped: "off",
  maintenance: "warn",
  waiting: "warn",
  starting: "busy",
};

const FENCE_DEVICES: readonly Scheme[] = [
  { prefix: "redfish://", title: "BMC with Redfish", example: "bmc1.example.org" },
  { prefix: "ipmi://", title: "BMC with IPMI", example: "bmc1.example.org" },
  { prefix: "rbd://", title: "Ceph blocklist", example: "The pool's name" },
];

export const FREEZE: Offer = {
  label: "Freeze HA",
  may: "admin",
  run: () =>
    showForm({
      title: "Freeze high availability",
      action: "Freeze",
      initial: { for: "1h", reason: "" },
      fields: () => [
        {
          key: "for",
          label: "Duration",
          issue: "seconds",
          isRequired: true,
          hint: "At most 7 days",
          widget: DurationField,
        },
        { key: "reason", label: "Reason" },
      ],
      plan(v) {
        const ms = parsed(v, "for", (text) => parseDuration(text, "")) ?? 0;
        return {
          call: call("PUT /ha/freeze", { body: { seconds: Math.ceil(ms / 1_000), reason: v.reason } }),
          words: ["ha", "freeze", ...flags(v)],
          effects: [
            `No VM is restarted or fails over until ${dateText(cluster.now + ms)}.`,
            "A host that loses the storage still kills its guests.",
          ],
          done: "High availability is frozen.",
        };
      },
    }),
};

export const THAW: Offer = confirmed("Thaw HA", "now", {
  call: call("DELETE /ha/freeze", {}),
  words: ["ha", "thaw"],
  effects: ["VMs that were lost during the freeze are restarted."],
  done: "High availability has resumed.",
});

export function HighAvailability(): JSX.Element {
  const { value, error } = useListed("GET /ha", {}), { freeze, objection, hosts, vms } = value ?? {};
  const devices = useListed("GET /fence-devices", cluster.may("admin") ? {} : undefined);
  const deviceOf = ({ uuid }: HostRow) => devices.value?.items.find(({ host }) => host === uuid);
  return (
    <>
      <List
        title="Protected VMs"
        rows={vms}
        error={error}
        name={({ name, state }) => `${name} ${state}`}
        id={({ uuid }) => uuid}
        empty={value?.noleases ? "None." : "None. Enable high availability on a VM's overview."}
        columns={[
          ["VM", ({ uuid }) => <VmLink uuid={uuid} />],
          ["State", (vm) => stateOf(vm, "vm")],
          ["Host", ({ host }) => cluster.hostName(host)],
          [
            "Restarts on",
            ({ policy }) =>
              twoLines(policy.class === "home" ? "Its own host" : "Any host", `Priority ${policy.priority}`),
          ],
          [
            "Last restart",
            ({ restarted: last }) => last ? twoLines(<Ago time={last.at} />, advised(last.why)) : "Never",
          ],
        ]}
        actions={freeze ? [{ ...FREEZE, label: "Change freeze" }, THAW] : [FREEZE]}
      >
        {freeze && (
          <Note tone="warn">
            Frozen until {dateText(freeze.until)} by {displayName(freeze.by)}
            {freeze.reason && <span>: {freeze.reason}</span>}
          </Note>
        )}
        {value?.noleases && !objection && (
          <Note tone="warn">
            High availability needs leases, which this host lacks. To set them up, run{" "}
            <code>virtxd init --leases</code> as root on each host.
          </Note>
        )}
        {objection && <Note tone="bad">This host cannot restart VMs: {objection}</Note>}
      </List>
      <List
        title="Hosts"
        rows={cluster.hostsByName}
        error={devices.error}
        name={({ name }) => name}
        id={({ uuid }) => uuid}
        empty=""
        columns={[
          ["Host", ({ uuid }) => <HostLink uuid={uuid} />],
          ["State", (host) => {
            const judged = hosts?.find(({ uuid }) => uuid === host.uuid);
            return judged ? stateOf(judged, "host") : <HostBadge host={host} />;
          }],
          !!devices.value && ["Fence device", (host) => deviceCell(deviceOf(host))],
        ]}
        rowActions={(host) => devices.value ? fenceOffers(host, deviceOf(host)) : []}
      />
    </>
  );
}

function stateOf(item: HaHost, kind: "vm" | "host"): JSX.Element {
  const { uuid, name, state, why, next, nextin } = item;
  const when = nextin === undefined ? "" : `, in ${span(1_000 * nextin)}`;
  const then = next && msg`Next${when}: ${messageAt(item, "next")}`;
  const advice = (text?: MessageLike) => text && <Advice text={text} about={{ kind, name, uuid }} />;
  return twoLines(
    twoLines(<Badge tone={TONES[state] ?? "bad"} text={state} />, advice(capitalised(why))),
    advice(then),
  );
}

function deviceCell(device: FenceDeviceListItem | undefined): ComponentChildren {
  if (device === undefined) return "None";
  const { address, last } = device;
  return twoLines(
    address,
    last
      ? (
        <>
          <Ago time={last.at} />: {outcomeText(last)}
        </>
      )
      : "Not tested since it was set",
  );
}

function fenceOffers(host: HostRow, device: FenceDeviceListItem | undefined): readonly Offer[] {
  const { uuid, name } = host;
  const set: Offer = {
    label: "Set device",
    may: "admin",
    needsSecured: true,
    run: () => setDevice(host, device),
  };
  if (!device) return [set];
  const others = [...cluster.hosts.keys()].filter((one) => one !== uuid && cluster.answers(one));
  return [
    set,
    confirmed("Test device", `of ${name}`, {
      may: others.length > 0,
      // A BMC takes few sessions at a time.
      call: onHosts(
        others,
        1,
        (from) => call("POST /hosts/{uuid}/fence-device/test", { uuid, query: { from } }),
      ),
      words: ["host", "fence", "test", name],
      effects: ["Each other active host asks the device for the power state. Nothing is switched."],
      done: `All active hosts reach the fence device of ${name}.`,
    }),
    confirmed("Remove device", `of ${name}`, {
      isDangerous: true,
      call: call("DELETE /hosts/{uuid}/fence-device", { uuid }),
      words: ["host", "fence", "remove", name],
      effects: [`If ${name} fails, its VMs wait until their leases expire.`],
      done: `The fence device of ${name} was removed.`,
    }),
  ];
}

async function setDevice({ uuid, name }: HostRow, listed: FenceDeviceListItem | undefined): Promise<void> {
  const tagged = listed && await readTagged("GET /hosts/{uuid}/fence-device", { uuid });
  const old = tagged?.value;
  const { address = "", user = "", system = "", fingerprint = "", authority = "", poweron = false } = old ??
    {};
  const read = async () =>
    (await ask("GET /fence-devices")).items.map(({ last: _, ...device }) => device).find(({ host }) =>
      host === uuid
    );
  showForm({
    title: `Fence device of ${name}`,
    action: "Save",
    skipsDryRun: true,
    initial: { address, user, password: "", system, fingerprint, authority, poweron },
    fields: () => [
      {
        key: "address",
        label: "Address",
        isRequired: true,
        widget: (props) => <AddressField {...props} menuLabel="Type" schemes={FENCE_DEVICES} />,
      },
      { key: "user", label: "User", isRequired: true, isHalf: true },
      { key: "password", label: "Password", type: "password", isRequired: true, isHalf: true },
      {
        key: "fingerprint",
        label: "Certificate fingerprint",
        hint: "For Redfish. Save without it to see it.",
      },
      { key: "poweron", label: "Power the host on again after fencing" },
      {
        key: "authority",
        label: "CA certificate",
        rows: 2,
        hint: "Instead of a fingerprint",
        isAdvanced: true,
      },
      { key: "system", label: "System UUID", placeholder: uuid, isAdvanced: true },
    ],
    plan(v) {
      const [system, fingerprint, authority] = [v.system, v.fingerprint, v.authority].map((text) =>
        text || undefined
      );
      const body = { ...v, system, fingerprint, authority };
      const words = flags({
        user: v.user,
        system,
        fingerprint,
        ca: authority && "CA_FILE",
        "power-on": v.poweron,
      });
      return {
        call: unlessChanged(call("PUT /hosts/{uuid}/fence-device", { uuid, body }, tagged?.etag), old, read),
        words: ["host", "fence", "set", name, v.address, ...words],
        effects: [`The device is checked now. If ${name} fails, it is fenced, and its VMs restart sooner.`],
        done: `The fence device of ${name} was saved.`,
      };
    },
  });
}
