// SPDX-License-Identifier: GPL-2.0-or-later
/** A VM's Hardware, Network and Settings tabs: a row for each part, which leads to its form. */
import type { ComponentChildren, JSX } from "preact";
import { amount, counted } from "../../cli/output/human.ts";
import { requestsText } from "../../cli/views/guest_usage.ts";
import { fileName } from "../../model/definition/new_paths.ts";
import { DiskBus, DiskDevice, Firmware, NetModel, Runstate } from "../../model/enums.ts";
import { reachableAddresses } from "../../model/guest.ts";
import { allDisks, type Disk, isTag, type Net, vcpus } from "../../model/vm.ts";
import { wordOf } from "../../model/words.ts";
import { ACTIONS, offerOf } from "../actions/actions.tsx";
import type { TaggedVm } from "../actions/definitions.ts";
import { useJson } from "../live/answers.ts";
import { FIGURES_MS } from "../live/figures.ts";
import { useListed } from "../live/listed.ts";
import { go } from "../live/location.ts";
import type { VmRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { twoLines } from "../objects/common.tsx";
import { Icon, type IconName } from "../parts/icon.tsx";
import { List, type Offer, take } from "../parts/list.tsx";
import { Badge, capitalised } from "../parts/states.tsx";
import { cloudInitGroups } from "../settings/cloud_init.ts";
import { diskPart, nicPart, partPath, partsOf } from "../settings/hardware_parts.ts";
import { partOfChange } from "../settings/pending_parts.ts";
import type { SettingGroup } from "../settings/setting.ts";
import { groupsInScope } from "../settings/team_settings.ts";
import { nicTitle } from "./form_parts.tsx";
import { diskOffers, storageOffers } from "./vm_disks.tsx";
import type { PendingChange, VmIsolation } from "../../model/api.gen.ts";

interface Props {
  readonly vm: VmRow;
  readonly read: TaggedVm;
}

interface PartRow {
  readonly id: string;
  /** The name of its part, if that is not its ID. */
  readonly part?: string;
  readonly icon: IconName;
  readonly name: string;
  readonly summary: ComponentChildren;
  readonly details?: ComponentChildren;
  readonly use?: ComponentChildren;
  readonly offers: readonly Offer[];
}

function opening(label: string, vm: VmRow, tab: string, part: string): Offer {
  return { ...offerOf(ACTIONS.edit, vm), label, run: () => go(partPath(vm.uuid, tab, part)) };
}

function phrases(...all: readonly (string | false | 0 | undefined)[]): string {
  return all.filter(Boolean).join(" · ");
}

function PartList(
  { vm, read: { pending = [] }, title, rows, actions, error }: Props & {
    readonly title: string;
    readonly rows: readonly PartRow[];
    readonly actions: readonly Offer[];
    readonly error?: string | undefined;
  },
): JSX.Element {
  const waiting = Map.groupBy(pending, partOfChange);
  return (
    <List
      title={title}
      rows={rows}
      error={error}
      name={({ name }) => name}
      id={({ id }) => id}
      empty="None."
      filter={false}
      columns={[
        ["Name", ({ icon, name }) => (
          <span class="part-name">
            <Icon name={icon} />
            {name}
          </span>
        )],
        ["Configuration", ({ id, part = id, summary, details }) => (
          <>
            {twoLines(summary, details)}
            <PendingMark vm={vm} changes={waiting.get(part)} />
          </>
        )],
        rows.some(({ use }) => use) && ["Now", ({ use }) => use],
      ]}
      actions={actions}
      rowActions={({ offers }) => offers}
    />
  );
}

/** Says that a row shows what the guest only gets at its next start. */
function PendingMark(
  { vm, changes }: { readonly vm: VmRow; readonly changes: readonly PendingChange[] | undefined },
): JSX.Element | null {
  if (changes === undefined) return null;
  const restart = offerOf(ACTIONS.restart, vm);
  return (
    <p class="row pending">
      <Badge tone="warn" text="pending" />
      <span>{capitalised(changes.map(({ what }) => what).join("; "))}</span>
      {restart.may && (
        <button type="button" class="remedy" onClick={() => take(restart)}>Restart to apply</button>
      )}
    </p>
  );
}

export function Hardware({ vm, read }: Props): JSX.Element {
  const { uuid } = vm;
  const { def } = read;
  const { value: usage, error } = useListed("GET /vms/{uuid}/disks", { uuid });
  const isRunning = vm.runstate === Runstate.running;
  const metrics =
    useJson("GET /vms/{uuid}/metrics", isRunning ? { uuid } : undefined, { everyMs: FIGURES_MS }).value;
  const edit = (part: string): Offer => opening("Edit", vm, "hardware", part);
  const diskRow = (disk: Disk, at: number): PartRow => {
    const { path, label, iops, bandwidth } = disk;
    const offers = diskOffers({ vm, read }, disk);
    if (disk.device === DiskDevice.cdrom) {
      const summary = path ? "In a CD drive" : "Empty";
      return {
        id: `cd ${at}`,
        part: diskPart(disk),
        icon: "disc",
        name: fileName(path) || "CD drive",
        summary,
        details: path,
        offers: [...offers, edit("cd")],
      };
    }
    const space = usage?.items.find((one) => one.path === path);
    const requests = metrics?.disks.find((one) => one.path === path);
    const [reads, writes] = [requestsText(requests, "read"), requestsText(requests, "write")];
    const size = space?.size ?? disk.size;
    return {
      id: diskPart(disk),
      icon: "storage",
      name: label ?? fileName(path),
      summary: phrases(
        size && amount(size),
        wordOf(DiskBus, disk.bus),
        iops && `at most ${iops} IOPS`,
        bandwidth && `at most ${amount(bandwidth)}/s`,
        disk.readonly && "read-only",
        disk.skip_backup && "not backed up",
      ),
      details: path,
      use: space && twoLines(
        phrases(
          `${amount(space.physical)} on storage`,
          space.snapshots && `${amount(space.snapshots)} in snapshots`,
        ),
        phrases(reads && `Reads ${reads}`, writes && `Writes ${writes}`),
      ),
      offers: [...offers, edit(diskPart(disk))],
    };
  };
  const rows: readonly PartRow[] = [
    {
      id: "cpu",
      icon: "cluster",
      name: "Processor",
      summary: counted(def.cpudef.online ?? vcpus(def.cpudef), "vCPU"),
      details: phrases(
        `Type ${def.cpudef.model}`,
        def.cpudef.online && `up to ${vcpus(def.cpudef)} by hotplug`,
      ),
      offers: [edit("cpu")],
    },
    {
      id: "memory",
      icon: "keys",
      name: "Memory",
      summary: amount(def.memory.total),
      details: phrases(
        def.memory.hp && "In hugepages",
        def.memory.max && `Up to ${amount(def.memory.max)} by hotplug`,
      ),
      use: metrics?.guestmemory !== undefined && `${amount(metrics.guestmemory)} in use`,
      offers: [edit("memory")],
    },
    ...allDisks(def).map(diskRow),
    ...def.nets.map((net, at) => nicRow(vm, "hardware", net, at)),
    ...def.mappings?.length
      ? [{
        id: "passthrough",
        icon: "host" as const,
        name: "Passthrough",
        summary: def.mappings.join(", "),
        offers: [{ ...offerOf(ACTIONS.passthrough, vm), label: "Edit" }],
      }]
      : [],
    {
      id: "machine",
      icon: "settings",
      name: "Firmware",
      summary: [
        def.firmware === Firmware.uefi ? "UEFI" : "BIOS",
        def.secure_boot && "Secure Boot",
        def.tpm && "TPM 2.0",
      ]
        .filter(Boolean).join(", "),
      details: read.machine && `Machine ${read.machine}`,
      offers: [edit("machine")],
    },
  ];
  return (
    <PartList
      vm={vm}
      read={read}
      title="Devices"
      rows={rows}
      error={error}
      actions={[
        opening("Add disk", vm, "hardware", "new-disk"),
        opening("Add NIC", vm, "hardware", "new-nic"),
        { ...opening("Add CD drive", vm, "hardware", "cd"), isMinor: true },
        { ...offerOf(ACTIONS.passthrough, vm), label: "Add host device", isMinor: true },
        ...storageOffers({ vm, read }),
        { ...offerOf(ACTIONS.edit, vm), label: "Edit several devices", isMinor: true },
      ]}
    />
  );
}

function nicRow(vm: VmRow, tab: string, net: Net, at: number): PartRow {
  return {
    id: nicPart(net),
    icon: "network",
    name: net.label ?? `NIC ${at + 1}`,
    summary: nicTitle(net),
    details: phrases(net.mac, net.model !== undefined && wordOf(NetModel, net.model)),
    offers: [opening("Edit", vm, tab, nicPart(net))],
  };
}

export function Network(
  { vm, read, isolation }: Props & { readonly isolation: VmIsolation["state"] | undefined },
): JSX.Element {
  const { def } = read;
  const isRunning = vm.runstate === Runstate.running;
  const guest = useListed("GET /vms/{uuid}/guest", isRunning ? { uuid: vm.uuid } : undefined).value;
  const rows = def.nets.map((net, at) => ({
    ...nicRow(vm, "network", net, at),
    use: twoLines(
      isolation === "leaking"
        ? <Badge tone="bad" text="partly isolated" />
        : isolation === "isolated"
        ? <Badge tone="warn" text="isolated" />
        : net.link === "down"
        ? <Badge tone="warn" text="disconnected" />
        : <Badge tone={isRunning ? "good" : "off"} text="connected" />,
      guest && reachableAddresses(guest.interfaces, [net.mac]).join(", "),
    ),
  }));
  return (
    <PartList
      vm={vm}
      read={read}
      title="NICs"
      rows={rows}
      actions={[
        opening("Add NIC", vm, "network", "new-nic"),
        ...isolation === "connected" ? [{ ...offerOf(ACTIONS.isolate, vm), isDangerous: true }] : [],
      ]}
    />
  );
}

const SETTING_PARTS: readonly (readonly [part: string, icon: IconName])[] = [
  ["startup", "start"],
  ["placement", "migrate"],
  ["protection", "lock"],
  ["failures", "alert"],
  ["backups", "archive"],
];

export function Settings({ vm, read }: Props): JSX.Element {
  const { def } = read;
  const parts = partsOf(def);
  const inScope = (groups: readonly SettingGroup[]) => groupsInScope(groups, def, cluster.link.user?.scope);
  const edit = (part: string): Offer => opening("Edit", vm, "settings", part);
  const keys = [...parts.values()].flatMap(({ groups }) => groups).flatMap(({ settings }) => settings).map((
    { key },
  ) => key);
  const records = def.custom.filter((field) => !isTag(field) && !keys.includes(field.name))
    .map(({ name, value }) => `${capitalised(name.replace("virtx.", "").replaceAll("-", " "))}: ${value}`);
  const rows: readonly PartRow[] = [
    {
      id: "general",
      icon: "vm",
      name: "Name and description",
      summary: def.name,
      details: phrases(`UUID ${vm.uuid}`, ...records),
      offers: [edit("general")],
    },
    ...SETTING_PARTS.flatMap(([id, icon]) => {
      const { title = "", groups = [] } = parts.get(id) ?? {};
      if (inScope(groups).every(({ settings }) => settings.length === 0)) return [];
      const isUnset = groups.every(({ settings }) => settings.every(({ value }) => value === ""));
      if (id === "placement" && cluster.isAlone && isUnset) return [];
      return { id, icon, name: title, summary: summaryOf(groups), offers: [edit(id)] };
    }),
    {
      id: "cloud-init",
      icon: "serial",
      name: "Cloud-init",
      summary: summaryOf(cloudInitGroups(def)),
      offers: [{ ...edit(""), run: () => go(`/ui/vms/${vm.uuid}/cloud-init`) }],
    },
  ];
  const all: Offer = { ...edit(""), label: "Edit all options", run: () => go(`/ui/vms/${vm.uuid}/options`) };
  return <PartList vm={vm} read={read} title="Settings" rows={rows} actions={[all]} />;
}

/** The settings that have a value, one to a line. Long texts and secrets are only named. */
function summaryOf(groups: readonly SettingGroup[]): ComponentChildren {
  const lines = groups.flatMap(({ settings }) => settings).flatMap(({ label, value, control, options }) => {
    if (value === "" || control === "switch" && value === "no") return [];
    if (["switch", "lines", "password", "secret"].includes(control ?? "")) return label;
    return `${label}: ${options?.find(([key]) => key === value)?.[1] ?? value.replaceAll(/, ?/g, ", ")}`;
  });
  return lines.length > 0
    ? lines.map((line) => <p key={line}>{line}</p>)
    : <span class="muted">Not set</span>;
}
