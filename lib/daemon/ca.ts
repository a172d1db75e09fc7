// SPDX-License-Identifier: GPL-2.0-or-later
import type { AccessControl } from "../access/access_control.ts";
import { CaHolders } from "../access/ca_holders.ts";
import { caStatus } from "../access/ca_status.ts";
import { SharedAuthority } from "../access/shared_authority.ts";
import type { CaUseCases } from "../api/routes/cluster/ca.ts";
import type { Cluster } from "../cluster/cluster.ts";
import { Signers } from "../cluster/signers.ts";
import { logFailure } from "../diagnostics/defect.ts";
import { msg } from "../model/message.ts";
import { errorDetail } from "../model/error.ts";
import { requestAccessList, requestCaKey } from "../peers/http_renewal.ts";
import { AuthorityFile } from "../pki/authority_file.ts";
import type { CurrentCredentials } from "../pki/current_credentials.ts";
import { IssuedCertificates } from "../pki/issued_certificates.ts";
import { delay } from "../std/delay.ts";
import { Job, regularly } from "../std/regularly.ts";
import { CA_PROBLEMS } from "../wire/ca.ts";
import type { OtherHosts } from "./cluster.ts";
import type { LocalHost } from "./local_host.ts";
import type { StartContext } from "./start_context.ts";

/** How often the holders are reviewed, from memory. */
const REVIEW_MS = 5_000;
/** A restart of the only holder is no problem, and neither is a key that takes a few attempts to arrive. */
const GRACE_MS = 25_000, GRACE_FAILURES = 4;
/** How often a host whose storage hangs asks for the access list. A revocation has to arrive within 5 s. */
const LIST_MS = 1_000;
const KEY_CAUSE = "CA key";

/** The cluster CA on a secured host, holder or not. */
export interface Ca extends CaUseCases {
  readonly authority: SharedAuthority;
  readonly signers: Signers;
  /** Updates the Serf tags about this host's credentials. */
  announce(): Promise<void>;
  /** Keeps keys, holders and problems current until disposed. Calls back when waiting work may go on. */
  keep(changed: () => void): Disposable;
}

export function openCa(
  { directories, clock, health, log, signal }: StartContext,
  parts: Pick<LocalHost, "hostUuid" | "inventory"> & OtherHosts,
  credentials: CurrentCredentials,
  access: AccessControl,
): Ca {
  const { hostUuid: self, inventory, peers } = parts;
  const cluster = withoutRemoved(parts.cluster, credentials);
  const nameOf = (host: string) => inventory.host(host)?.def.name ?? cluster.member(host)?.peer.name ?? host;
  const signers = new Signers({ cluster, self, holders: () => access.list.current.ca?.holders });
  const authority = new SharedAuthority({
    access,
    file: new AuthorityFile(directories.pki),
    credentials,
    signers,
    fetchKey: (peer, certificate) => requestCaKey(peers, peer, certificate),
    log,
  });
  const pause = (ms: number) => delay(ms, signal);
  const holders = new CaHolders({ ca: authority, cluster, signers, self, nameOf, pause, clock });
  let hasKey = false, availableAt = performance.now();
  const status = () =>
    caStatus({ state: authority.state, hasKey, credentials, cluster, signers, nameOf, now: clock() });

  async function tell(): Promise<void> {
    const { validUntil } = credentials.current;
    await parts.cluster.tellCredentials({
      isSigner: hasKey,
      expired: clock() < validUntil ? undefined : validUntil,
    });
  }

  async function announce(): Promise<void> {
    hasKey = await authority.read() !== undefined;
    await tell();
  }

  /** One holder speaks for the cluster. Without any, every host does. */
  function report(): void {
    const { first } = signers;
    const problems = first === undefined || signers.isImpaired(first) ? status().problems : [];
    if (!problems.some(({ code }) => code === "ca_unavailable")) availableAt = performance.now();
    for (const code of CA_PROBLEMS) {
      const problem = problems.find((each) => each.code === code);
      const isEarly = code === "ca_unavailable" && performance.now() - availableAt < GRACE_MS;
      if (problem && !isEarly) health.report(code, { ...problem, subject: "cluster" });
      else health.clear(code);
    }
  }

  function keep(changed: () => void): Disposable {
    const held = new DisposableStack();
    const keys = held.use(
      new Job(async () => {
        try {
          await authority.follow();
        } finally {
          await announce();
        }
        health.clear(KEY_CAUSE);
        review.run();
      }, {
        backoff: { firstMs: 2_000, maxMs: 30_000 },
        onFailure(error, failures) {
          const reason = msg`this host cannot update its CA key: ${errorDetail(error)}`;
          const isNew = failures > GRACE_FAILURES &&
            health.report(KEY_CAUSE, { code: "ca_key_stale", reason });
          logFailure(log, isNew ? "warn" : "debug", "cannot update the CA key", error);
        },
      }),
    );
    let before = "";
    const review = held.use(
      new Job(async () => {
        await tell();
        report();
        const { signing, rotation, exposed } = authority.state ?? {};
        const up = hasKey &&
          [...cluster.hosts()].map(({ peer, cstate }) => [cstate, signers.isImpaired(peer.uuid)]);
        const now = JSON.stringify([signers.ranked, up && [up, signing, rotation, exposed]]);
        if (now !== before) changed();
        before = now;
        if (!hasKey || signers.first !== undefined) return;
        await authority.recordRejoined();
        await holders.fill();
      }, {
        everyMs: REVIEW_MS,
        onFailure: (error) => logFailure(log, "debug", "cannot review the CA holders", error),
      }),
    );
    held.use(
      regularly(
        LIST_MS,
        fetchListIfOverdue,
        (error) => logFailure(log, "debug", "cannot get the access list", error),
      ),
    );
    held.use(access.list.watch(() => keys.run()));
    held.use(credentials.watch(() => keys.run()));
    keys.run();
    return held;
  }

  /** Only a holder whose storage works can have changed the list, and it reads the changes of the others. */
  async function fetchListIfOverdue(): Promise<void> {
    const { list } = access;
    if (!list.isOverdue) return;
    // Nobody may have noticed yet that a holder's storage hangs too, so all are asked.
    const healthy = signers.others.filter(({ uuid }) => !signers.isImpaired(uuid));
    await Promise.all(healthy.map(async (peer) => {
      const text = await requestAccessList(peers, peer, list.current.number);
      if (text !== undefined) await list.offer(text);
    }));
  }

  function listAfter(number: number): string | undefined {
    return access.list.current.number > number ? access.list.signedText : undefined;
  }

  async function revoked(): ReturnType<Ca["revoked"]> {
    await access.list.sync();
    return await new IssuedCertificates(directories.pki, clock).revoked((each) =>
      credentials.isRevoked(each)
    );
  }

  return { authority, holders, signers, status, revoked, listAfter, announce, keep };
}

/**
 * The cluster without the hosts that were removed from it. Serf still knows those whose agents run, and they
 * may still announce the cluster's authority.
 */
export function withoutRemoved(
  cluster: Pick<Cluster, "hosts" | "member" | "conditionsOf">,
  credentials: CurrentCredentials,
): typeof cluster {
  return {
    hosts: () => [...cluster.hosts()].filter(({ peer }) => !credentials.isOut(peer.uuid)),
    member: (uuid) => credentials.isOut(uuid) ? undefined : cluster.member(uuid),
    conditionsOf: (uuid) => cluster.conditionsOf(uuid),
  };
}
