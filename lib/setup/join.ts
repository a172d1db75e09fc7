// SPDX-License-Identifier: GPL-2.0-or-later
import { wasRemoved } from "../access/removal.ts";
import { trustOnlyGivenAuthorities } from "../cli/config/servers.ts";
import { VirtxError } from "../model/error.ts";
import { AuthorityFile } from "../pki/authority_file.ts";
import { keysOf, newTlsKey, toCredentials } from "../pki/credentials.ts";
import { clusterOf, scopeOf } from "../pki/host_certificate.ts";
import { type JoinToken, parseJoinToken } from "../pki/join_token.ts";
import { PendingKeys } from "../pki/pending_keys.ts";
import { requestCertificates } from "../pki/proven_request.ts";
import { formatAddress, type SocketAddress } from "../std/address.ts";
import { counted } from "../cli/output/human.ts";
import { MARK_PATH, readMark } from "./cluster_mark.ts";
import { CLOCK_TOLERANCE_MS, examineHost, type HostPlan } from "./examination.ts";
import { JointChange, wasUndone } from "./joint_change.ts";
import { findAuthority, joinAddress, requestAdmission, requireRecentVersion } from "./join_client.ts";
import { setUpLeases } from "./lease_setup.ts";
import { type Membership, renewUnit, startServices, writeMembership } from "./membership.ts";
import { PKI_DIRECTORY, readCredentials } from "./own_credentials.ts";
import { awaitCluster } from "./readiness.ts";
import type { Report } from "./report.ts";
import type { JoinOptions } from "./setup_arguments.ts";
import { allOrNothing, type SetupTools } from "./setup_tools.ts";
import { onSharedStorage } from "./shared_files.ts";
import { isSingleHost } from "./service_unit.ts";

/**
 * `virtxd join`: makes this host a member of a secure cluster. Can be repeated with the same token.
 * @throws VirtxError; this host is then as it was before
 */
export async function join(
  { token: text, at: address, hosts: wanted, ...options }: JoinOptions,
  report: Report,
): Promise<void> {
  trustOnlyGivenAuthorities();
  const token = parseJoinToken(text);
  const at = joinAddress(address);
  const plan = await examineHost(options);
  const { certificate: authority, now } = await findAuthority(at, token.fingerprint);
  requireSameTime(at, now);
  await requireRecentVersion(at, authority);
  await requireSameStorage(at, authority);

  const isMember = await belongsTo(authority, plan);
  const isRenamed = isMember && !await isNameCertified(plan);
  if (isRenamed) report.line(`Certifying the new name ${plan.names[0]}`);
  else if (isMember) report.line(`${plan.name} already belongs to that cluster`);
  else report.line(`Adding ${plan.name} at ${plan.address} to the cluster of ${formatAddress(at)}`);
  const keys = new PendingKeys(PKI_DIRECTORY);
  const admit = (): Promise<Membership | undefined> =>
    becomeMember({ token, at, authority, plan, keys }).catch((error) => {
      // Scripts repeat the join of a member, also with a token that has expired.
      if (!isMember || !(error instanceof VirtxError)) throw error;
      report.line(
        `Warning: ${plan.name} stays a member, but its certificate keeps the old name: ${error.message}`,
      );
      return undefined;
    });
  let hasPeers = true;
  const isStarted = await allOrNothing(report, async (tools) => {
    const membership = isMember && !isRenamed ? undefined : await admit();
    if (membership === undefined) await renewUnit(tools, plan);
    else {
      await tools.fault("admitted");
      if (isRenamed) hasPeers = membership.members.length > 1;
      else await removeForeignAuthority(tools, authority);
      await writeMembership(tools, plan, membership);
    }
    if (plan.leases) await setUpLeases(tools, plan.uuid, plan.leases);
    const isStarted = await startServices(tools, plan);
    if (isStarted && wanted !== undefined) {
      await new JointChange({ cluster: clusterOf(authority), report }).follow(plan.uuid, wanted);
    }
    return isStarted;
  });
  await keys.remove(); // they are in the credentials now
  report.line();
  if (isStarted) {
    const hosts = await awaitCluster(hasPeers ? 2 : 1);
    report.line(`The cluster has ${counted(hosts.length, "active host")}: ${hosts.join(", ")}`);
  } else report.manualStart(plan.program);
}

