// SPDX-License-Identifier: GPL-2.0-or-later
import { isDeepStrictEqual } from "node:util";
import { VirtxError } from "../../model/error.ts";
import { type Hardware, NEUTRAL_HARDWARE, RESERVED_FIELDS } from "../../model/hardware.ts";

/** Whether a request has one of the {@link RESERVED_FIELDS}. Without one, it keeps them all. */
export function namesReserved(request: Hardware): boolean {
  return RESERVED_FIELDS.some((field) => request[field] !== undefined);
}

/**
 * Checks that a request with a limited token leaves those fields as they are.
 * @param id of the operation
 * @param before the VM that is changed or cloned. Empty for a new one
 * @throws VirtxError denied
 */
export function requireReservedKept(id: string, request: Hardware, before: Hardware): void {
  const changed = RESERVED_FIELDS.filter((field) =>
    request[field] !== undefined &&
    !isDeepStrictEqual(request[field], before[field] ?? NEUTRAL_HARDWARE[field])
  );
  if (changed.length === 0) return;
  const why = `a token for certain VMs cannot change ${
    changed.join(" or ")
  }, because that concerns other VMs`;
  throw new VirtxError("denied", `${id} is not allowed: ${why}`);
}
