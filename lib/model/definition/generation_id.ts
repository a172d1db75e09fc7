// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The generation ID of a VM whose definition does not mention one. A new value tells Windows that it has gone
 * back in time, and a domain controller that is not told lets its directory diverge from the others.
 */
import type { Vmdef } from "../vm.ts";
import { isWindows } from "./os_profile.ts";

/** Stands for a `genid` that an update leaves out, until the VM's definition has been read. */
export const UNMENTIONED_GENID = "unmentioned";

/**
 * A new Windows VM gets one. An existing one keeps what it has, since its creation or `vm modernize` may have
 * added that. Any other VM only has an ID while it is asked for.
 */
export function impliedGenid(os: unknown, old?: Vmdef): string {
  return isWindows(os) ? old?.genid ?? "auto" : "";
}

/** Resolves {@link UNMENTIONED_GENID} in the request for an update. */
export function withImpliedGenid(request: Vmdef, old: Vmdef): Vmdef {
  if (request.genid !== UNMENTIONED_GENID) return request;
  return { ...request, genid: impliedGenid(request.os ?? old.os, old) };
}
