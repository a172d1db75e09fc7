// SPDX-License-Identifier: GPL-2.0-or-later
import { ConfigError, loadConfig } from "../daemon/config.ts";
import type { Config } from "../daemon/settings.ts";
import type { Hypervisor } from "../libvirt/hypervisor.ts";
import type { Credentials } from "../pki/credentials.ts";
import { CredentialStore } from "../pki/credentials.ts";
import { Libc } from "../posix/libc.ts";
import { type HostPlan, planHost, requireRoot } from "../setup/examination.ts";
import { passingHostUuid } from "../setup/libvirt_setup.ts";
import { PKI_DIRECTORY } from "../setup/membership.ts";
import { type Problem, Problems } from "../setup/problems.ts";
import { onSharedStorage } from "../setup/shared_files.ts";
import { Systemd } from "../setup/systemd.ts";
import { settlesWithin } from "../std/timeout.ts";
import { bridgeProblems } from "./bridge_problems.ts";
import { clusterProblems } from "./cluster_problems.ts";
import { credentialProblems, NEW_CERTIFICATE } from "./credential_problems.ts";
import { fenceProblems } from "./fence_problems.ts";
import { haProblems } from "./ha_problems.ts";
import { hypervisorProblems } from "./hypervisor_problems.ts";
import { leaseProblems } from "./lease_problems.ts";
import { neighbourProblems } from "./neighbour_problems.ts";
import { permissionProblems } from "./permission_problems.ts";
import { serviceProblems } from "./service_problems.ts";
import { startProblems } from "./start_problems.ts";
import { sameClientProblems, storageAdvice, storageProblems } from "./storage_problems.ts";
import { timingProblems } from "./timing_problems.ts";
import { askVirtxd } from "./told.ts";

/** How long each group of checks may take. */
const LIMIT_MS = 60_000;

/** The state of a host and its cluster. */
export interface Diagnosis {
  readonly host: string;
  /** The UUID of its secure cluster, or null if it is in none. */
  readonly cluster: string | null;
  readonly problems: readonly Problem[];
  /** What could be better, although the host works as it is. */
  readonly advice: readonly Problem[];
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
  const credentials = await problems.unless(NEW_CERTIFICATE, () => new CredentialStore(PKI_DIRECTORY).read());
  const isMember = credentials !== undefined || problems.found.length > 0;
  const plan = await planHost({ address: undefined, force: !isMember, replaceInsecure: false }, problems);
  const config = await readConfig(problems);
  const systemd = await Systemd.find();
  const told = await askVirtxd();
  if (isMember && "away" in told) {
    const todo = "systemctl restart virtxd; if that does not help, journalctl -u virtxd -n 20 shows why";
    problems.add({ what: `virtxd does not answer: ${told.away}`, todo });
  }
  const allowedDevices = "away" in told ? [] : told.allowedDevices;
  const others = "away" in told ? [] : told.hosts.filter(({ uuid }) => uuid !== plan?.uuid);
  const forHa = (hypervisor: Hypervisor) =>
    haProblems("away" in told ? { vms: [] } : told.ha, hypervisor, systemd);
  problems.add(
    ...await withinLimit("the services", isMember && systemd ? serviceProblems(systemd) : []),
    ...await withinLimit("the shared storage", storageProblems(libc, others.length > 0)),
    ...("away" in told ? [] : sameClientProblems(told.pools, plan?.uuid)),
    ...await withinLimit("the leases", leaseProblems(systemd, isMember)),
    ...await withinLimit("sanlock's times", timingProblems("away" in told ? [] : told.hosts)),
    ...(plan ? await passingHostUuid(systemd, plan.uuid) : []),
    ...await withinLimit("libvirt", config ? hypervisorProblems(libc, config, others.length > 0, forHa) : []),
    ...await withinLimit(
      "the fence devices",
      plan && others.length > 0 ? fenceProblems(plan.uuid, others) : [],
    ),
    ...await withinLimit("the VMs' images", config ? startProblems(libc, config, allowedDevices) : []),
    ...bridgeProblems(libc),
    ...await permissionProblems(plan?.program),
    ...("away" in told
      ? await withinLimit("the certificate", certificateProblems(credentials, plan))
      : clusterProblems(told, version)),
    ...await withinLimit("the other hosts", credentials ? neighbourProblems(others, credentials) : []),
  );
  return {
    host: plan?.name ?? libc.readKernelFile("/proc/sys/kernel/hostname").trim(),
    cluster: credentials?.cluster ?? null,
    problems: problems.found,
    advice: storageAdvice(libc),
  };
}

/** While virtxd runs, it reports these itself. */
async function certificateProblems(
  credentials: Credentials | undefined,
  plan: HostPlan | undefined,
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

/** Waits for checks, but not for ever: a dead storage, for example, never answers. */
async function withinLimit(
  what: string,
  checks: readonly Problem[] | Promise<readonly Problem[]>,
): Promise<readonly Problem[]> {
  const running = Promise.resolve(checks);
  if (await settlesWithin(LIMIT_MS, running)) return await running;
  return [{ what: `The checks of ${what} have not ended within ${LIMIT_MS / 1_000} s` }];
}
