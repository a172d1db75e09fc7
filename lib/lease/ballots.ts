// SPDX-License-Identifier: GPL-2.0-or-later
import { HOST_ID_MAX } from "../model/lease.ts";
import type { Files } from "../posix/files.ts";

const SECTOR_BYTES = 512;
/** sanlock's leader record, in the first sector of a lease (its src/leader.h: little endian). */
const LEADER = { ownerAt: 32, versionAt: 48, timestampAt: 152, writerAt: 176 } as const;
/** The ballot of host n is in sector n + 1 (struct paxos_dblock). */
const BALLOT = { versionAt: 40, flagsAt: 52, released: 1 } as const;

/**
 * Whether a lease is free although its leader record still names an owner. If two hosts ask at the same
 * instant, the loser may write that record for the winner. The winner then leaves it as it is when it
 * releases the lease, and only marks its own ballot. sanlock looks there when it acquires, but not when it is
 * asked for the owner.
 */
export async function isReleasedInBallot(files: Files, lease: string): Promise<boolean> {
  const leader = await sector(files, lease, 0);
  if (leader === undefined || leader.getBigUint64(LEADER.timestampAt, true) === 0n) return false;
  const owner = leader.getBigUint64(LEADER.ownerAt, true);
  if (owner < 1 || owner > HOST_ID_MAX || owner === leader.getBigUint64(LEADER.writerAt, true)) return false;
  const ballot = await sector(files, lease, Number(owner) + 1);
  return ballot !== undefined && (ballot.getUint32(BALLOT.flagsAt, true) & BALLOT.released) !== 0 &&
    ballot.getBigUint64(BALLOT.versionAt, true) === leader.getBigUint64(LEADER.versionAt, true);
}

/** Undefined if the file is too short. */
async function sector(files: Files, path: string, number: number): Promise<DataView | undefined> {
  const bytes = (await files.readStart(path, (number + 1) * SECTOR_BYTES)).subarray(number * SECTOR_BYTES);
  return bytes.length < SECTOR_BYTES ? undefined : new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}