/** A host that once began another cluster must not sign for this one. */
async function removeForeignAuthority({ files }: SetupTools, authority: string): Promise<void> {
  const file = new AuthorityFile(PKI_DIRECTORY);
  const own = await file.read();
  if (own?.certificate === authority) return;
  // Also if there is none: undoing the join then removes a key that this host has fetched as a holder.
  await files.remove(file.claimPath);
  await files.remove(file.path);
  await files.remove(file.rotation.path); // it may have the key of the authority that signs now
}

/** Has this host admitted. */
async function becomeMember({ token, at, authority, plan, keys: pending }: {
  readonly token: JoinToken;
  readonly at: SocketAddress;
  readonly authority: string;
  readonly plan: HostPlan;
  readonly keys: PendingKeys;
}): Promise<Membership> {
  const { uuid: host, name, names, address } = plan;
  const secret = Buffer.from(token.secret).toString("hex");
  // The keys of a member prove that it is the live host with this UUID, although its certificate has expired.
  const earlier = await readCredentials();
  const isMember = earlier?.host === host && earlier.trusted.includes(authority);
  const keys = isMember ? keysOf(earlier) : await pending.take();
  const qemuKey = newTlsKey();
  const certificate = requestCertificates(
    { host, names, addresses: [address] },
    { ...keys, qemu: qemuKey },
    secret,
  );
  try {
    const answer = await requestAdmission(at, authority, {
      secret,
      name,
      certificate,
      ...(isMember && { earlier: earlier.certificate }),
    });
    const credentials = {
      ...toCredentials(answer.trusted, answer.certificate, keys),
      qemu: { ...answer.qemu, key: qemuKey },
    };
    return { credentials, serfKeys: answer.serfKeys, members: answer.members };
  } catch (error) {
    // Without an answer, the token may have been used for these keys.
    const isRefused = error instanceof VirtxError && !["unreachable", "timeout"].includes(error.kind);
    if (isRefused) await pending.remove();
    throw error;
  }
}

/** Whether this host has credentials of the authority's cluster with which the others accept it. */
async function belongsTo(authority: string, { uuid }: HostPlan): Promise<boolean> {
  const credentials = await readCredentials();
  if (credentials === undefined) return false;
  if (!credentials.trusted.includes(authority)) {
    // A host that was removed has missed it if the cluster has got another authority since.
    if (credentials.cluster === clusterOf(authority) || await wasUndone(credentials.cluster)) return false;
    throw new VirtxError(
      "conflict",
      await isSingleHost()
        ? "This host has a CA of its own. Run virtxd init here and join the others to it, or virtxd leave first"
        : "This host is in another cluster (see virtx host list). Run virtxd leave first",
    );
  }
  const { host, validFrom, validUntil } = credentials;
  return host === uuid && validFrom <= Date.now() && Date.now() < validUntil &&
    !await onSharedStorage((tree) => wasRemoved(tree, credentials));
}

/** Renewals keep the old name of a renamed host, and are refused once another host has taken that. */
async function isNameCertified({ names: [hostname] }: HostPlan): Promise<boolean> {
  const credentials = await readCredentials();
  return !hostname || !credentials || scopeOf(credentials.certificate).names.includes(hostname);
}

/** @throws VirtxError unavailable */
function requireSameTime(at: SocketAddress, now: number | undefined): void {
  const minutes = Math.round(Math.abs((now ?? Date.now()) - Date.now()) / 60_000);
  if (minutes * 60_000 <= CLOCK_TOLERANCE_MS) return;
  throw new VirtxError(
    "unavailable",
    `The clocks of this host and of ${formatAddress(at)} differ by ${minutes} min: run timedatectl ` +
      "set-ntp true",
  );
}

/** @throws VirtxError unavailable if this host has not the storage of the cluster */
async function requireSameStorage(at: SocketAddress, authority: string): Promise<void> {
  const mark = await readMark();
  if (mark?.cluster === clusterOf(authority)) return;
  const found = mark === undefined ? "has no cluster" : `belongs to the cluster that ${mark.host} created`;
  throw new VirtxError(
    "unavailable",
    `This host needs the storage of the cluster at /vms, as ${
      formatAddress(at)
    } has it. What is there ${found} ` +
      `(${MARK_PATH}): mount the right one`,
  );
}
