// SPDX-License-Identifier: GPL-2.0-or-later
/** Compares a running guest with a definition, and plans how it gets a change. Pure: text in, data out. */
import { isDeepStrictEqual } from "node:util";
import type { PendingChange } from "../../model/live_edit.ts";
import { targetOf } from "../devices/disks.ts";
import { children, printXml, type XmlElement } from "../xml/element.ts";
import { keyOfLease } from "../devices/leases.ts";
import { type Difference, type LiveAction, type Machine, readMachine } from "./difference.ts";
import { changedDisk, controllersOf, DiskPlugs, disksOf } from "./disks.ts";
import { parseInterface } from "../parse_devices.ts";
import { fieldDifferences, immediateDifferences, onlineCount } from "./fields.ts";
import { changedInterface, interfacesOf, isolationSteps, lostInterface, newInterface } from "./interfaces.ts";
import { currentMiB, hasOtherMemory, MEMORY, otherMemory } from "./memory.ts";
import { Slots } from "./slots.ts";
import { allDisks } from "../../model/vm.ts";
import { isEmulated } from "../acceleration.ts";
import { readIsolation } from "../isolation.ts";

/**
 * The steps by which a guest follows a change of its definition, in their order: removals come first. Other
 * differences are left alone, such as devices that virsh has given to the guest. With `before` and `after`
 * swapped, the steps take back as much of the change as the guest has got.
 *
 * @param live the XML of the guest
 * @throws VirtxError `internal` if a document is not well-formed or not a `<domain>`
 */
export function planEdit(live: string, before: string, after: string): readonly Difference[] {
  const [old, wanted] = [readMachine(before), readMachine(after)];
  const guest = readMachine(live);
  const ignoresLinks = [old, wanted].some(({ domain }) => readIsolation(domain) !== undefined);
  const touched = new Set(Array.from(differences(old, wanted, { ignoresLinks }), ({ key }) => key));
  const steps = [...differences(guest, wanted, { only: touched, ignoresLinks })];
  if (ignoresLinks) steps.unshift(...isolationSteps(guest, wanted, new Set(steps.map(({ key }) => key))));
  // Only the definition has them.
  if (!isDeepStrictEqual(old.def.custom, wanted.def.custom)) {
    steps.push({ key: "custom", field: "custom", what: "change the custom fields", remedy: [] });
  }
  steps.push(...immediateDifferences(old.def, wanted.def));
  const isKeepChanged = allDisks(old.def).some(({ id, keep }) =>
    allDisks(wanted.def).some((disk) => disk.id === id && disk.keep !== keep)
  );
  if (isKeepChanged) {
    steps.push({ key: "keep", field: "disks", what: "change which disks outlive it", remedy: [] });
  }
  const isSkipChanged = allDisks(old.def).some(({ id, skip_backup }) =>
    allDisks(wanted.def).some((disk) => disk.id === id && disk.skip_backup !== skip_backup)
  );
  if (isSkipChanged) {
    steps.push({ key: "skip_backup", field: "disks", what: "change which disks are backed up", remedy: [] });
  }
  const devices = ({ def }: Machine) => ({ disks: allDisks(def), nets: def.nets });
  for (const [field, kind] of [["disks", "disks"], ["nets", "NICs"]] as const) {
    const isRenamed = devices(old)[field].some(({ id, label }) =>
      devices(wanted)[field].some((one) => one.id === id && one.label !== label)
    );
    if (isRenamed) {
      steps.push({ key: `names of ${field}`, field, what: `change the names of ${kind}`, remedy: [] });
    }
  }
  return steps;
}

/** What the next start of a guest changes. Throws as {@link planEdit}. */
export function pendingChanges(live: string, definition: string): readonly PendingChange[] {
  const guest: Machine = { ...readMachine(live), isGuest: true };
  const changes = [...differences(guest, readMachine(definition))].filter(({ isInternal }) => !isInternal)
    .map(({ field, what, device }) => ({ field, what, ...device ? { device } : {} }));
  if (isEmulated(live) === isEmulated(definition)) return changes;
  return [...changes, { field: "emulated", what: isEmulated(live) ? "run with KVM" : "run emulated" }];
}

/** The keys of what a guest has in another way than a definition says. Throws as {@link planEdit}. */
export function differingKeys(live: string, definition: string): ReadonlySet<string> {
  return new Set(Array.from(differences(readMachine(live), readMachine(definition)), ({ key }) => key));
}

