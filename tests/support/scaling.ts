// SPDX-License-Identifier: GPL-2.0-or-later
/** What the tests share which prove that no route scans the VMs of other hosts. */
import openapi from "../fixtures/api/openapi.json" with { type: "json" };

/** The numbers of VMs on the two absent hosts whose files are counted. */
export const FEW_AND_MANY = [2, 20] as const;

/** The routes that no test counts, by the reason. */
const UNCOUNTED: readonly string[] = Object.values({
  "need the kernel's iSCSI initiator": "IscsiDiscover IscsiLogin IscsiRescan IscsiLogout",
  "needs Ceph": "StorageAddNetwork",
  "needs a vSphere": "ImportLoginSet",
  "needs guests that run, and only calls other routes": "ClusterTest",
  "is only sent while a transfer stalls, and answers from memory": "RemoteRequestAsk VaultRequestAsk",
  "exists only on hosts that run with --insecure": "HostSecure",
}).flatMap((routes) => routes.split(" "));

/** These need two clusters or mounts of their own, so tests/long/scaling_test.ts counts them. */
export function needsLab(operationId: string): boolean {
  return /^(Remote|Replica|Vault|VmReplicate$|VmSwitchover$|Directory)/.test(operationId);
}

/** The changing routes that a test must count, and that the metrics of its daemons do not show. */
export function uncalledRoutes(metrics: string, isOfTest: (operationId: string) => boolean): string[] {
  return Object.values(openapi.paths).flatMap((path) => Object.entries(path))
    .filter(([method]) => method !== "get").map(([, { operationId }]): string => operationId)
    .filter((id) => isOfTest(id) && !UNCOUNTED.includes(id) && !metrics.includes(`operation="${id}"`));
}

/**
 * Describes a scan, if the traced calls have more files of the second host than of the first.
 * @param mayStat whether only opened files count
 */
export function scanIn(
  calls: readonly string[],
  hosts: readonly string[],
  mayStat: boolean,
): string | undefined {
  const counted = mayStat ? /openat\(.*\.(xml|qcow2)"/ : /\.(xml|qcow2)"/;
  const [few = 0, many = 0] = hosts.map((host) =>
    calls.filter((call) => call.includes(host) && counted.test(call)).length
  );
  // A background look-up of one VM can straddle two lines. A scan differs by 18 or more.
  return many > few + 2 ? `${few} and ${many} calls` : undefined;
}
