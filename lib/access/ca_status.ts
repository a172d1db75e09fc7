// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../cluster/cluster.ts";
import type { Signers } from "../cluster/signers.ts";
import { HostState } from "../model/enums.ts";
import { PROBLEM_CODES } from "../model/problem_codes.ts";
import { type CaState, newestCa } from "../pki/ca_state.ts";
import type { CurrentCredentials } from "../pki/current_credentials.ts";
import { scopeOf } from "../pki/host_certificate.ts";
import { byName } from "../std/by_name.ts";
import { dayOf } from "../std/clock.ts";
import { listed } from "../std/listed.ts";
import type { CaStatus } from "../wire/ca.ts";
import { hasOtherHosts, remedyInCluster } from "../model/remedies/problem_remedies.ts";

/** How long before the CA expires that becomes a problem. */
const EXPIRING_MS = 180 * 86_400_000;

export interface CaView {
  readonly state: CaState | undefined;
  /** Whether this host can sign. */
  readonly hasKey: boolean;
  readonly credentials: CurrentCredentials;
  /** Without the hosts that were removed. */
  readonly cluster: Pick<Cluster, "hosts" | "member">;
  readonly signers: Pick<Signers, "announced" | "isImpaired">;
  readonly nameOf: (host: string) => string;
  readonly now: number;
}

/** The CA's status from memory, so that it is there while no holder is. */
export function caStatus(view: CaView): CaStatus {
  const { state, hasKey, credentials, cluster, signers, nameOf } = view;
  const { host: self, trusted } = credentials.current;
  const stateOf = (host: string): CaStatus["holders"][number]["state"] => {
    if (host === self) return hasKey ? "ready" : "pending";
    const member = cluster.member(host);
    if (member?.cstate !== HostState.active || signers.isImpaired(host)) return "down";
    return member.peer.isSigner ? "ready" : "pending";
  };
  const first = [...cluster.hosts()].flatMap(({ peer }) => credentials.certificatesOf(peer.uuid).slice(0, 1))
    .reduce((a, b) => a.validUntil <= b.validUntil ? a : b, credentials.current);
  const status = {
    mode: state?.mode ?? "unset",
    holders: (state?.holders ?? signers.announced)
      .map((uuid) => ({ uuid, name: nameOf(uuid), state: stateOf(uuid) })).sort(byName),
    expires: scopeOf(state ? newestCa(state) : trusted).validUntil,
    nextexpiry: { host: nameOf(first.host), expires: first.validUntil },
    backup: state?.backup &&
      { made: state.backup.made, current: state.backup.certificate === newestCa(state) },
  };
  const problems = [...problemsOf(status, view)].map(([code, reason]) => {
    const [severity, , remedy] = PROBLEM_CODES[code];
    return { code, severity, reason, remedy: remedyInCluster(code, remedy, hasOtherHosts(cluster)).text };
  });
  return { ...status, problems };
}

function* problemsOf(
  { holders, expires, nextexpiry, backup }: Omit<CaStatus, "problems">,
  { state, cluster, now }: CaView,
): Generator<readonly [CaStatus["problems"][number]["code"], string]> {
  const names = listed(holders.map(({ name }) => name));
  if (!holders.some(({ state }) => state === "ready")) {
    yield [
      "ca_unavailable",
      `no CA holder is up${names && ` (${names})`}: nothing can be revoked, and host certificates expire ` +
      `from ${dayOf(nextexpiry.expires)}`,
    ];
  } else if (holders.length === 1 && [...cluster.hosts()].length > 1) {
    yield ["ca_single_holder", `only ${names} holds the cluster CA`];
  }
  if (expires - now < EXPIRING_MS) yield ["ca_expiring", `the cluster CA expires on ${dayOf(expires)}`];
  if (state && !backup) yield ["cluster_backup_missing", "no cluster backup is on record"];
  if (backup?.current === false) {
    yield ["cluster_backup_outdated", `the cluster backup of ${dayOf(backup.made)} lacks the new CA`];
  }
}
