// SPDX-License-Identifier: GPL-2.0-or-later
import { CliHost } from "./cli_host.ts";
import { LabCluster } from "./lab_cluster.ts";
import type { LabDaemonOptions } from "./lab_daemon.ts";
import { TestLab } from "./test_lab.ts";

/** A pool that each host has for itself. */
export const LOCAL_POOL = "/vms/ds/local";

export interface WritingLab extends AsyncDisposable {
  readonly cluster: LabCluster;
  readonly one: CliHost;
  readonly two: CliHost;
}

/**
 * Two hosts with a shared and a local pool, for all the jobs that copy a running guest's disk. With one host,
 * `two` is that host as well.
 */
export async function writingLab(options: LabDaemonOptions = {}, hosts = 2): Promise<WritingLab> {
  await using starting = new AsyncDisposableStack();
  const lab = starting.use(await TestLab.up({ hosts }));
  for (let n = 1; n <= hosts; n++) {
    const mount = `mkdir -p /var/lib/pool ${LOCAL_POOL} && mount --bind /var/lib/pool ${LOCAL_POOL}`;
    await lab.host(n).exec(["sh", "-c", mount]);
  }
  const cluster = starting.use(await LabCluster.start(lab, options));
  const one = await CliHost.set(cluster, 1);
  const two = hosts === 1 ? one : await CliHost.set(cluster, 2);
  const started = starting.move();
  return { cluster, one, two, [Symbol.asyncDispose]: () => started.disposeAsync() };
}
