// SPDX-License-Identifier: GPL-2.0-or-later
import { wasRemoved } from "../access/removal.ts";
import { VirtxError } from "../model/error.ts";
import type { Authority } from "../pki/authority.ts";
import type { Backup } from "../pki/backup.ts";
import { AuthorityFile } from "../pki/authority_file.ts";
import { type Credentials, newHostKeys, newTlsKey, toCredentials } from "../pki/credentials.ts";
import { clusterOf, scopeOf } from "../pki/host_certificate.ts";
import { inviteLocally } from "../pki/invitations.ts";
import { IssuedCertificates } from "../pki/issued_certificates.ts";
import { fingerprintOf, formatJoinToken } from "../pki/join_token.ts";
import { requestCertificates } from "../pki/proven_request.ts";
import { replacePrivateFile } from "../posix/private_file.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { newSerfKey, readKeyring } from "../serf/keyring.ts";
import { bracketed } from "../std/address.ts";
import { systemClock } from "../std/clock.ts";
import { PRIVATE } from "./changed_files.ts";
import { claimStorage, MARK_PATH, readMark, releaseStorage } from "./cluster_mark.ts";
import { examineHost, type HostPlan } from "./examination.ts";
import { requireRestart, startServices, writeCredentials, writeMembership } from "./membership.ts";
import { PKI_DIRECTORY, readCredentials } from "./own_credentials.ts";
import { wasUndone } from "./joint_change.ts";
import { setUpLeases } from "./lease_setup.ts";
import { awaitCluster } from "./readiness.ts";
import type { Report } from "./report.ts";
import { restoredAccessNotice, storedAccessList } from "./restored_access.ts";
import { restoredAuthority } from "./restored_authority.ts";
import { joinAddresses, SERF_FILES } from "./serf_settings.ts";
import type { SetupOptions } from "./setup_arguments.ts";
import { allOrNothing, type SetupTools } from "./setup_tools.ts";
import { onSharedStorage } from "./shared_files.ts";
import { IMAGES_ROOT, STATE_DIRECTORY } from "../model/paths.ts";
import { keepHostUuid } from "./libvirt_setup.ts";
import { Libc } from "../posix/libc.ts";
import { mountOf, MOUNTS_FILE } from "../posix/mounts.ts";
import { clusterLockProblem, mountRemedy } from "../storage/mount_flaws.ts";
import { Problems } from "./problems.ts";
import { isSingleHost } from "./service_unit.ts";

/**
 * `virtxd init`: begins a secure cluster with this host. Can be repeated: what is there stays.
 * @param backup of a cluster whose first host is lost, and whose part this one takes over
 * @throws VirtxError; this host is then as it was before
 */
export async function init(options: SetupOptions, report: Report, backup?: Backup): Promise<void> {
  const plan = await examineHost(options);
  if (!backup && (await isSingleHost() || !await readCredentials())) requireClusterWideLocks();
  report.line(`Setting up ${plan.name} at ${plan.address} as the first host of its cluster`);
  const storage = { list: backup && await storedAccessList(), isCopy: false };
  const isStarted = await beginCluster(plan, report, {
    backup: backup && await withSigningAuthority(backup),
  });
  if (isStarted) await awaitCluster(1);
  await explain(plan, isStarted, report);
  const credentials = await readCredentials();
  if (backup && credentials) {
    for (const line of restoredAccessNotice(backup, storage, credentials)) report.line(line);
  }
}

/** Only a new cluster is refused. One that exists must stay repairable, and `doctor` reports its flaw. */
function requireClusterWideLocks(): void {
  using libc = Libc.open();
  const mount = mountOf(IMAGES_ROOT, libc.readKernelFile(MOUNTS_FILE));
  const what = mount && clusterLockProblem(mount);
  const problems = new Problems();
  if (what) problems.add({ what, todo: mountRemedy(mount) });
  problems.throwIfAny();
}

/**
 * Makes this host the first one of a secure cluster. Returns whether its services were started.
 * @param o.finish what else belongs to it when the services have started
 * @throws VirtxError; this host is then as it was before
 */
