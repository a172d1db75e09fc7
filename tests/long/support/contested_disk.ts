// SPDX-License-Identifier: GPL-2.0-or-later
import type { Disk } from "../../../lib/model/vm.ts";
import type { LabHost } from "../../../scripts/lab/host.ts";
import type { LabCluster } from "../../lab/support/lab_cluster.ts";
import type { WriterDisk } from "../../lab/support/writer_guest.ts";
import { LEASED, SMALL_VMDEF } from "../../support/vmdef_examples.ts";

/** Starts a VM through the API of a host. */
export async function boot(cluster: LabCluster, n: number, vm: string): Promise<void> {
  await cluster.daemon(n).json("POST", `/vms/${vm}/runstate/boot`);
}

/** Ends a guest through the API of a host, like a pulled plug. */
export async function end(cluster: LabCluster, n: number, vm: string): Promise<void> {
  await cluster.daemon(n).json("DELETE", `/vms/${vm}/runstate/boot`, { force: 2 });
}

/** Creates a VM with leases on the writer's disk, starts it, and waits until it writes. Returns its UUID. */
export async function startWriter(
  cluster: LabCluster,
  n: number,
  { name, osdisk, written }: { readonly name: string; readonly osdisk: Disk; readonly written: WriterDisk },
): Promise<string> {
  const vmdef = { ...SMALL_VMDEF, ...LEASED, name, memory: { total: 64, hp: false }, osdisk };
  const vm = await cluster.daemon(n).json<string>("POST", "/vms", { vmdef, host: cluster.uuid(n) });
  const before = await written.marker();
  await boot(cluster, n, vm);
  await written.writtenSince(before);
  return vm;
}

/** The definition of a VM as virtxd has left it, with its leases. */
export async function definitionOf(host: LabHost, vm: string): Promise<string> {
  return await host.exec(["virsh", "dumpxml", "--inactive", vm]);
}

/** Starts a guest past virtxd and its records, so that only leases can refuse it. Returns why they did. */
export async function createByVirsh(host: LabHost, xml: string): Promise<string | undefined> {
  const { code, stderr } = await host.run(["virsh", "create", "/dev/stdin"], {
    stdin: xml,
    timeoutMs: 300_000,
  });
  if (code === 0) return undefined;
  if (!stderr.includes("Failed to acquire lock")) throw new Error(`virsh on ${host.name}: ${stderr}`);
  return stderr;
}
