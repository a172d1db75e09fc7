// SPDX-License-Identifier: GPL-2.0-or-later
import { leaseKey } from "../../lib/model/storage/lease_key.ts";
import type { SharedStorage } from "./shared_storage.ts";

/**
 * Writes the lease of a disk like `sanlock direct init` (3.8.5), or as it is while a host holds it. Returns
 * its file.
 * @param owner the holder's number in the lockspace; nobody holds it if this is omitted
 * @param vm the VM that the prototype names in it
 */
export async function writeLease(
  shared: SharedStorage,
  path: string,
  owner?: number,
  vm = "",
): Promise<string> {
  const key = leaseKey(path) ?? "";
  const bytes = new Uint8Array(1 << 20);
  const record = new DataView(bytes.buffer);
  record.setUint32(0, 0x06152010, true);
  record.setUint32(4, 0x00060004, true); // the version
  record.setUint32(12, 512, true);
  record.setBigUint64(16, 2000n, true); // the maximum number of hosts
  record.setBigUint64(24, 2000n, true);
  new TextEncoder().encodeInto("__VIRTX__DISKS__", bytes.subarray(56));
  new TextEncoder().encodeInto(key, bytes.subarray(104));
  new TextEncoder().encodeInto(vm, bytes.subarray(2002 * 512));
  if (owner !== undefined) {
    record.setBigUint64(32, BigInt(owner), true);
    record.setBigUint64(40, 1n, true);
    record.setBigUint64(48, 1n, true);
    record.setBigUint64(152, 12_345n, true); // on the holder's monotonic clock
  }
  await Deno.mkdir(shared.at(`/vms/lock/${key}`), { recursive: true });
  const file = shared.at(`/vms/lock/${key}/${key}`);
  await Deno.writeFile(file, bytes);
  return file;
}

/**
 * Writes sanlock's lockspace, which a host has joined so many times.
 * @param isMember whether the host has not left it since
 */
export async function writeLockspace(
  shared: SharedStorage,
  host: number,
  generation: bigint,
  isMember: boolean,
): Promise<void> {
  const bytes = new Uint8Array(1 << 20);
  const record = new DataView(bytes.buffer, (host - 1) * 512);
  record.setUint32(0, 0x12212010, true);
  record.setBigUint64(32, BigInt(host), true);
  record.setBigUint64(40, generation, true);
  record.setBigUint64(152, isMember ? 12_345n : 0n, true);
  await Deno.writeFile(shared.at("/vms/lock/__VIRTX__DISKS__"), bytes);
}
