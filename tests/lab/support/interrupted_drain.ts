// SPDX-License-Identifier: GPL-2.0-or-later
/** What the short and the long test of a drain share: virtxd of host 1 is killed while that is drained. */
import assert from "node:assert/strict";
import type { DrainReport } from "../../../lib/model/cluster/drain.ts";
import { until } from "../../../scripts/lab/until.ts";
import type { CliHost } from "./cli_host.ts";
import type { LabCluster } from "./lab_cluster.ts";

export const DRAIN_TIMEOUT_MS = 1_800_000;
export const SMALL = "--cpu-model maximum --memory 16MiB -q";

/** The drain of a host, or undefined while that host does not answer. */
export function reportOf(cluster: LabCluster, n = 1): Promise<DrainReport | undefined> {
  return cluster.daemon(n).json<DrainReport>("GET", `/hosts/${cluster.uuid(n)}/drain`).catch(() => undefined);
}

/** Each VM with its state and host, once all invariants hold: no second guest, and nothing left over. */
export async function whereabouts(desk: CliHost): Promise<string[]> {
  await desk.cluster.settled(300_000);
  return (await desk.must("virtx vm list -o 'template={name} {state} {host}'")).trim().split("\n");
}

/** Starts a new VM without an operating system on host 1. Returns its UUID. */
export async function startIdleVm(desk: CliHost, name: string, flags = ""): Promise<string> {
  return (await desk.must(
    `virtx vm create --name ${name} ${SMALL} --host virt1 --disk size=8MiB --start ${flags}`,
  )).trim();
}

/** @param movedCounts for each kill, how many VMs have moved by then. Another one is migrating */
export async function killDuringDrain({ cluster }: CliHost, movedCounts: readonly number[]): Promise<void> {
  for (const moved of movedCounts) {
    await until(`${moved} VMs to have moved, and another one to migrate`, async () => {
      const { phase = "draining", vms = [] } = await reportOf(cluster) ?? {};
      assert.equal(phase, "draining", JSON.stringify(vms));
      const count = (wanted: string): number => vms.filter(({ state }) => state === wanted).length;
      return (count("moved") >= moved && count("migrating") > 0) || undefined;
    }, DRAIN_TIMEOUT_MS);
    await killAndRestart(cluster);
  }
}

/** Resumes host 1, kills its virtxd while a VM returns, and waits until the resume has succeeded. */
export async function killDuringResume(desk: CliHost): Promise<void> {
  await desk.must("virtx host resume virt1 --no-wait");
  await until("a VM to return", async () => {
    const { phase, vms = [] } = await reportOf(desk.cluster) ?? {};
    assert.notEqual(phase, "resumed", "the resume has ended before the kill");
    return vms.some(({ state }) => state === "returning") || undefined;
  }, DRAIN_TIMEOUT_MS);
  await killAndRestart(desk.cluster);
  const { code, stdout } = await desk.sh("virtx host drain virt1 --status", DRAIN_TIMEOUT_MS);
  assert.equal(code, 0, stdout);
}

async function killAndRestart(cluster: LabCluster): Promise<void> {
  const host = cluster.host(1);
  await cluster.killDaemon(1);
  // A kill in the middle of a record leaves its temporary file, which hosts only remove after an hour.
  const { stdout } = await host.run(["find", "/vms/.virtxd", "-name", ".*.tmp"]);
  await cluster.startDaemon(1);
  await host.exec(["rm", "-f", ...stdout.split("\n").filter(Boolean)]);
}
