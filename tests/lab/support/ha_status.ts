// SPDX-License-Identifier: GPL-2.0-or-later
import { errorMessage } from "../../../lib/model/error.ts";
import type { HaState, HaVmState } from "../../../lib/model/cluster/ha.ts";
import { until } from "../../../scripts/lab/until.ts";
import type { LabCluster } from "./lab_cluster.ts";

/** A lease is free 140 s after the last renewal at the latest, and a busy machine takes its time. */
export const HA_PATIENCE_MS = 400_000;

/** Polls once a second, for as long as a failover may take. */
export async function eventually(what: string, isSo: () => boolean | Promise<boolean>): Promise<void> {
  await until(what, async () => await isSo() || undefined, HA_PATIENCE_MS, 1_000);
}

/** A VM in the answer of GET /ha. */
export type HaVm = Omit<HaVmState, "policy">;

/** What host n says of high availability. */
export async function haStatus(cluster: LabCluster, n: number): Promise<{ hosts: HaState[]; vms: HaVm[] }> {
  return await cluster.daemon(n).json("GET", "/ha");
}

/** Waits until host n shows a host or a VM in a way. A failure has what it showed last. */
export async function untilShown(
  cluster: LabCluster,
  n: number,
  uuid: string,
  wanted: { readonly state: string; readonly host?: string; readonly why?: RegExp },
): Promise<HaState & Partial<HaVm>> {
  let last: unknown;
  try {
    return await until(
      `host ${n} to show ${uuid} as ${JSON.stringify(wanted)}`,
      async () => {
        const status = await haStatus(cluster, n).catch((error) => void (last = errorMessage(error)));
        if (status === undefined) return undefined;
        const { hosts, vms } = last = status;
        const item: HaState & Partial<HaVm> | undefined = [...hosts, ...vms].find((item) =>
          item.uuid === uuid
        );
        const isSo = item?.state === wanted.state && (wanted.host ?? item.host) === item.host &&
          (wanted.why?.test(item.why) ?? true);
        return isSo ? item : undefined;
      },
      HA_PATIENCE_MS,
      1_000,
    );
  } catch (error) {
    throw new Error(`${errorMessage(error)}: ${JSON.stringify(last)}\n${cluster.daemon(n).process.output}`);
  }
}
