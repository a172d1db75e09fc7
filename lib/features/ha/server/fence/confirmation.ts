// SPDX-License-Identifier: GPL-2.0-or-later
import type { Logger } from "../../../../diagnostics/log.ts";
import type { Leases } from "../../../../lease/leases.ts";
import type { Mode } from "../../../../model/dry_run.ts";
import { VirtxError } from "../../../../model/error.ts";
import { type HostLease, missedAfterMs } from "../../../../model/lease.ts";
import { msg, safe } from "../../../../model/message.ts";
import { delay } from "../../../../std/delay.ts";
import type { Presence } from "./ports.ts";
import { isUnchanged, Renewals } from "../../../../lease/renewals.ts";

const LOOK_MS = 500;
/** Serf notices within this time that a host is off. */
const SERF_MS = 30_000;

/** Dependencies of {@link confirmDead}. */
export interface ConfirmationOptions {
  readonly leases: Pick<Leases, "requireReady" | "hosts" | "hostLeases" | "revoke">;
  readonly presence: Presence;
  /** The UUID of this host. */
  readonly self: string;
  readonly log: Logger;
}

/**
 * Takes an administrator's word that a host is off, and revokes its leases. The word is for the generation
 * that the host has in the lockspace now, so it does not count once the host has come back. It is refused if
 * the host shows any sign of life. Looking for one takes as long as a missed renewal. May be repeated.
 *
 * @param by who says so, for the log
 * @returns that generation
 * @throws VirtxError host_alive; conflict: the host has never used leases; leases_unavailable; storage
 */
export async function confirmDead(
  o: ConfirmationOptions,
  host: string,
  by: string,
  { isDryRun }: Mode = {},
): Promise<number> {
  const { leases, presence, self, log } = o;
  if (host === self || await presence.answers(host)) throw alive("it answers");
  await leases.requireReady();
  const seen = (await leases.hostLeases()).get(host);
  if (seen === undefined) {
    throw new VirtxError(
      "conflict",
      msg`it has never held leases; take over its VMs with [virtx vm register]`,
    );
  }
  if (seen.proof !== undefined) return seen.generation;
  await requireSilence(o, host, seen);
  if (isDryRun) return seen.generation;
  const isRevoked = await leases.revoke(seen, "administrator") ||
    (await leases.hostLeases()).get(host)?.proof !== undefined;
  if (!isRevoked) throw renews();
  const { generation } = seen;
  log.warn("a host is dead", { host: presence.nameOf(host), proof: "administrator", by, generation });
  return generation;
}

async function requireSilence(
  { leases, presence, self }: ConfirmationOptions,
  host: string,
  seen: HostLease,
): Promise<void> {
  const isLongSilent = seen.stamp === 0n ||
    (await leases.hosts()).some(({ id, generation, state }) =>
      id === seen.id && generation === seen.generation && (state === "failing" || state === "dead")
    );
  const renewals = new Renewals(self);
  const deadline = performance.now() + 2 * missedAfterMs(seen) + SERF_MS;
  for (;; await delay(LOOK_MS)) {
    renewals.observe(await leases.hostLeases(), performance.now());
    if (renewals.leaseOf(host)?.proof !== undefined) return; // somebody else was faster
    if (!isUnchanged(seen, renewals.leaseOf(host))) throw renews();
    const isSilent = isLongSilent || renewals.hasMissed(host);
    if (isSilent && !presence.mayBeActive(host)) return;
    if (performance.now() < deadline) continue;
    if (isSilent) throw alive("Serf does not report it as failed");
    throw new VirtxError("leases_unavailable", msg`the queried host cannot renew its own lease`);
  }
}

function renews(): VirtxError {
  return alive("it renews its leases on the shared storage, so its guests still run");
}

function alive(sign: string): VirtxError {
  return new VirtxError("host_alive", msg`${safe(sign)}; power it off first`);
}
