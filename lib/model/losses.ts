// SPDX-License-Identifier: GPL-2.0-or-later
/** The refusal of a change, of a VM or of an object that selects VMs, until its caller accepts its losses. */
import { type Effect, isLoss, protectionText } from "./effect.ts";
import { VirtxError } from "./error.ts";
import { joined, type Message, type MessageLike, msg, safe } from "./message.ts";

/**
 * The protections that VMs would be left without. Effects that are not known count too, since they may hide
 * such a loss.
 * @param vmsOf the words for the VMs of an effect
 */
export function protectionLosses(
  effects: readonly Effect[],
  vmsOf: (effect: Effect) => MessageLike,
): readonly Message[] {
  return effects.filter(isLoss).map((effect) =>
    effect.change === "lacks"
      ? msg`${vmsOf(effect)} would be left without ${safe(protectionText(effect.kind))}`
      : msg`a job or a firewall group may be lost, since not all of the cluster's objects can be read`
  );
}

/** @throws VirtxError unaccepted_loss */
export function requireNoLosses(losses: readonly Message[], what: MessageLike): void {
  if (losses.length === 0) return;
  const remedy = msg`To accept that, add --yes, or in the API "Prefer: accept-losses"`;
  throw new VirtxError("unaccepted_loss", msg`Cannot ${what}: ${joined(losses, "; ")}. ${remedy}`);
}
