// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { NamespaceGuests } from "../../../lab/support/namespace_guests.ts";
import { startNetworkAgent } from "../../../lab/support/network_agent.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { paths } from "../../../support/network/paths.ts";

const CREATE = "virtx vm create --host virt1 --cpu-model maximum --memory 64MiB --disk size=1MiB --name";
const NIC = "mac=52:54:00:00:00:60";

Deno.test("extra addresses follow their VM", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2 });
  await using cluster = await LabCluster.start(lab);
  await using _first = await startNetworkAgent(lab.host(1));
  await using _second = await startNetworkAgent(lab.host(2));
  const desk = await CliHost.set(cluster, 1);
  const guests = new NamespaceGuests();
  const uuidOf = async (vm: string): Promise<string> =>
    JSON.parse(await desk.must(`virtx vm get ${vm} -o json`)).uuid;

  await step("all addresses work, also on another host", async () => {
    await desk.must("virtx network create lan --subnet 10.77.0.0/24");
    await desk.must(`${CREATE} db --net lan,${NIC} --address 10.77.0.60/24 --address 10.77.0.61/24 --start`);
    await desk.must("virtx firewall create db --in tcp:22,80");
    await desk.must(`virtx vm update db --net ${NIC},extra-ips=10.77.0.62,firewall=db`);
    await desk.shows("virtx network get lan", /0\.60[^]*0\.61[^]*0\.62/);
    await desk.must(`virtx vm migrate db --host virt2 && ${CREATE} web --net lan --start`);
    await guests.attach("web", lab.host(1), await uuidOf("web"));
    await guests.attach("db", lab.host(2), await uuidOf("db"));
    await guests.lease("web");
    assert.equal((await guests.lease("db")).address, "10.77.0.60");
    await guests.in("db", "for n in 61 62 63; do ip address add 10.77.0.$n/24 dev eth0; done");
    await paths(guests, "web 10.77.0.61 80", "web 10.77.0.62 80", "!web 10.77.0.63 80");
    await desk.must("virtx network forward create lan tcp:20080,20443 db");
  });

  await step("one command ends a connection to an extra address on another host", async () => {
    await guests.in("web", "busybox nc 10.77.0.62 22 -e sleep 300 >/dev/null 2>&1 &");
    await guests.in("web", "timeout 30 sh -c 'until ss -tn | grep -q ESTAB; do sleep 0.1; done'");
    await desk.must("virtx firewall update db --in drop:tcp:22");
    assert.match(await desk.must("virtx firewall disconnect --dry-run"), /^Would end 1 connection/);
    assert.match(
      await desk.must("virtx firewall disconnect"),
      /db +\S+ +10.77.0.62 +tcp:22 +inbound rule drop/,
    );
    assert.equal(await desk.must("virtx firewall disconnect"), "Ended 0 connections\n");
  });
});