/** Whether a guest has given up what an action has asked for. Other actions end with their call. */
export function hasEnded(action: LiveAction, live: string): boolean {
  const machine = readMachine(live);
  if (action.kind === "vcpus") return onlineCount(machine) <= action.count;
  return action.kind !== "detach" ||
    [disksOf, controllersOf, interfacesOf, leasesOf].every((of) => !of(machine).has(action.key));
}

/** The memory that a guest has now, in MiB. */
export function guestMemory(live: string): number {
  return currentMiB(readMachine(live));
}

/** libvirt's name for a disk of a guest, or undefined if the guest does not have it. */
export function guestTarget(live: string, path: string): string | undefined {
  const found = disksOf(readMachine(live)).get(`disk ${path}`);
  return found && targetOf(found.node);
}

interface Comparison {
  /** The keys that matter. By default all do. */
  readonly only?: ReadonlySet<string>;
  /** Leaves the links of NICs to {@link isolationSteps}. */
  readonly ignoresLinks?: boolean;
}

function* differences(
  live: Machine,
  wanted: Machine,
  { only, ignoresLinks: ignoresLink = false }: Comparison = {},
): Generator<Difference> {
  const matters = (key: string) => only?.has(key) ?? true;
  function lacking<T>(these: ReadonlyMap<string, T>, among: ReadonlyMap<string, T>) {
    return [...these].filter(([key]) => !among.has(key) && matters(key));
  }
  const slots = new Slots(live, wanted);
  const plugs = new DiskPlugs(live, wanted, slots);
  const [disks, wantedDisks] = [disksOf(live), disksOf(wanted)];
  const [nets, wantedNets] = [interfacesOf(live), interfacesOf(wanted)];
  const [leases, wantedLeases] = [leasesOf(live), leasesOf(wanted)];
  const ofDisk = (key: string): Pick<Difference, "device"> => ({ device: wantedDisks.get(key)?.disk.path });
  const ofNic = (node: XmlElement): Pick<Difference, "device"> => ({ device: parseInterface(node).mac });

  for (const [key, node] of lacking(nets, wantedNets)) yield lostInterface(key, node, slots);
  for (const [key, disk] of lacking(disks, wantedDisks)) yield plugs.remove(key, disk);
  // A guest has the lease of a disk for longer than the disk.
  for (const [key, node] of lacking(leases, wantedLeases)) yield lease(key, node, "detach");
  for (const [key, node] of lacking(wantedLeases, leases)) yield lease(key, node, "attach");
  for (const [key, disk] of lacking(wantedDisks, disks)) yield { ...plugs.add(key, disk), ...ofDisk(key) };
  for (const [key, node] of lacking(wantedNets, nets)) {
    yield { ...newInterface(key, node, slots), ...ofNic(node) };
  }

  const changes = [
    ...[...disks].flatMap(([key, disk]) =>
      [...changedDisk(key, disk, wantedDisks.get(key) ?? disk)].map((change) => ({
        ...change,
        ...ofDisk(key),
      }))
    ),
    ...[...nets].flatMap((
      [key, node],
    ) =>
      [
        ...changedInterface(key, node, wantedNets.get(key) ?? node, {
          isAskedFor: only !== undefined,
          ignoresLink,
        }),
      ].map((change) => ({ ...change, ...ofNic(node) }))
    ),
    ...fieldDifferences(live, wanted),
  ];
  yield* changes.filter(({ key }) => matters(key));
  // A guest that has ignored its balloon seems to have the right memory, but is still asked for less.
  if (only?.has(MEMORY) ?? hasOtherMemory(live, wanted)) yield otherMemory(live, wanted, slots);
}

function leasesOf({ devices }: Machine): ReadonlyMap<string, XmlElement> {
  return new Map(
    children(devices, "lease").flatMap((node) => {
      const key = keyOfLease(node);
      return key === undefined ? [] : [[`lease ${key}`, node] as const];
    }),
  );
}

function lease(key: string, node: XmlElement, kind: "attach" | "detach"): Difference {
  const remedy = [{ kind, xml: printXml(node), key }];
  return {
    key,
    field: "disks",
    what: `${kind} ${key}`,
    remedy,
    isRemoval: kind === "detach",
    isInternal: true,
  };
}
