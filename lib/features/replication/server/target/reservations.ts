// SPDX-License-Identifier: GPL-2.0-or-later
/** Tells the core which VMs are at a remote. */
import { unlessDefect } from "../../../../diagnostics/defect.ts";
import { parseDomainXml } from "../../../../domain_xml/parse.ts";
import { ifReadable } from "../../../../domain_xml/xml/if_readable.ts";
import { ignoring } from "../../../../model/error.ts";
import { identityOf } from "../../../../model/definition/remote_vm.ts";
import type { Reservation } from "../../../../registry/reservations.ts";
import { forEachConcurrently } from "../../../../std/concurrently.ts";
import { isSameData } from "../../../../std/json.ts";
import type { Replication } from "../../schema/objects.ts";
import type { Site } from "../common/site.ts";
import { ReplicaStore } from "./store.ts";

const PARALLEL = 8;

/** Reserves a VM that the remote has taken. Call it before the VM is deleted here. May be repeated. */
export async function reserveDeparted(site: Site, record: Replication): Promise<void> {
  const reservation = await reservationOf(site, record);
  await site.remoteVms.change(record.vm, (now) => now && !now.isReleased ? now : reservation);
}

/** Ends the reservation of a VM that belongs to this cluster again. */
export async function endReservation({ remoteVms }: Site, vm: string): Promise<void> {
  await remoteVms.change(vm, () => undefined);
}

/** Adds the name and addresses that a reserved VM has at the remote by now. */
export async function reserveLatest(
  { remoteVms }: Site,
  { vm, remote }: Replication,
  xml: string,
): Promise<void> {
  const entry = await remoteVms.entry(vm);
  if (entry?.remoteId !== remote || entry.isReleased) return;
  const latest = ifReadable(() => identityOf(parseDomainXml(xml).def));
  const { name, macs, addresses } = entry.latest ?? entry;
  if (latest === undefined || isSameData(latest, { name, macs, addresses })) return;
  await remoteVms.change(vm, (now) => now && { ...now, latest });
}

/** Makes the reservations match these roles, which versions up to 0.4 have stored without a reservation. */
export async function catchUp(site: Site, records: Iterable<Replication>): Promise<void> {
  const entries = site.remoteVms.cached;
  const behind = [...records].filter((record) => isBehind(entries.get(record.vm), record));
  await forEachConcurrently(PARALLEL, behind, async ({ vm }) => {
    await catchUpWith(site, vm).catch(unlessDefect(site.log, "cannot record where a VM is", { vm }));
  });
}

/** The same for one VM, by what the storage has now. */
export async function catchUpWith(site: Site, vm: string): Promise<void> {
  // In this order, a reservation that is made meanwhile is never judged by the role before it.
  const seen = await site.remoteVms.entry(vm);
  const record = await site.replications.of(vm);
  if (record === undefined || !isBehind(seen, record)) return;
  const next = seen ? undefined : await reservationOf(site, record);
  await site.remoteVms.change(vm, (now) => now?.since === seen?.since ? next : now);
}

function isBehind(entry: Reservation | undefined, { role, generation, remote }: Replication): boolean {
  if (entry) return role === "source" && (entry.remoteId === remote || entry.isReleased === true);
  // Only a promotion raises the generation, so such a replica is that of a VM which has been here.
  return role === "superseded" || role === "replica" && generation > 1;
}

async function reservationOf(site: Site, { vm, name, role, remote }: Replication): Promise<Reservation> {
  const { monitor, registry, inventory, remotes, clock } = site;
  // Beside a replica, a definition with its UUID can only be that of a twin.
  const xml = role === "replica"
    ? await replicaDefinition(site, vm).catch(ignoring("conflict"))
    : monitor.domain(vm)?.xml ?? (await registry.everywhere(vm))[0]?.xml;
  const def = ifReadable(() => xml === undefined ? undefined : parseDomainXml(xml).def);
  return {
    ...def ? identityOf(def) : { name, macs: [], addresses: [] },
    uuid: vm,
    remote: (await remotes.all(() => undefined)).values().find(({ id }) => id === remote)?.name ?? "",
    remoteId: remote,
    since: clock(),
    host: inventory.vm(vm)?.host ?? "",
    custom: def?.custom ?? [],
  };
}

/** That of the oldest point, which is the closest to what the VM had here. */
async function replicaDefinition(site: Site, vm: string): Promise<string | undefined> {
  const store = new ReplicaStore(site, vm);
  const [point] = (await store.read()).points;
  return point && await store.definition(point);
}
