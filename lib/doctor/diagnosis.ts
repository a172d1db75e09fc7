// SPDX-License-Identifier: GPL-2.0-or-later
import { failoverTexts } from "../cli/views/ha_status.ts";
import { Cluster } from "../client/cluster.ts";
import { ConfigError, loadConfig } from "../daemon/config.ts";
import type { Config } from "../daemon/settings.ts";
import type { Hypervisor } from "../libvirt/hypervisor.ts";
import type { Credentials } from "../pki/credentials.ts";
import { CredentialStore } from "../pki/credentials.ts";
import { Libc } from "../posix/libc.ts";
import { LocalFiles } from "../posix/local_files.ts";
import { MOUNTS_FILE } from "../posix/mounts.ts";
import { type HostPlan, planHost, requireRoot } from "../setup/examination.ts";
import { passingHostUuid } from "../setup/libvirt_setup.ts";
import { oldHostProblems } from "../setup/old_hosts.ts";
import { PKI_DIRECTORY } from "../setup/own_credentials.ts";
import { oldLibvirtAdvice, platformAdvice } from "../setup/platform_advice.ts";
import { type Problem, Problems } from "../setup/problems.ts";
import { onSharedStorage } from "../setup/shared_files.ts";
import { Systemd } from "../setup/systemd.ts";
import { attempt } from "./attempt.ts";
import { bridgeProblems } from "./bridge_problems.ts";
import { caFindings, clusterProblems } from "./cluster_problems.ts";
import { credentialProblems, NEW_CERTIFICATE } from "./credential_problems.ts";
import { defectAdvice, type EngineReport, engineReport } from "./defect_advice.ts";
import { engineVersions } from "./engine_versions.ts";
import { exposureAdvice } from "./exposure_advice.ts";
import { fenceProblems } from "../features/ha/doctor/fence_problems.ts";
import { guestfsAdvice } from "../features/backups/doctor/guestfs_advice.ts";
import { gfs2Findings, gfs2Host } from "./gfs2_problems.ts";
import { haProblems } from "../features/ha/doctor/ha_problems.ts";
import { hypervisorProblems } from "./hypervisor_problems.ts";
import { importAdvice } from "./import_advice.ts";
import { leaseProblems } from "./lease_problems.ts";
import { neighbourProblems } from "./neighbour_problems.ts";
import { networkAdvice } from "../features/networks/doctor/network_advice.ts";
import { permissionProblems } from "./permission_problems.ts";
import { bootProblems, serviceProblems, shutdownAdvice } from "./service_problems.ts";
import { startProblems } from "./start_problems.ts";
import {
  hungPoolProblems,
  poolMounts,
  sameClientProblems,
  storageAdvice,
  storageProblems,
} from "./storage_problems.ts";
import { timingProblems } from "./timing_problems.ts";
import { scopedUsers, tokenAdvice } from "./token_advice.ts";
import { askVirtxd, localServer } from "./told.ts";
import { isSingleHost } from "../setup/service_unit.ts";
import { planSingleHost } from "../setup/single_host.ts";
import { snapperProblems } from "../storage/btrfs_flaws.ts";
import { secureBootToolAdvice, secureBootVmAdvice } from "./secure_boot_advice.ts";
import { zfsFindings } from "./zfs_findings.ts";

/** The state of a host and its cluster. */
export interface Diagnosis {
  readonly host: string;
  /** The UUID of its secure cluster, or null if it is in none. */
  readonly cluster: string | null;
  /** Set on a host that `virtxd install` has set up. */
  readonly single?: true;
  readonly problems: readonly Problem[];
  /** What could be better, although the host works as it is. */
  readonly advice: readonly Problem[];
  /** The predicted failover times, each with what bounds it. Missing without high availability. */
  readonly failover?: readonly string[];
  /** The versions of QEMU, libvirt and GnuTLS, with their known defects. Missing if libvirt is down. */
  readonly engines?: readonly EngineReport[];
}

/**
 * Looks for everything that can be wrong with this host and its cluster. Changes nothing.
 * @param version of this program
 * @throws VirtxError denied to others than root
 */
