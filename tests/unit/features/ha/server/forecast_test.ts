// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../../../lib/diagnostics/log.ts";
import { failoverTexts } from "../../../../../lib/cli/views/ha_status.ts";
import { HeartbeatFile } from "../../../../../lib/features/ha/server/fence/heartbeat_file.ts";
import { forecast } from "../../../../../lib/features/ha/server/forecast.ts";
import type { HostLease } from "../../../../../lib/model/lease.ts";
import { Libc } from "../../../../../lib/posix/libc.ts";
import { LocalFiles } from "../../../../../lib/posix/local_files.ts";
import { Tree } from "../../../../../lib/posix/tree.ts";
import { TempDir } from "../../../../support/temp_dir.ts";

const NAMES = ["a", "b", "c", "d"];

function leaseOf(host: string): HostLease {
  return { id: 1 + 600 * NAMES.indexOf(host), generation: 2, stamp: 500n, ioTimeoutS: 10, proof: undefined };
}

/** All hosts but d have a BMC. */
async function predicted(file: HeartbeatFile, type: string, stats: string = ""): Promise<string> {
  const hosts = NAMES.map((name) => ({ uuid: name, name, state: "active", since: 0, why: "", next: "" }));
  const bmc = { system: "", address: "redfish://bmc", user: "", poweron: false };
  const failover = await forecast({
    leases: {
      member: { id: 1, timing: { ioTimeoutS: 10, fireTimeoutS: 60 } },
      hostLeases: () => Promise.resolve(new Map(NAMES.map((host) => [host, leaseOf(host)]))),
    },
    devices: { all: NAMES.slice(0, 3).map((host) => ({ ...bmc, host })) },
    heartbeats: () => Promise.resolve(file),
    pool: () => assert.fail(),
    log: silentLogger,
    libc: {
      readKernelFile: () => `1 0 0:1 / /vms rw - ${type} nas:/vms rw`,
      findKernelFile: () => `device nas:/vms mounted on /vms with fstype nfs4\n\tnfsv4:\t${stats}\n`,
    },
  }, hosts);
  return failoverTexts({ failover, hosts }).join("\n");
}

// DirectFiles never unloads its library.
Deno.test("the predicted failover time follows the heartbeats and the NFS lease", {
  sanitizeResources: false,
}, async () => {
  await using directory = await TempDir.create();
  using libc = Libc.open();
  const file = new HeartbeatFile(new Tree(directory.path, new LocalFiles(libc)));
  assert.match(
    await predicted(file, "ext4"),
    /^about 164 s for d: no fence device.*\nabout 107 s for a, b.* c: .*$/,
  );
  await file.write("a", leaseOf("a"));
  assert.doesNotMatch(await predicted(file, "ext4"), /30 s/, "no other host would watch it");
  await file.write("b", leaseOf("b"));
  for (const [writer, change] of [["c", { generation: 1 }], ["c", { stamp: 460n }], ["x", {}]] as const) {
    await file.write(writer, { ...leaseOf("c"), ...change });
    assert.match(
      await predicted(file, "ext4"),
      /107 s for c: no usable heartbeat.*\nabout 30 s for a.* b: fenced/,
    );
  }
  assert.match(await predicted(file, "nfs4", "lease_time=20"), /about 30 s/);
  assert.match(await predicted(file, "nfs4", "lease_time=90"), /93 s for a.*lease time of 90 s.*allow 30 s$/);
  assert.match(await predicted(file, "nfs4"), /lease time is unknown/);
  assert.doesNotMatch(await predicted(file, "ceph"), /30 s/);
});
