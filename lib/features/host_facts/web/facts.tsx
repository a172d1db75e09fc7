// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useRef } from "preact/hooks";
import { amount, span } from "../../../cli/output/human.ts";
import type { HostDevice, HostFacts } from "../../../model/api.gen.ts";
import { listed } from "../../../std/listed.ts";
import { ACTIONS, perform, targetsOf } from "../../../page/actions/actions.tsx";
import { type Answer, useAnswer } from "../../../page/live/answers.ts";
import { ask } from "../../../page/live/api.ts";
import { useListed } from "../../../page/live/listed.ts";
import type { HostRow } from "../../../page/live/messages.ts";
import { cluster } from "../../../page/live/store.ts";
import { twoLines } from "../../../page/objects/common.tsx";
import { addMapping } from "../../../page/objects/mappings.tsx";
import { Ago, Card, Note } from "../../../page/parts/basics.tsx";
import { Facts } from "../../../page/parts/facts.tsx";
import { List, type Offer } from "../../../page/parts/list.tsx";
import { Badge, capitalised, VmLink } from "../../../page/parts/states.tsx";
import { addressesOf, diskType, linkText, OUTDATED_ADVICE, runningVersion } from "../model/texts.ts";
import { advised } from "../../../page/parts/advice.tsx";

const REFRESH_MS = 30_000;

interface Props {
  readonly host: HostRow;
}

/** @param trigger fetches them again when it changes */
function useFacts({ uuid, version }: HostRow, trigger?: unknown): Answer<HostFacts> {
  return useAnswer(
    [uuid, version, cluster.answers(uuid), trigger],
    (signal) => ask("GET /hosts/{uuid}/facts", { uuid, signal }),
    { everyMs: REFRESH_MS },
  );
}

function whyUnknown(facts: HostFacts | undefined, field: keyof HostFacts | "all"): string | undefined {
  const reason = facts?.unknown.find((gap) => gap.field === field)?.reason;
  return reason && `Unknown: ${reason}.`;
}

/** The cards on a host's overview. */
export function System({ host }: Props): JSX.Element {
  // A VM leaves the list as soon as it has been migrated or restarted.
  const listedVms = useRef(new Set<string>()).current;
  const ends = cluster.latest.filter(({ vm, ended }) => ended > 0 && listedVms.has(vm)).map(({ ended }) =>
    ended
  );
  const { value: facts, error } = useFacts(host, Math.max(0, ...ends));
  for (const { uuid } of facts?.outdated ?? []) listedVms.add(uuid);
  const shown = (field: "kernel" | "libvirt" | "qemu") => facts?.[field] ?? whyUnknown(facts, field);
  return (
    <>
      <Card title="System">
        {facts
          ? (
            <Facts
              facts={{
                "Addresses": listed(addressesOf(facts)),
                "Uptime": facts.uptime !== undefined && span(facts.uptime * 1_000),
                "Kernel": shown("kernel"),
                "libvirt": shown("libvirt"),
                "QEMU": shown("qemu"),
                "Versions": whyUnknown(facts, "all"),
                "Outdated VMs": whyUnknown(facts, "outdated"),
              }}
            />
          )
          : <p class="bar muted" aria-busy={!error}>{error ?? "Loading…"}</p>}
      </Card>
      {!!facts?.outdated?.length && (
        <List
          title="VMs on an older QEMU"
          rows={facts.outdated}
          name={({ name }) => name}
          id={({ uuid }) => uuid}
          empty=""
          columns={[
            ["VM", ({ uuid }) => <VmLink uuid={uuid} />],
            ["QEMU", ({ qemu }) => runningVersion(qemu, facts)],
            ["Started", ({ started }) => <Ago time={started} />],
          ]}
          actions={facts.outdated.length > 1 ? renewals(facts.outdated, " all") : []}
          rowActions={(vm) => renewals([vm])}
        >
          <p class="muted">{OUTDATED_ADVICE}</p>
        </List>
      )}
    </>
  );
}

/** The actions that give VMs a new QEMU. */
function renewals(outdated: readonly { readonly uuid: string }[], suffix = ""): readonly Offer[] {
  const vms = outdated.flatMap(({ uuid }) => cluster.vms.get(uuid) ?? []);
  return [...cluster.hosts.size > 1 ? [ACTIONS.migrate] : [], ACTIONS.restart].map((action) => ({
    label: action.label + suffix,
    may: targetsOf(action, vms).length > 0,
    run: () => perform(action, vms),
  }));
}

export function Hardware({ host }: Props): JSX.Element {
  const { value: facts, error } = useFacts(host);
  const failure = error ?? whyUnknown(facts, "all");
  if (failure) return <Note tone="warn">{failure}</Note>;
  return (
    <>
      <List
        title="Network interfaces"
        rows={facts?.nics}
        error={whyUnknown(facts, "nics")}
        name={({ name }) => name}
        empty="None."
        columns={[
          ["Name", ({ name, mac }) => twoLines(name, mac)],
          ["Type", ({ kind, master }) => twoLines(kind, master && `Port of ${master}`)],
          ["Link", (nic) => capitalised(linkText(nic))],
          ["MTU", ({ mtu }) => mtu],
          ["Addresses", ({ addresses }) => addresses.join(", ") || "–"],
        ]}
      />
      <List
        title="Disks"
        rows={facts?.disks}
        error={whyUnknown(facts, "disks")}
        name={({ name, model, wwid }) => `${name} ${model} ${wwid}`}
        empty="None."
        columns={[
          ["Name", ({ name, wwid }) => twoLines(name, wwid)],
          ["Model", ({ model }) => model || "–"],
          ["Type", diskType],
          ["Size", ({ size }) => amount(size)],
          ["Used by", ({ uses }) => listed(uses) || "–"],
        ]}
      />
      <Devices host={host} facts={facts} />
    </>
  );
}

function Devices({ host, facts }: Props & { readonly facts: HostFacts | undefined }): JSX.Element {
  const mayList = facts !== undefined && cluster.may("operator");
  const mappings = useListed("GET /hosts/{uuid}/mappings", mayList ? { uuid: host.uuid } : undefined).value
    ?.items;
  const mappingOf = (device: HostDevice) => mappings?.find(({ source }) => source === device.source);
  const state = (device: HostDevice): JSX.Element => {
    const { problem, provides } = device;
    const mapping = mappingOf(device);
    if (problem) return twoLines("Not possible", advised(capitalised(problem)));
    if (mapping) return twoLines(`Mapped as ${mapping.name}`, advised(capitalised(mapping.problem ?? "")));
    if (provides.length > 0) return twoLines(<Badge tone="warn" text="Used by the host" />, listed(provides));
    return <Badge tone="good" text="Possible" />;
  };
  return (
    <List
      title="PCI and USB devices"
      rows={facts?.devices}
      error={whyUnknown(facts, "devices")}
      name={({ source, name }) => `${source} ${name}`}
      empty="None."
      columns={[
        [
          "Device",
          ({ name, kind, source, id, driver }) =>
            twoLines(name, [`${kind.toUpperCase()} ${source}`, id, driver].filter(Boolean).join(" · ")),
        ],
        ["IOMMU group", ({ iommugroup }) => iommugroup ?? "–"],
        ["Passthrough", state],
      ]}
      rowActions={(device) => [{
        label: "Map",
        may: !device.problem && !mappingOf(device) && "admin",
        run: () => addMapping(host.uuid, { device }),
      }]}
    />
  );
}