export async function beginCluster(
  plan: HostPlan,
  report: Report,
  { backup, finish }: {
    readonly backup?: Backup | undefined;
    readonly finish?: (cluster: string) => Promise<void>;
  },
): Promise<boolean> {
  const existing = await existingCredentials(plan, backup);
  return await allOrNothing(report, async (tools) => {
    if (!existing) await pauseRenewal(tools);
    if (backup) await restore(tools, backup);
    const authority = await authorityOf(tools, plan);
    const credentials = existing ?? await certify(tools, authority, plan);
    const serfKeys = await readKeyring(SERF_FILES.keyring) ?? backup?.serfKeys ?? [newSerfKey()];
    // A holder that once joined keeps its way back to the others.
    const known = backup?.members ?? (existing ? await joinAddresses() : []);
    const members = known.filter((address) => address !== plan.address);
    await writeMembership(tools, plan, { credentials, serfKeys, members });
    if (plan.leases) await setUpLeases(tools, plan.uuid, plan.leases);
    const isStarted = await startServices(tools, plan);
    await finish?.(credentials.cluster);
    return isStarted;
  });
}

/** What the certificates of a host say about it. */
type Identity = Pick<HostPlan, "uuid" | "name" | "names" | "address">;

/** Gives a single host its CA and certificate. A later `virtxd init` keeps them, and so all tokens. */
export async function secureSingleHost(tools: SetupTools, host: Identity): Promise<void> {
  const existing = await existingCredentials(host, undefined);
  if (!existing) await pauseRenewal(tools);
  const authority = await authorityOf(tools, host);
  // A backup of the CA includes Serf's keys.
  if (await readKeyring(SERF_FILES.keyring) === undefined) {
    await tools.files.write(SERF_FILES.keyring, JSON.stringify([newSerfKey()]) + "\n", PRIVATE);
  }
  await keepHostUuid(tools, host.uuid);
  await writeCredentials(tools, existing ?? await certify(tools, authority, host));
}

/** The daemon of a single host renews its certificate itself, and must not write the same files meanwhile. */
async function pauseRenewal({ systemd, undoLast }: SetupTools): Promise<void> {
  if (systemd && await isSingleHost() && await readCredentials()) undoLast(await systemd.pause("virtxd"));
}

/** A backup with the authority that signs now. @throws VirtxError conflict if it lacks that; storage */
export async function withSigningAuthority(backup: Backup): Promise<Backup> {
  return { ...backup, authority: restoredAuthority(backup, await storedAccessList() ?? "") };
}

/** Writes what the first host had. @throws VirtxError conflict if this host has another authority */
async function restore(tools: SetupTools, { authority, issued, rotation, access }: Backup): Promise<void> {
  const { files, report, fault } = tools;
  const file = new AuthorityFile(PKI_DIRECTORY);
  const own = await file.read();
  if (own !== undefined && own.certificate !== authority.certificate) {
    throw new VirtxError(
      "conflict",
      `This host has a different CA from the backup. If the cluster has replaced it, move ${file.path} ` +
        "away",
    );
  }
  if (own !== undefined) return;
  await requireRestart(tools); // virtxd has to tell the others
  if (issued !== undefined) {
    const certificates = new IssuedCertificates(PKI_DIRECTORY, systemClock);
    await files.remember(certificates.path);
    await certificates.merge(issued);
  }
  const accessFile = `${STATE_DIRECTORY}/access.json`;
  if (access !== undefined && await readIfAny(accessFile) === undefined) {
    await files.remember(accessFile);
    await replacePrivateFile(accessFile, access);
  }
  if (rotation !== undefined) {
    await files.remember(file.rotation.path);
    await replacePrivateFile(file.rotation.path, rotation);
  }
  await files.write(file.claimPath, "", PRIVATE);
  await files.remember(file.path);
  await file.write(authority);
  report.step("wrote", file.path, "the cluster CA, from the backup");
  await fault("restored");
}

/** @throws VirtxError conflict if this host belongs to a cluster that another one began */
async function existingCredentials(
  plan: Identity,
  backup: Backup | undefined,
): Promise<Credentials | undefined> {
  const credentials = await readCredentials();
  const authority = await new AuthorityFile(PKI_DIRECTORY).read() ?? backup?.authority;
  if (credentials === undefined) return undefined;
  if (authority === undefined) {
    if (await wasUndone(credentials.cluster)) return undefined;
    throw new VirtxError(
      "conflict",
      "This host is already in a cluster (see virtx host list). To remove it, run virtxd leave",
    );
  }
  if (await isSingleHost()) {
    // Its daemon cannot always tell a new address, and never a new name.
    const { names, addresses } = scopeOf(credentials.certificate);
    if (!addresses.includes(plan.address) || plan.names.some((name) => !names.includes(name))) {
      return undefined;
    }
  }
  const now = systemClock();
  const isValid = credentials.host === plan.uuid && credentials.validFrom <= now &&
    now < credentials.validUntil &&
    credentials.trusted.includes(authority.certificate);
  if (isValid && !backup) return credentials;
  const isRemoved = credentials.cluster === clusterOf(authority.certificate) &&
    await onSharedStorage((tree) => wasRemoved(tree, credentials));
  if (isRemoved && !backup) {
    throw new VirtxError(
      "conflict",
      "This host was removed from its cluster: to rejoin, use virtx host invite",
    );
  }
  return isValid && !isRemoved ? credentials : undefined;
}

