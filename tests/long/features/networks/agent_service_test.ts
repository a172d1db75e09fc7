// SPDX-License-Identifier: GPL-2.0-or-later
/** The network agent as a service of hosts that init and join have set up. */
import assert from "node:assert/strict";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { CREATE } from "../../support/desk.ts";
import { setUpForNetworks } from "../../support/network_lab.ts";
import { NamespaceGuests } from "../../../lab/support/namespace_guests.ts";
import { paths } from "../../../support/network/paths.ts";

Deno.test("a managed network and its rules last without virtxd, and through a power failure", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, bare: true });
  await setUpForNetworks(lab);
  const cluster = LabCluster.running(lab);
  const one = await CliHost.set(cluster, 1);
  const two = await CliHost.set(cluster, 2);
  assert.notEqual((await one.sh("systemctl is-active virtxd-network")).code, 0);
  assert.equal((await one.sh("virtx network create lan")).stderr, "");
  await two.must("virtx firewall create db --in tcp:22 --tag role=db");
  const web = (await one.must(`${CREATE} web --host virt1 --net lan --start -q`)).trim();
  const db = (await one.must(`${CREATE} db --host virt2 --custom role=db --net lan --start -q`)).trim();
  const guests = new NamespaceGuests();
  /** Connects the VM "db" as the namespace `name`, and checks that only its allowed port is reached. */
  const requireFiltered = async (name: string): Promise<void> => {
    await guests.attach(name, two.host, db);
    const { address } = await guests.lease(name);
    await paths(guests, `web ${address} 22`, `!web ${address} 80`);
  };

  await t.step("a check names a blocked port, and no VM goes where its network is missing", async () => {
    assert.equal(await one.must("virtx network check lan"), "lan: works on 2 hosts\n");
    await two.must("iptables -I INPUT -p udp --dport 4789 -j DROP");
    const { code, stdout } = await one.sh("virtx network check lan");
    await two.must("iptables -D INPUT 1");
    assert.equal(code, 1);
    assert.match(stdout, /^FROM.*\nvirt1 +virt2 .*UDP port 4789 is blocked.*\n$/);
    await two.must("ip link add br7 up type bridge");
    assert.match(
      (await one.sh("virtx network create side --bridge br7")).stderr,
      /on virt1, there is no device br7/,
    );
    await one.must(`virtx network create side --bridge virt2=br7 && ${CREATE} edge --net side --start`);
    assert.match((await one.sh("virtx vm migrate edge --host virt1")).stderr, /no uplink on this host/);
    await one.must("virtx network update side --bridge virt1=br0 && virtx vm migrate edge --host virt1");
    await one.must("virtx vm kill edge --yes");
  });

  await t.step("traffic, DHCP and DNS go on without virtxd", async () => {
    for (const cli of [one, two]) await cli.must("systemctl stop virtxd");
    await guests.attach("web", one.host, web);
    const { dns } = await guests.lease("web");
    await requireFiltered("db");
    assert.match(await guests.in("web", `busybox nslookup -type=a db.lan.internal ${dns}`), /Name:\s+db\./);
    await guests.detach("db");
    for (const cli of [one, two]) await cli.must("systemctl start virtxd");
  });

  await t.step("after a power failure the network is there for autostart", async () => {
    await two.shows("virtx vm update db --custom virtx.autostart=yes && echo done", /done/);
    await two.host.crash();
    await lab.lab.boot(two.host);
    await two.shows("virtx vm get db -o 'template={state}'", /running/);
    await requireFiltered("rebooted");
  });
});
