// SPDX-License-Identifier: GPL-2.0-or-later
import { ifReadable } from "../domain_xml/xml/if_readable.ts";
import { parseSummary } from "../domain_xml/summary.ts";
import { Leases } from "../lease/leases.ts";
import { VirtxError } from "../model/error.ts";
import { mayHold } from "../model/lease.ts";
import { vmLeaseKey } from "../model/storage/lease_key.ts";
import { isBelow, SHARED_ROOT } from "../model/paths.ts";
import { isUuid } from "../model/uuid.ts";
import type { Tree } from "../posix/tree.ts";
import { HaRecords } from "../registry/ha_records.ts";
import { hostRecords } from "../registry/host_record.ts";
import { Registry } from "../registry/registry.ts";
import { RunningLists } from "../registry/running_lists.ts";
import { disksOf } from "../vm/ownership/registered_disks.ts";
import type { LostVm, RecoveryPlan } from "./plan.ts";
import { byName } from "../std/by_name.ts";

/** A VM in the registry. */
export interface FoundVm extends LostVm {
  /** The paths of its files on the shared storage. */
  readonly files: readonly string[];
  /** What is wrong with it, or was not restored with the storage. */
  readonly notes: readonly string[];
}

/** What a storage tells of the cluster that had it. Nothing proves it. */
export interface Survey {
  readonly hosts: RecoveryPlan["hosts"];
  readonly vms: readonly FoundVm[];
  /** How many changes and migrations were under way. Nobody finishes them. */
  readonly unfinished: number;
}

/**
 * Reads the hosts and VMs of a storage.
 * @param self the UUID of this host
 * @param earlier a recovery that was begun, and knows what ran before it
 */
export async function survey(tree: Tree, self: string, earlier: RecoveryPlan | undefined): Promise<Survey> {
  const registry = new Registry({ tree, hostUuid: self });
  const records = hostRecords(tree);
  const leases = new Leases({ tree, hostUuid: self });
  const protections = await new HaRecords({ tree }).all();
  const hosts: RecoveryPlan["hosts"] = [];
  const vms = new Map<string, FoundVm>();
  let unfinished = 0;
  for (const host of new Set([...await records.keys(), ...await registry.hosts()].filter(isUuid))) {
    const record = await unlessDamaged(records.read(host));
    const registered = await registry.of(host).list();
    if (record !== undefined && record.value === undefined && registered.length === 0) continue; // removed
    const hostName = record?.value?.def.name ?? host;
    hosts.push({ uuid: host, name: hostName });
    unfinished += await unfinishedOf(tree, host);
    const running = new Set(await unlessDamaged(new RunningLists(tree).read(host)));
    for (const uuid of registered) {
      const xml = await registry.of(host).skim(uuid) ?? "";
      const stored = protections.get(uuid)?.value;
      const protection = stored?.isDisabled ? undefined : stored;
      const holder = await unlessDamaged(leases.holder(vmLeaseKey(uuid)));
      const before = earlier?.vms.find((vm) => vm.uuid === uuid);
      const disks = await disksIn(tree, xml);
      // A VM whose disks were on its host is listed, too, and cannot start here.
      const hadGuest = (!!holder && mayHold(holder)) || (running.has(uuid) && disks.notes.length === 0);
      vms.set(uuid, {
        uuid,
        name: ifReadable(() => parseSummary(xml).name) ?? uuid,
        host: hostName,
        ran: before?.ran || (protection ? protection.desired === "running" : hadGuest),
        policy: protection?.policy ?? before?.policy,
        ...disks,
      });
    }
  }
  return { hosts: hosts.sort(byName), vms: [...vms.values()].sort(byName), unfinished };
}

async function disksIn(tree: Tree, xml: string): Promise<Pick<FoundVm, "files" | "notes">> {
  const disks = disksOf(xml);
  if (disks === undefined) return { files: [], notes: ["its definition cannot be read"] };
  const files: string[] = [], notes: string[] = [];
  for (const path of disks) {
    if (!isBelow(path, SHARED_ROOT)) notes.push(`${path} is not on this storage`);
    else if (await tree.files.lstat(path)) files.push(path);
    else notes.push(`${path} is missing`);
  }
  return { files, notes };
}

async function unfinishedOf(tree: Tree, host: string): Promise<number> {
  let count = 0;
  for (const name of await tree.directories(`xml/${host}`)) {
    if (name !== ".journal" && name !== ".migrations") continue;
    count += (await tree.files.names(tree.at(`xml/${host}/${name}`))).filter((file) => file.endsWith(".json"))
      .length;
  }
  return count;
}

/** A copy that was made while hosts wrote may have half a file. That must not hide all else. */
async function unlessDamaged<T>(reading: Promise<T>): Promise<T | undefined> {
  try {
    return await reading;
  } catch (error) {
    if (error instanceof VirtxError && !error.isDefect) return undefined;
    throw error;
  }
}
