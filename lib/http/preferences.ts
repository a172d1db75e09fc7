// SPDX-License-Identifier: GPL-2.0-or-later
import { invalidRequest } from "./body.ts";
import { ACCEPT_LOSSES, WAIT_IF_BUSY } from "./headers.ts";

/** The longest key. A UUID has 36 characters. */
const KEY_MAX = 200;
const KEY = /^[!-~]+$/;
/** A pattern for the header, for the documentation. See {@link readIdempotencyKey}. */
export const IDEMPOTENCY_KEY_PATTERN = `^("[!-~]{1,${KEY_MAX}}"|[!-~]{1,${KEY_MAX}})$`;
/** The longest accepted `wait`, in seconds. */
const WAIT_MAX_S = 60;

/** How a client wants a change to be answered (RFC 7240). */
export interface Preference {
  /** Whether to answer before the change is done. */
  readonly respondAsync: boolean;
  /** How long to wait for the change first, in milliseconds. */
  readonly waitMs: number;
  /** Whether to wait for a backup or other background work on the VM, instead of failing with vm_busy. */
  readonly waitsIfBusy: boolean;
  /** Whether the caller has confirmed what the change loses. */
  readonly acceptsLosses: boolean;
}

/**
 * Reads the header Prefer: `respond-async`, `wait=10` with it, `wait-if-busy` and `accept-losses`. Unknown
 * preferences are ignored (RFC 7240 §2).
 */
export function readPreference(headers: Headers): Preference {
  let respondAsync = false;
  let waitS = 0;
  let waitsIfBusy = false;
  let acceptsLosses = false;
  for (const part of (headers.get("prefer") ?? "").split(",")) {
    const [name = "", value = ""] = (part.split(";")[0] ?? "").split("=").map((text) => text.trim());
    if (name.toLowerCase() === "respond-async") respondAsync = true;
    if (name.toLowerCase() === WAIT_IF_BUSY) waitsIfBusy = true;
    if (name.toLowerCase() === ACCEPT_LOSSES) acceptsLosses = true;
    if (name.toLowerCase() === "wait" && /^"?\d{1,6}"?$/.test(value)) {
      waitS = Number(value.replaceAll('"', ""));
    }
  }
  return { respondAsync, waitsIfBusy, acceptsLosses, waitMs: Math.min(waitS, WAIT_MAX_S) * 1_000 };
}

/**
 * Reads the Idempotency-Key (draft-ietf-httpapi-idempotency-key-header), a quoted string. The quotes may be
 * missing.
 * @throws VirtxError invalid
 */
export function readIdempotencyKey(headers: Headers): string | undefined {
  const header = headers.get("idempotency-key");
  if (header === null) return undefined;
  const key = /^".*"$/.test(header) ? header.slice(1, -1) : header;
  if (KEY.test(key) && key.length <= KEY_MAX) return key;
  const message = `must be 1 to ${KEY_MAX} visible ASCII characters`;
  throw invalidRequest([{ field: "Idempotency-Key", message }]);
}

/**
 * Marks an item of a batch. Programs look for the note "completed" in its audit entries, also if it is so
 * quick that it has no entry of its own for its end.
 */
export const BATCH_ITEM = "batch-item";
