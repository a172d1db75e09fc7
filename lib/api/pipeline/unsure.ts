// SPDX-License-Identifier: GPL-2.0-or-later
import { errorDetail, isNotFound, VirtxError } from "../../model/error.ts";
import { type Principal, visibleHosts } from "../../model/access/principal.ts";
import { msg, safe } from "../../model/message.ts";

/**
 * Why this host may not know all VMs yet, or undefined if it does.
 * @param principal who gets to read that
 */
export type Unsure = (principal: Principal | undefined) => string | undefined;

/** Keeps the names of hosts in a reason from those who may see only certain hosts. */
export function discreet(reason: () => string | undefined): Unsure {
  return (principal) => {
    const why = reason();
    const mayRead = why === undefined || visibleHosts(principal) === undefined;
    return mayRead ? why : "the VMs of some hosts are not known yet";
  };
}

/** After this time the other hosts have usually reported. */
const RETRY_S = 1;

/** Replaces "not found" by 503 if this host may not know all VMs yet. */
export function unlessUnsure(error: unknown, unsure: Unsure, principal: Principal | undefined): unknown {
  if (!isNotFound(error)) return error;
  const reason = unsure(principal);
  if (reason === undefined) return error;
  const message = msg`${errorDetail(error)}, as far as this host knows; but ${
    safe(reason)
  }. Try again, or use another host`;
  return new VirtxError("inventory_incomplete", message, { cause: error, retryAfterS: RETRY_S });
}
