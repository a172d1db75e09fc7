// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { ClusterTestCheck } from "../../../../lib/model/api.gen.ts";
import { losePackets } from "../../../../scripts/lab/faults/packets.ts";
import type { LabHost } from "../../../../scripts/lab/host.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { LEFTOVERS, testCluster } from "../../../lab/support/cluster_checks.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { setBmc, startBmc } from "../../support/lab_bmc.ts";
import { setUpForNetworks } from "../../support/network_lab.ts";

/** Before a restored copy starts, libvirt runs /run/fault with the path of its disk. */
const HOOK = String.raw`#!/bin/sh
disk=$(grep -o "/vms/[^']*[0-9]r/disk0.qcow2" | head -n 1)
[ "$2" != prepare ] || [ -z "$disk" ] || [ ! -e /run/fault ] || sh /run/fault "$disk"
`;
const FLIP_DATA = 'qemu-io -f qcow2 -c "write -P 7 1500k 512" "$1" >/dev/null';
const HOLD =
  "touch /vms/held; for i in $(seq 600); do [ -e /run/fault ] || break; sleep 0.2; done; rm /vms/held";

async function plant(host: LabHost, script: string): Promise<AsyncDisposable> {
  await host.exec(["tee", "/run/fault"], { stdin: script });
  return { [Symbol.asyncDispose]: async () => void await host.exec(["rm", "/run/fault"]) };
}

function failures(checks: readonly ClusterTestCheck[]): Readonly<Record<string, string>> {
  const failed = checks.filter(({ result }) => result === "failed");
  return Object.fromEntries(
    failed.map(({ check, host, target, detail }) => [`${check} ${host || target}`, detail]),
  );
}

Deno.test("cluster test on three hosts", async (t) => {
  await using lab = await TestLab.up({ hosts: 3, bare: true });
  for (const host of lab.lab.hosts) {
    await host.exec(["install", "-D", "/dev/stdin", "/etc/libvirt/hooks/qemu"], { stdin: HOOK });
  }
  await setUpForNetworks(lab);
  const cluster = LabCluster.running(lab);
  const cli = await CliHost.set(cluster);
  await using bmc = await startBmc(lab.host(2), () => Promise.resolve());
  await setBmc(cli, "virt2", bmc);
  await cli.must(`set -e; virtx network create lan
    virtx vm create --name bystander --memory 64MiB --disk size=1MiB --host virt1 --start
    virtx snapshot job set all --all --exclude bystander --schedule '* * * * *' --keep-last 2`);
  const bystander = (): Promise<string> =>
    cli.must("virsh -q list --id; virtx operation list --vm bystander -o name");
  const before = await bystander();
  const leftovers = async (): Promise<string> =>
    (await Promise.all(lab.lab.hosts.map((host) => host.exec(["bash", "-c", LEFTOVERS])))).join("");
  /** Interrupts a test on virt2 while it has two VMs and two backups. */
  const interrupted = async (interrupt: string): ReturnType<CliHost["sh"]> => {
    await using _held = await plant(lab.host(2), HOLD);
    const ended = cli.sh("echo $$ >pid; exec virtx cluster test --host virt2 --pool /vms");
    await cli.shows("ls /vms", /held/);
    await cli.must(interrupt);
    return ended;
  };

  await t.step("each planted fault fails its own check", async () => {
    await using faults = new AsyncDisposableStack();
    faults.use(await plant(lab.host(1), FLIP_DATA));
    faults.use(await losePackets({ from: [lab.host(1)], to: [lab.host(3)], port: 4789 }));
    const closedPorts = ["INPUT", "-p", "tcp", "--syn", "--dport", "49152:49215", "-j", "REJECT"];
    await lab.host(2).exec(["iptables", "-I", ...closedPorts]);
    faults.defer(async () => void await lab.host(2).exec(["iptables", "-D", ...closedPorts]));
    bmc.answer = () => new Response(null, { status: 401 });
    faults.defer(() => bmc.answer = undefined);
    const failed = failures(await testCluster(cli, "--host virt1 --host virt2"));
    assert.deepEqual(Object.keys(failed), ["restore virt1", "migrate virt1", "fence virt2", "network lan"]);
    assert.match(failed["restore virt1"] ?? "", /wrong data/);
    assert.equal(await leftovers(), "");
  });

  await t.step("Ctrl-C returns once nothing is left", async () => {
    const { code, stdout } = await interrupted(`set -e
      virtx cluster test 2>&1 | grep 'a test is running'
      virtx snapshot job list -o 'template={vms}' | grep -x 0
      kill -INT $(cat pid); timeout 60 sh -c 'until grep -q "cancelling an operation" /var/log/virtxd.log; do sleep 0.1; done'`);
    assert.equal(code, 130);
    assert.match(stdout, /fence +passed .* from virt3, virt1/);
    assert.match(stdout, /cleanup +passed/);
    assert.equal(await leftovers(), "");
  });

  await t.step("a read-only pool and a dead host fail it", async () => {
    await lab.host(2).exec(["mount", "-o", "remount,bind,ro", "/vms"]);
    await lab.host(3).crash();
    await cli.shows("sleep 2; virtx host list", /virt3.*failed/);
    await cli.shows("sleep 2; virtx host list", /virt2.*storage/);
    const failed = failures(await testCluster(cli, "--host virt2 --host virt3"));
    assert.match(failed["host virt2"] ?? "", /cannot use the shared storage/);
    assert.match(failed["host virt3"] ?? "", /not active/);
  });

  await t.step("no other VM was touched, and no host powered off", async () => {
    assert.equal(await bystander(), before);
    assert.deepEqual(bmc.resets, []);
  });
});
