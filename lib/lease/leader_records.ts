// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { msg } from "../model/message.ts";
import { DEATH_PROOFS, type DeathProof, HOST_ID_MAX, type HostLease } from "../model/lease.ts";
import type { Files } from "../posix/files.ts";
import type { EngineHost } from "./engine.ts";

/** sanlock's leader record, at the beginning of a lease file (its src/ondisk.h: little endian). */
const RECORD = {
  magicAt: 0,
  ownerAt: 32,
  generationAt: 40,
  versionAt: 48,
  nameAt: 104,
  timestampAt: 152,
  /** The CRC-32C of all that comes before it. */
  checksumAt: 168,
  ioTimeoutAt: 174,
  bytes: 160,
  /** Behind the part that every record has. */
  writerAt: 176,
} as const;
/** The ballot of host n is in sector n + 1 of a lease (struct paxos_dblock). */
const BALLOT = { versionAt: 40, flagsAt: 52, released: 1 } as const;
const LEASE_MAGIC = 0x06152010;
/** The lockspace has such a record for each host: that of host n is in the nth sector. */
const HOST_MAGIC = 0x12212010;
export const SECTOR_BYTES = 512;
/** A revoked host lease has this and the proof in the place of the host's name. */
const REVOKED = "virtxd:dead:";

/**
 * Reads who holds a lease, on a host that is not in the lockspace. Only sanlock could tell whether the holder
 * is dead. So its state is `unknown` until it has left the lockspace or joined it again. An outdated cache of
 * the lockspace only shows it as a member for longer.
 *
 * @param paths the files of the lease and of the lockspace
 * @returns undefined if the lease is released
 * @throws VirtxError storage: the file is no lease
 */
export async function recordedHolder(
  files: Files,
  paths: { readonly lease: string; readonly lockspace: string },
): Promise<EngineHost | undefined> {
  const lease = recordIn(await files.readStart(paths.lease, RECORD.bytes), LEASE_MAGIC);
  if (lease === undefined) {
    const why = msg`lease "${paths.lease}" was not written by sanlock; check what it is, then remove it`;
    throw new VirtxError("storage", why);
  }
  if (lease.isReleased) return undefined;
  const { id, generation } = lease;
  const isListed = id >= 1 && id <= HOST_ID_MAX && (await files.lstat(paths.lockspace))?.isFile;
  const sectors = isListed ? await files.readStart(paths.lockspace, id * SECTOR_BYTES) : undefined;
  const host = sectors && recordIn(sectors.subarray((id - 1) * SECTOR_BYTES), HOST_MAGIC);
  const hasLeft = host &&
    (host.generation > generation || (host.generation === generation && host.isReleased));
  return { id, generation, state: hasLeft ? "left" : "unknown" };
}

/** The id of the host that has last taken a lease, even if it has released it. Undefined if none has. */
export async function lastOwnerId(files: Files, lease: string): Promise<number | undefined> {
  return recordIn(await files.readStart(lease, RECORD.bytes), LEASE_MAGIC)?.id || undefined;
}

/** Reads the sector of a host in the lockspace. Undefined if no host has ever had it. */
export function hostLeaseIn(sector: Uint8Array): HostLease | undefined {
  const record = recordIn(sector, HOST_MAGIC);
  if (record === undefined || record.id === 0) return undefined;
  const { id, generation, stamp } = record;
  const [name] = new TextDecoder().decode(sector.subarray(RECORD.nameAt, RECORD.timestampAt)).split("\0");
  const proof = stamp === 0n ? DEATH_PROOFS.find((proof) => name === REVOKED + proof) : undefined;
  const ioTimeoutS = new DataView(sector.buffer, sector.byteOffset).getUint16(RECORD.ioTimeoutAt, true);
  return { id, generation, ioTimeoutS, stamp, proof };
}

/**
 * The sector of a host as sanlock writes it when that host leaves: the timestamp is 0, so every lease of the
 * host can be taken. It also gets another name. A sanlock that lives after all then cannot renew, and ends
 * its guests.
 * @throws VirtxError storage: the sector is damaged, or of a format that is not known
 */
export function revoked(sector: Uint8Array, proof: DeathProof): Uint8Array {
  const bytes = sector.slice();
  const record = new DataView(bytes.buffer);
  if (record.getUint32(RECORD.checksumAt, true) !== checksumOf(bytes)) {
    throw new VirtxError("storage", msg`the host's record in sanlock's lockspace has a wrong checksum`);
  }
  bytes.fill(0, RECORD.nameAt, RECORD.timestampAt);
  new TextEncoder().encodeInto(REVOKED + proof, bytes.subarray(RECORD.nameAt));
  record.setBigUint64(RECORD.timestampAt, 0n, true);
  record.setUint32(RECORD.checksumAt, checksumOf(bytes), true);
  return bytes;
}

/** CRC-32C (RFC 3720 §12.1) as sanlock has it: it begins with ~1, and is not inverted at the end. */
function checksumOf(record: Uint8Array): number {
  let crc = ~1;
  for (const byte of record.subarray(0, RECORD.checksumAt)) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = crc >>> 1 ^ (crc & 1 ? 0x82f63b78 : 0);
  }
  return crc >>> 0;
}

function recordIn(bytes: Uint8Array, magic: number) {
  const record = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  if (record.byteLength < RECORD.bytes || record.getUint32(RECORD.magicAt, true) !== magic) return undefined;
  const stamp = record.getBigUint64(RECORD.timestampAt, true);
  return {
    id: Number(record.getBigUint64(RECORD.ownerAt, true)),
    generation: Number(record.getBigUint64(RECORD.generationAt, true)),
    stamp,
    isReleased: stamp === 0n,
  };
}

/**
 * Whether a lease is free although its leader record still names an owner. If two hosts ask at the same
 * instant, the loser may write that record for the winner. The winner then leaves it as it is when it
 * releases the lease, and only marks its own ballot. sanlock looks there when it acquires, but not when it is
 * asked for the owner.
 */
export async function isReleasedInBallot(files: Files, lease: string): Promise<boolean> {
  const leader = await sector(files, lease, 0);
  if (leader === undefined || leader.getBigUint64(RECORD.timestampAt, true) === 0n) return false;
  const owner = leader.getBigUint64(RECORD.ownerAt, true);
  if (owner < 1 || owner > HOST_ID_MAX || owner === leader.getBigUint64(RECORD.writerAt, true)) return false;
  const ballot = await sector(files, lease, Number(owner) + 1);
  return ballot !== undefined && (ballot.getUint32(BALLOT.flagsAt, true) & BALLOT.released) !== 0 &&
    ballot.getBigUint64(BALLOT.versionAt, true) === leader.getBigUint64(RECORD.versionAt, true);
}

/** Undefined if the file is too short. */
async function sector(files: Files, path: string, number: number): Promise<DataView | undefined> {
  const bytes = (await files.readStart(path, (number + 1) * SECTOR_BYTES)).subarray(number * SECTOR_BYTES);
  return bytes.length < SECTOR_BYTES ? undefined : new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}
