// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The generation ID of a VM whose definition does not mention one. A new value tells Windows that it has gone
 * back in time, and a domain controller that is not told lets its directory diverge from the others.
 */
import type { Vmdef } from "../vm.ts";
import { isWindows, profileOf } from "./os_profile.ts";

/** Stands for a `genid` that an update leaves out, until the VM's definition has been read. */
export const UNMENTIONED_GENID = "unmentioned";

/**
 * A new VM gets what its profile has. An existing Windows VM keeps what it has, since its profile or `vm
 * modernize` may have added that. Any other VM only has an ID while it is asked for.
 */
export function impliedGenid(os: unknown, old?: Vmdef): string {
  if (old === undefined) return profileOf(os)?.genid ?? "";
  return isWindows(String(os)) ? old.genid : "";
}

/** Resolves {@link UNMENTIONED_GENID} in the request for an update. */
export function withImpliedGenid(request: Vmdef, old: Vmdef): Vmdef {
  if (request.genid !== UNMENTIONED_GENID) return request;
  return { ...request, genid: impliedGenid(request.os ?? old.os, old) };
}
