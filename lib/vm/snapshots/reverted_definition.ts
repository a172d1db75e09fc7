// SPDX-License-Identifier: GPL-2.0-or-later
/** The definition that a revert gives a VM. Pure. */
import { withRemovedSettings } from "../../model/definition/settings.ts";
import { DiskDevice, DiskManagement } from "../../model/enums.ts";
import { disksHeldBy, presentPath } from "../../model/storage/retained_disks.ts";
import type { SnapshotRecord, SnapshotTree } from "../../model/storage/snapshot_tree.ts";
import { allDisks, type Disk, type Net, type Vmdef } from "../../model/vm.ts";
import { withEarlierFile } from "../../model/definition/former_paths.ts";
import { matchNets } from "../../model/definition/same_devices.ts";
import { networkOf } from "../../model/network.ts";

/** For a plain revert: a disk that has replaced one of the snapshot gives way to that again. */
export function withSnapshotDisks(
  now: Vmdef,
  { retained = {} }: SnapshotTree,
  snapshot: SnapshotRecord,
): Vmdef {
  const held = disksHeldBy(snapshot);
  return withDisks(
    now,
    allDisks(now).map((disk) => {
      const found = Object.entries(retained).find(([path, { id }]) => held.includes(path) && id === disk.id);
      if (found === undefined || held.includes(disk.path)) return disk;
      const [path, { man, prov }] = found;
      return withEarlierFile(disk, { path, man, prov });
    }),
  );
}

/**
 * The definition of a snapshot, with its disks where they are now. What identifies and protects the VM stays:
 * custom fields decide who owns it, and which jobs cover it.
 * @returns also the paths of the disks that neither the VM nor the snapshot has
 */
export function savedDefinition(
  now: Vmdef,
  then: Vmdef,
  tree: SnapshotTree,
  snapshot: SnapshotRecord,
): { readonly def: Vmdef; readonly missing: readonly string[] } {
  const missing: string[] = [];
  const disks = allDisks(then).flatMap((disk): Disk[] => {
    if (disk.device === DiskDevice.cdrom) return [disk];
    const held = presentPath(snapshot, disk.path);
    const attached = allDisks(now).find(({ id, path }) =>
      held === undefined ? id === disk.id : path === held
    );
    const found = attached ?? tree.retained?.[held ?? ""];
    if (found) {
      // After a restore, the VM has the same disk in another file.
      const present = attached ?? allDisks(now).find(({ id }) => id === found.id);
      const file = { path: attached?.path ?? held ?? "", man: found.man, prov: found.prov };
      const { path, man, prov } = present && !attached ? withEarlierFile(present, file) : file;
      // A revert must not silently take a disk out of the backups.
      const { skip_backup: _, keep, ...settings } = disk;
      return [{
        ...settings,
        ...present?.skip_backup && { skip_backup: true },
        path,
        id: found.id,
        man,
        prov,
        ...keep && man === DiskManagement.managed && { keep },
        ...present?.keep && { keep: true, label: present.label },
      }];
    }
    missing.push(disk.path);
    return [];
  });
  const { deletion_protection: _, fs_freeze: _earlier, ...hardware } = then;
  const kept = {
    name: now.name,
    custom: now.custom,
    nets: withPresentProtection(then.nets, now.nets),
    genid: then.genid && (now.genid || "auto"),
    ...now.fs_freeze === false && { fs_freeze: false },
  };
  return { def: withDisks({ ...hardware, ...kept }, disks), missing };
}

/** A revert must not open a NIC that somebody has filtered or disconnected since. */
function withPresentProtection(earlier: readonly Net[], present: readonly Net[]): readonly Net[] {
  const places = matchNets(present, earlier);
  return earlier.map((net, at) => {
    const current = present[places[at] ?? -1];
    if (current === undefined) return net;
    const { firewall, link } = current;
    const isFiltered = Boolean(firewall?.length);
    // Groups only filter on a managed network.
    if (isFiltered && networkOf(net) === undefined) return current;
    return { ...net, ...isFiltered && { firewall }, ...link === "down" && { link } };
  });
}

/** The request for exactly this definition, also for disks that take the place of others. */
export function asUpdate(def: Vmdef, now: Vmdef): Vmdef {
  const renamed = allDisks(now).map((disk) => ({
    ...disk,
    path: allDisks(def).find(({ id }) => id === disk.id)?.path ?? disk.path,
  }));
  return withRemovedSettings(def, withDisks(now, renamed));
}

/** The fields in which two definitions differ: memory.total, disks[0].bus. */
export function differingFields(one: unknown, other: unknown, field: string = ""): readonly string[] {
  if (typeof one !== "object" || typeof other !== "object" || !one || !other) {
    return one === other ? [] : [field];
  }
  const left = new Map(Object.entries(one));
  const right = new Map(Object.entries(other));
  if (Array.isArray(one) && left.size !== right.size) return [field];
  // A NIC or drive that was removed and added again only has another ID.
  return [...new Set([...left.keys(), ...right.keys()])].filter((key) => key !== "id" && key !== "origin")
    .flatMap((key) =>
      differingFields(
        left.get(key),
        right.get(key),
        Array.isArray(one) ? `${field}[${key}]` : field ? `${field}.${key}` : key,
      )
    );
}

export function withDisks(def: Vmdef, [osdisk = def.osdisk, ...disks]: readonly Disk[]): Vmdef {
  return { ...def, osdisk, disks };
}
