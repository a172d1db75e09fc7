// SPDX-License-Identifier: GPL-2.0-or-later
import { type LeaseHostState, LOCKSPACE } from "../model/lease.ts";
import type { EngineHost, LeaseFile, Place } from "./engine.ts";

/** The structs of <sanlock.h>. They have the same layout on x86_64 and aarch64. */

const NAME_BYTES = 48, PATH_BYTES = 1024;
/** struct sanlk_disk: the path, an offset, and padding. */
const DISK_BYTES = PATH_BYTES + 16;
const SPACE = { idAt: 48, flagsAt: 56, diskAt: 64 } as const;
const RESOURCE = { nameAt: 48, flagsAt: 120, disksAt: 124, diskAt: 128 } as const;
const HOST = { generationAt: 8, stampAt: 16, flagsAt: 28 } as const;

/** The sizes of struct sanlk_lockspace and struct sanlk_host. */
export const LOCKSPACE_BYTES = SPACE.diskAt + DISK_BYTES, HOST_BYTES = 32;

/** SANLK_LSF_ADD and SANLK_LSF_REM. */
const ADDING = 1, REMOVING = 2;
/** ALIGN1M and SECTOR512: the layout that the prototype expects, with room for 2000 hosts. */
const LAYOUT = 0x110;
/** By SANLK_HOST_FREE, _LIVE, _FAIL and _DEAD. */
const STATES: Readonly<Record<number, LeaseHostState>> = { 2: "left", 3: "live", 4: "failing", 5: "dead" };

/** struct sanlk_lockspace. With id 0 it is one to be formatted. */
export function lockspaceStruct(path: string, id: number): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(LOCKSPACE_BYTES);
  const view = new DataView(bytes.buffer);
  put(bytes, 0, NAME_BYTES, LOCKSPACE);
  view.setBigUint64(SPACE.idAt, BigInt(id), true);
  view.setUint32(SPACE.flagsAt, id === 0 ? LAYOUT : 0, true);
  put(bytes, SPACE.diskAt, PATH_BYTES - 1, path);
  return bytes;
}

/** struct sanlk_resource with one disk. */
export function resourceStruct({ key, path }: LeaseFile): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(RESOURCE.diskAt + DISK_BYTES);
  const view = new DataView(bytes.buffer);
  put(bytes, 0, NAME_BYTES, LOCKSPACE);
  put(bytes, RESOURCE.nameAt, NAME_BYTES, key);
  view.setUint32(RESOURCE.flagsAt, LAYOUT, true);
  view.setUint32(RESOURCE.disksAt, 1, true);
  put(bytes, RESOURCE.diskAt, PATH_BYTES - 1, path);
  return bytes;
}

/** Reads a struct sanlk_lockspace. Undefined if it is another lockspace than ours. */
export function placeIn(view: DataView): Place | undefined {
  const name = new TextDecoder().decode(new Uint8Array(view.buffer, view.byteOffset, NAME_BYTES));
  if (name.split("\0")[0] !== LOCKSPACE) return undefined;
  const flags = view.getUint32(SPACE.flagsAt, true);
  const phase = flags & ADDING ? "joining" : flags & REMOVING ? "leaving" : "joined";
  return { id: Number(view.getBigUint64(SPACE.idAt, true)), phase };
}

/** Reads a struct sanlk_host. */
export function hostIn(view: DataView): EngineHost {
  return {
    id: Number(view.getBigUint64(0, true)),
    generation: Number(view.getBigUint64(HOST.generationAt, true)),
    state: STATES[view.getUint32(HOST.flagsAt, true) & 0xf] ?? "unknown",
  };
}

/** The timestamp in a struct sanlk_host: seconds on that host's CLOCK_MONOTONIC. */
export function stampIn(view: DataView): number {
  return Number(view.getBigUint64(HOST.stampAt, true));
}

function put(bytes: Uint8Array, at: number, limit: number, text: string): void {
  const { read } = new TextEncoder().encodeInto(text, bytes.subarray(at, at + limit));
  if (read < text.length) throw new RangeError(`"${text}" is longer than the ${limit} bytes of sanlock`);
}
