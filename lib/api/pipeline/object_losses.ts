// SPDX-License-Identifier: GPL-2.0-or-later
/** Refuses the edit of an object that leaves VMs unprotected which its request does not name. */
import { readPreference } from "../../http/preferences.ts";
import type { EditGuard } from "../../model/dry_run.ts";
import { vmsText } from "../../model/effect.ts";
import { protectionLosses, requireNoLosses } from "../../model/losses.ts";
import { msg, safe } from "../../model/message.ts";
import type { ObjectEdit } from "../../vm/interfaces/hooks.ts";
import type { Consent } from "../../vm/interfaces/use_cases.ts";
import type { Endpoints } from "./endpoints.ts";
import { consentOf } from "./tracked_input.ts";

/** Describes a kind of object that protects the VMs that it selects. */
export interface Protection<Spec = unknown> {
  /** "backup job". */
  readonly noun: string;
  /**
   * What an edit is compared with: the old object, without the VMs that the request names as leaving it.
   * Undefined if no other VM can leave.
   */
  baseline(before: Spec, after: Spec, consent: Consent): Spec | undefined;
}

/** For the documentation of operations that have a {@link Protection}. */
export const PREFER_LOSSES = {
  Prefer: {
    description: "accept-losses: make a change that would otherwise fail with unaccepted_loss, " +
      "since it leaves VMs without a job or a firewall group",
    example: "accept-losses",
  },
} as const;

/** See {@link EditGuard.approve}. Undefined if the request accepts all losses. */
export function lossApproval(
  endpoints: Pick<Endpoints, "effectsOf">,
  protection: Protection,
  { kind, name }: Pick<ObjectEdit, "kind" | "name">,
  headers: Headers,
): EditGuard["approve"] {
  const consent = consentOf(readPreference(headers), headers);
  if (consent === "all") return undefined;
  return async (current, after) => {
    // A new object takes nothing away, and a deletion names its loss.
    const before = current && after ? protection.baseline(current, after, consent) : undefined;
    if (before === undefined) return;
    const effects = await endpoints.effectsOf?.({ kind, name, before, after }) ?? [];
    requireNoLosses(protectionLosses(effects, vmsText), msg`change ${safe(protection.noun)} "${name}"`);
  };
}
