// SPDX-License-Identifier: GPL-2.0-or-later
import type { Ceph } from "../../../scripts/lab/ceph.ts";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { until } from "../../../scripts/lab/until.ts";

/** Replaces a host's /vms by CephFS, with its own ceph-fuse. */
export async function mountCephFs(host: LabHost, ceph: Ceph): Promise<void> {
  await host.install(`${ceph.directory}/keyring`, "/etc/ceph/keyring");
  await host.exec(["tee", "/etc/ceph/ceph.conf"], {
    stdin: `[global]\nmon host = v2:${ceph.monitor.hostname}:${ceph.monitor.port}\n`,
  });
  await host.exec(["cp", "-aT", "/vms", "/tmp/vms"]);
  await host.exec(["umount", "/vms"]);
  await host.startDaemon("ceph-fuse", ["/usr/bin/ceph-fuse", "-f", "/vms"]);
  await until(
    "CephFS to be mounted",
    async () => (await host.run(["mountpoint", "/vms"])).code === 0 || undefined,
    120_000,
    500,
  );
  await host.exec(["cp", "-an", "/tmp/vms/.", "/vms"]);
}

/** Adds a user with the capabilities that the manual names for fencing. */
export async function fenceLogin(ceph: Ceph): Promise<{ user: string; password: string }> {
  const key = await ceph.run(
    "ceph",
    "auth",
    "get-or-create-key",
    "client.fence",
    "mon",
    "allow r",
    "mds",
    "allow *",
  );
  return { user: "fence", password: key.trim() };
}
