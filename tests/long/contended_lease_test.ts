// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Leases } from "../../lib/lease/leases.ts";
import { LocalFiles } from "../../lib/posix/local_files.ts";
import { Tree } from "../../lib/posix/tree.ts";
import { labDirectory } from "../../scripts/lab/state.ts";
import { until } from "../../scripts/lab/until.ts";
import { untilHeld } from "../lab/support/leased_lab.ts";
import { TestLab } from "../lab/support/test_lab.ts";

const SPACE = "/vms/lock/__VIRTX__DISKS__";
const LEASE = "__VIRTX__DISKS__:key:/vms/lock/key/key:0";
const FORMAT = `mkdir -p /vms/lock/key; touch ${SPACE} /vms/lock/key/key; chown -R sanlock /vms/lock
sanlock client init -s __VIRTX__DISKS__:0:${SPACE}:0; sanlock client init -r ${LEASE}`;
/** Waits for a line in a FIFO, so that both hosts ask within a millisecond. */
const CONTEND = `read go </vms/go$1; exec sanlock client command -r ${LEASE} -c /bin/sleep 0.2`;

Deno.test("a lease that two hosts have contended for counts as free once the winner has released it", async () => {
  await using lab = await TestLab.up({ hosts: 2, sanlock: true, certified: false }); // no virtxd runs
  const [one, hosts] = [lab.host(1), lab.lab.hosts];
  await one.exec(["sh", "-ec", `${FORMAT}; mkfifo /vms/go0 /vms/go1`]);
  await Promise.all(
    hosts.map((host, at) =>
      host.exec(["sanlock", "client", "add_lockspace", "-s", `__VIRTX__DISKS__:${at + 1}:${SPACE}:0`], {
        timeoutMs: 240_000,
      })
    ),
  );
  await until(
    "a release that leaves the owner in the leader record",
    async () => {
      await Promise.all([
        ...hosts.map((host, at) => host.run(["sh", "-c", CONTEND, "sh", String(at)])),
        one.exec(["sh", "-c", "exec 3>/vms/go0 4>/vms/go1; echo >&3; echo >&4"]),
      ]);
      for (const host of hosts) await untilHeld(host, []);
      return /^timestamp [1-9]/m.test(await one.exec(["sanlock", "direct", "read_leader", "-r", LEASE])) ||
        undefined;
    },
    600_000,
    0,
  );

  const tree = new Tree(`${labDirectory(lab.name)}/vms`, new LocalFiles());
  using leases = new Leases({ tree, hostUuid: crypto.randomUUID() });
  assert.equal(await leases.holder("key"), undefined);
  await one.startDaemon("holder", [
    "/usr/sbin/sanlock",
    "client",
    "command",
    "-r",
    LEASE,
    "-c",
    "/bin/sleep",
    "600",
  ]);
  await untilHeld(one, ["key"]);
  await until(
    "the next holder to be told",
    async () => (await leases.holder("key"))?.id === 1 || undefined,
    60_000,
  );
});
