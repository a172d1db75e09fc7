// SPDX-License-Identifier: GPL-2.0-or-later
/** Interfaces on Open vSwitch, whose switch runs without the kernel's module. */
import assert from "node:assert/strict";
import { must } from "../../scripts/command.ts";
import { unpackedPackages } from "../../scripts/kernel_guest/image.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { ServingGuest } from "../lab/support/serving_guest.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";

const MAC = "52:54:00:00:00:07";
const NETWORK = `<network><name>switch</name><forward mode="bridge"/><bridge name="ovs0"/>
  <virtualport type="openvswitch"/></network>`;

/** Gives a host the network "switch", and the address 192.0.N.1 in each of the VLANs 10 and 20. */
async function startSwitch(cli: CliHost): Promise<void> {
  const tree = await unpackedPackages(["openvswitch-switch"]);
  await must(["cp", "--archive", tree, await cli.host.path("/opt/ovs")]);
  await cli.must(`set -e
    mkdir -p /run/openvswitch /etc/openvswitch
    for program in $(find /opt/ovs -type f -name 'ovs*' -perm -u+x); do
      own=/usr/local/bin/$(basename $program)
      printf '#!/bin/sh\\nLD_LIBRARY_PATH=/opt/ovs/usr/lib/x86_64-linux-gnu exec %s "$@"\\n' $program > $own
      chmod +x $own
    done
    ovsdb-tool create /etc/openvswitch/conf.db /opt/ovs/usr/share/openvswitch/vswitch.ovsschema
    ovsdb-server /etc/openvswitch/conf.db --remote=punix:/run/openvswitch/db.sock --detach > /dev/null 2>&1
    ovs-vswitchd --detach > /dev/null 2>&1
    ovs-vsctl add-br ovs0 -- set bridge ovs0 datapath_type=netdev
    for id in 10 20; do
      ovs-vsctl add-port ovs0 vlan$id tag=$id -- set interface vlan$id type=internal
      ip address add 192.0.$id.1/24 dev vlan$id && ip link set vlan$id up
    done
    echo '${NETWORK}' | virsh net-create /dev/stdin`);
}

Deno.test("an interface reaches its own VLAN and no other, also after a change while it runs", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const cli = await CliHost.set(cluster);
  await startSwitch(cli);
  await using guest = await ServingGuest.start(cli, `--net network=switch,mac=${MAC},vlan=10`);
  const addresses = "for id in 10 20; do ip address replace 192.0.$id.2/24 dev eth1; done";
  await guest.run(addresses);
  const reached = "for id in 10 20; do ping -c 1 -W 2 192.0.$id.1 > /dev/null && echo $id; done";
  const change = (settings: string) =>
    cli.must(`virtx vm update web1 --net mac=${MAC},${settings} --apply now-or-refuse`);

  await step("it begins in its VLAN", () => guest.shows(reached, /^10$/));

  await step("it moves to another one", async () => {
    await change("vlan=20");
    await guest.shows(reached, /^20$/);
    assert.deepEqual(await guest.pending(), []);
  });

  await step("it becomes a trunk", async () => {
    await change("vlan=10,trunk=20+30");
    await guest.shows(reached, /^10$/);
    assert.match(await cli.must("ovs-vsctl show"), /tag: 10\s+trunks: \[10, 20, 30\]/);
  });

  await step("it reaches its VLAN without a network of libvirt, too", async () => {
    await cli.must("virtx vm kill web1 --yes");
    const onLinuxBridge = await cli.sh(`virtx vm update web1 --net mac=${MAC},bridge=br0 --dry-run`);
    const isOld = Number.parseInt(await cli.must("virsh --version")) < 11;
    assert.equal(/needs libvirt 11/.test(onLinuxBridge.stdout + onLinuxBridge.stderr), isOld);
    await change("bridge=ovs0,vlan=20,trunk=none");
    await cli.must("virtx vm start web1");
    await guest.follow(cli.host);
    await guest.shows(`${addresses}; ${reached}`, /^20$/);
    await cli.must("virtx vm update web1 --net bridge=ovs0,vlan=10 --apply now-or-refuse");
    assert.equal(await cli.must("ovs-vsctl show | grep -c 'Port vnet'"), "2\n");
  });

  await step("it leaves all VLANs", async () => {
    await change("vlan=0,trunk=none");
    await guest.shows(reached, /^$/);
    assert.doesNotMatch(await cli.must("ovs-vsctl show"), /trunks/);
    assert.deepEqual(await guest.pending(), []);
  });
});