/** The authority of an earlier attempt, or a new one. */
async function authorityOf(
  { files, report, fault, undoLast }: SetupTools,
  plan: Identity,
): Promise<Authority> {
  const file = new AuthorityFile(PKI_DIRECTORY);
  let authority = await file.read();
  if (authority === undefined) {
    const { foundAuthority } = await import("../pki/authority.ts");
    authority = await foundAuthority(crypto.randomUUID(), systemClock());
    await files.remove(SERF_FILES.keyring); // hosts of an earlier cluster have its keys
    await files.write(file.claimPath, "", PRIVATE);
    await files.remember(file.path);
    await file.write(authority);
    report.step("wrote", file.path, "the cluster CA");
  } else report.step("kept", file.path, "the cluster CA");
  await fault(file.path);

  const cluster = clusterOf(authority.certificate);
  const wasClaimed = await readMark() !== undefined;
  const mark = await claimStorage({ cluster, host: plan.name, address: plan.address });
  if (mark.cluster !== cluster) {
    throw new VirtxError(
      "conflict",
      `The storage at /vms belongs to the cluster that ${mark.host} (${mark.address}) created. To add ` +
        "this host to it, run virtx host invite there, then run the printed command here. If that " +
        `cluster is gone permanently, remove ${MARK_PATH}`,
    );
  }
  if (!wasClaimed) undoLast(() => releaseStorage(cluster));
  await fault(MARK_PATH);
  return authority;
}

async function certify(
  { files }: SetupTools,
  authority: Authority,
  { uuid: host, names, address }: Identity,
): Promise<Credentials> {
  const { certifyBoth } = await import("../pki/authority.ts");
  const keys = { ...newHostKeys(), qemu: newTlsKey() };
  const request = requestCertificates({ host, names, addresses: [address] }, keys, "init");
  const now = systemClock();
  const { certificate, qemu } = await certifyBoth(authority, request, now);
  const issued = new IssuedCertificates(PKI_DIRECTORY, systemClock);
  await files.remember(issued.path);
  await issued.add(host, [certificate, qemu.certificate]);
  // A backup may be from the time when the authority was replaced, and hosts have certificates of both.
  const trusted = await new AuthorityFile(PKI_DIRECTORY).rotation.trusted(authority);
  return {
    ...toCredentials(trusted?.hosts ?? authority.certificate, certificate, keys),
    qemu: { ...qemu, trusted: qemu.trusted + (trusted?.qemu ?? ""), key: keys.qemu },
  };
}

async function explain({ address, program }: HostPlan, isStarted: boolean, report: Report): Promise<void> {
  const authority = await new AuthorityFile(PKI_DIRECTORY).read();
  if (authority === undefined) throw new TypeError("The CA is missing");
  const secret = await inviteLocally(`${PKI_DIRECTORY}/invitations`, systemClock());
  const token = formatJoinToken({ secret, fingerprint: fingerprintOf(authority.certificate) });
  report.line();
  if (isStarted) report.line("The cluster is running, and this host is a member: virtx host list");
  else report.manualStart(program);
  report.line("Root can use virtx on this host. Remote users and programs need a token:");
  report.line("virtx token create NAME");
  report.line("People get an account instead, with a password and a second factor:");
  report.line("virtx user invite NAME --role admin");
  report.line();
  report.line("Up to three hosts hold the cluster CA: virtx ca status. In case all of them are lost,");
  report.line("keep a backup off-site: virtx cluster backup FILE");
  report.line();
  report.line("To add a host, copy virtxd to it, and run this there as root within 15 minutes:");
  report.line();
  report.line(`virtxd join ${token} ${bracketed(address)}`);
  report.line();
  report.line("Each host needs its own invitation: run virtx host invite for the next one.");
}
