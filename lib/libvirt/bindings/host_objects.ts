// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostObject } from "../../domain_xml/host_objects.ts";
import { VirtxError } from "../../model/error.ts";
import { isUuid } from "../../model/uuid.ts";
import type { Connection } from "./connection.ts";
import { SecretUsage } from "./constants.ts";
import { cString } from "./memory.ts";

/**
 * virSecretLookupByUUID, virSecretLookupByUsage, virNWFilterLookupByName, virStoragePoolLookupByName: checks
 * that libvirt has an object to which a domain refers. Kinds that this version does not know pass.
 *
 * @throws VirtxError `refused` with libvirt's reason if it has none
 */
export async function requireObject(connection: Connection, { kind, name }: HostObject): Promise<void> {
  const { libvirt } = connection;
  const text = cString(name);
  if (kind === "storage pool") {
    const pool = await connection.pointer((c) => libvirt.virStoragePoolLookupByName(c, text));
    libvirt.virStoragePoolFree(pool);
  } else if (kind === "network filter") {
    const filter = await connection.pointer((c) => libvirt.virNWFilterLookupByName(c, text));
    libvirt.virNWFilterFree(filter);
  } else if (kind === "secret") {
    if (!isUuid(name)) throw new VirtxError("refused", "that is not a UUID");
    const uuid = Uint8Array.fromHex(name.replaceAll("-", ""));
    libvirt.virSecretFree(await connection.pointer((c) => libvirt.virSecretLookupByUUID(c, uuid)));
  } else {
    const usage = USAGES.get(kind);
    if (usage === undefined) return;
    const secret = await connection.pointer((c) => libvirt.virSecretLookupByUsage(c, usage, text));
    libvirt.virSecretFree(secret);
  }
}

const USAGES: ReadonlyMap<string, number> = new Map([
  ["volume secret", SecretUsage.volume],
  ["ceph secret", SecretUsage.ceph],
  ["iscsi secret", SecretUsage.iscsi],
]);
