// SPDX-License-Identifier: GPL-2.0-or-later
import { isDeepStrictEqual } from "node:util";
import { VirtxError } from "../../model/error.ts";
import { NEUTRAL_HARDWARE, RESERVED_FIELDS } from "../../model/hardware.ts";
import { allDisks, type Vmdef } from "../../model/vm.ts";

/**
 * Whether a request has a read-only disk or one of the {@link RESERVED_FIELDS}. If not, it keeps them all.
 */
export function namesReserved(request: Vmdef): boolean {
  return RESERVED_FIELDS.some((field) => request[field] !== undefined) ||
    allDisks(request).some(({ readonly }) => readonly);
}

/**
 * Checks that a request with a limited token leaves those fields as they are. It must not add a read-only
 * disk either, which may have the data of VMs that the token is not for.
 * @param id of the operation
 * @param before the VM that is changed or cloned. Undefined for a new one
 * @throws VirtxError denied
 */
export function requireReservedKept(id: string, request: Vmdef, before: Vmdef | undefined): void {
  const changed: string[] = RESERVED_FIELDS.filter((field) =>
    request[field] !== undefined &&
    !isDeepStrictEqual(request[field], before?.[field] ?? NEUTRAL_HARDWARE[field])
  );
  const had = new Set(before && allDisks(before).map(({ path }) => path));
  if (allDisks(request).some(({ path, readonly }) => readonly && !had.has(path))) {
    changed.push("which disks are shared");
  }
  if (changed.length === 0) return;
  const why = `a token for certain VMs cannot change ${
    changed.join(" or ")
  }, because that concerns other VMs`;
  throw new VirtxError("denied", `${id} is not allowed: ${why}`);
}