export async function diagnose(version: string): Promise<Diagnosis> {
  requireRoot();
  using libc = Libc.open();
  const problems = new Problems();
  const credentials = await attempt(
    problems,
    "the credentials",
    () => problems.unless(NEW_CERTIFICATE, () => new CredentialStore(PKI_DIRECTORY).read()),
  );
  const isMember = credentials !== undefined || problems.found.length > 0;
  const isSingle = await isSingleHost();
  const mounts = poolMounts(libc.readKernelFile(MOUNTS_FILE));
  const gfs2 = await gfs2Findings(gfs2Host(libc), mounts);
  problems.add(...gfs2.others);
  const hung = gfs2.blocking.length > 0 ? gfs2.blocking : await hungPoolProblems(libc);
  if (hung.length > 0) {
    problems.add(...hung);
    await checkWithoutStorage(libc, problems, isMember && !isSingle);
    return {
      host: hostName(libc),
      cluster: credentials?.cluster ?? null,
      ...isSingle && { single: true },
      problems: problems.found,
      advice: storageAdvice(libc),
    };
  }
  const plan = await attempt<Pick<HostPlan, "uuid" | "name" | "program"> | undefined>(
    problems,
    "the host",
    () =>
      isSingle
        ? planSingleHost({ web: isMember }, problems)
        : planHost({ address: undefined, force: !isMember, replaceInsecure: false }, problems),
  );
  const config = await attempt(problems, "the configuration", () => readConfig(problems));
  const systemd = await Systemd.find();
  const told = await attempt(problems, "virtxd", askVirtxd) ?? { away: "its check failed" };
  if ((isMember || isSingle) && "away" in told) {
    const todo = "systemctl restart virtxd; if that does not help, journalctl -u virtxd -n 20 shows why";
    problems.add({ what: `virtxd does not answer: ${told.away}`, todo });
  }
  const allowedDevices = "away" in told ? [] : told.allowedDevices;
  const others = "away" in told ? [] : told.hosts.filter(({ uuid }) => uuid !== plan?.uuid);
  const forHa = (hypervisor: Hypervisor) =>
    haProblems("away" in told ? { vms: [] } : told.ha, hypervisor, systemd);
  const checks: Readonly<Record<string, () => readonly Problem[] | Promise<readonly Problem[]>>> = {
    "the services": () =>
      !systemd ? [] : isSingle ? bootProblems(systemd, ["virtxd"]) : isMember ? serviceProblems(systemd) : [],
    "the shared storage": () => storageProblems(libc, others.length > 0),
    "the snapshots of the system": snapperProblems,
    "the NFS clients": () => "away" in told ? [] : sameClientProblems(told.pools, plan?.uuid),
    "the leases": () => leaseProblems(systemd, isMember),
    "sanlock's timeouts": () => timingProblems("away" in told ? [] : told.hosts),
    "the host's UUID": () => plan ? passingHostUuid(systemd, plan.uuid) : [],
    "libvirt": () => config ? hypervisorProblems(libc, config, others.length > 0, forHa) : [],
    "the fence devices": () => plan && others.length > 0 ? fenceProblems(plan.uuid, others) : [],
    "the VMs' images": () => config ? startProblems(libc, config, allowedDevices) : [],
    "the bridges": () => bridgeProblems(libc),
    "the permissions": () => permissionProblems(plan?.program),
    "the certificate": () => "away" in told ? certificateProblems(credentials, plan) : [],
    "the cluster": () => "away" in told ? [] : clusterProblems(told, version),
    "the other hosts' versions": oldHostProblems,
    "the other hosts": () => credentials ? neighbourProblems(others, credentials) : [],
  };
  for (const [what, check] of Object.entries(checks)) {
    problems.add(...await attempt(problems, what, check) ?? []);
  }
  const zfs = await attempt(problems, "ZFS", () => zfsFindings(libc, mounts));
  problems.add(...zfs?.problems ?? []);
  const advice = await attempt(
    problems,
    "the platform",
    async () => [
      ...systemd && (isMember || isSingle) ? await shutdownAdvice(systemd) : [],
      ...storageAdvice(libc),
      ...await importAdvice(),
      ...await secureBootToolAdvice(),
      ...await guestfsAdvice(),
      ...await networkAdvice(),
      ...await platformAdvice(libc),
    ],
  );
  // Advice that cannot be given is no problem: the checks above report a daemon or storage that is away.
  const forVms = plan && !("away" in told)
    ? await attempt(new Problems(), "Secure Boot", () => secureBootVmAdvice(plan.uuid))
    : [];
  const forTokens = credentials && !("away" in told)
    ? await attempt(new Problems(), "the scoped tokens", () => scopeAdvice(libc))
    : [];
  const versions = config &&
    await attempt(new Problems(), "the engines' versions", () => engineVersions(config.libvirtUri));
  const engines = versions?.map(engineReport);
  const exposed = config && engines &&
    await attempt(new Problems(), "the exposed VMs", () => exposureAdvice(config.libvirtUri));
  return {
    host: plan?.name ?? hostName(libc),
    cluster: credentials?.cluster ?? null,
    ...isSingle && { single: true },
    problems: problems.found,
    advice: [
      ...advice ?? [],
      ...zfs?.advice ?? [],
      ...forVms ?? [],
      ...forTokens ?? [],
      ..."away" in told ? [] : caFindings(told, "advice"),
      ...(versions ?? []).flatMap(({ engine, version }) =>
        engine === "libvirt" ? oldLibvirtAdvice(version) : []
      ),
      ...defectAdvice(engines ?? []),
      ...exposed ?? [],
    ],
    ...engines && { engines },
    ...!("away" in told) && told.ha.failover && { failover: failoverTexts(told.ha) },
  };
}

function hostName(libc: Libc): string {
  return libc.readKernelFile("/proc/sys/kernel/hostname").trim();
}

/** The checks that are safe while a pool hangs. */
async function checkWithoutStorage(libc: Libc, problems: Problems, isInCluster: boolean): Promise<void> {
  await attempt(problems, "the configuration", () => readConfig(problems));
  const systemd = await Systemd.find();
  if (systemd && isInCluster) {
    problems.add(...await attempt(problems, "the services", () => serviceProblems(systemd)) ?? []);
  }
  problems.add(...await attempt(problems, "the bridges", () => bridgeProblems(libc)) ?? []);
}

async function scopeAdvice(libc: Libc): Promise<readonly Problem[]> {
  using server = localServer();
  const users = await scopedUsers(new Cluster(server), Date.now());
  if (!users) return [];
  return await tokenAdvice(users, new LocalFiles(libc));
}

/** While virtxd runs, it reports these itself. */
async function certificateProblems(
  credentials: Credentials | undefined,
  plan: Pick<HostPlan, "uuid"> | undefined,
): Promise<readonly Problem[]> {
  if (!credentials || !plan) return [];
  return await onSharedStorage((storage) => credentialProblems(credentials, plan, storage, Date.now()));
}

/** Undefined if the configuration file has mistakes. */
async function readConfig(problems: Problems): Promise<Config | undefined> {
  try {
    return (await loadConfig({ values: new Map() }, {})).values;
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    const isKnown = (where: string) => problems.found.some(({ what }) => what.startsWith(where));
    for (const { where, message } of error.problems) {
      if (!isKnown(where)) problems.add({ what: `${where}: ${message}`, todo: "correct that line" });
    }
    return undefined;
  }
}
