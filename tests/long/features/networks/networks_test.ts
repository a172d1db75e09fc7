// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { HostProcess } from "../../../../scripts/lab/host_process.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { installServingGuest } from "../../../lab/support/lab_daemon.ts";
import { ServingGuest } from "../../../lab/support/serving_guest.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { CREATE } from "../../support/desk.ts";
import { HaLab } from "../../support/ha_lab.ts";
import { confinedAgent, setUpForNetworks } from "../../support/network_lab.ts";
import { NamespaceGuests } from "../../../lab/support/namespace_guests.ts";
import { paths } from "../../../support/network/paths.ts";
import { IS_LONG } from "../../../support/walk_length.ts";

/** Configures a guest's NIC with nothing but what DHCP tells it. */
async function lease(guest: ServingGuest, device: string = "eth0"): Promise<void> {
  const script = [
    "#!/bin/sh",
    "ip link set $interface up; test $1 = bound || exit 0",
    "ip link set $interface mtu $mtu; ip address add $ip/$mask dev $interface",
    "echo nameserver $dns >/etc/resolv.conf; echo search $domain >>/etc/resolv.conf",
  ];
  await guest.run(`(${script.map((line) => `echo '${line}'`).join("; ")}) >/run/lease; chmod +x /run/lease`);
  await guest.shows(`udhcpc -nqf -i ${device} -O mtu -s /run/lease`, /lease of 10\./);
}

async function addressOf(cli: CliHost, vm: string): Promise<string> {
  const { addresses } = JSON.parse(await cli.must("virtx network get lan -o json"));
  return addresses.find(({ name }: { name: string }) => name === vm).addresses[0];
}

function connect(host: string, port: number): string {
  return `nc -w 3 ${host} ${port} -e true 2>/dev/null && echo open || echo closed`;
}

// The long form of tests/lab/features/networks/networks_test.ts, whose guests have no kernel of their own.
Deno.test("Linux guests on a managed network, across two hosts", { ignore: !IS_LONG }, async (t) => {
  await using lab = await TestLab.up({ hosts: 2, bare: true });
  await setUpForNetworks(lab);
  const cluster = LabCluster.running(lab),
    one = await CliHost.set(cluster, 1),
    two = await CliHost.set(cluster, 2);
  await one.must("virtx network create lan");
  await two.must("virtx firewall create db --in tcp:22 --tag role=db");
  for (const [name, flags] of [["web", "--host virt1"], ["db", "--host virt2 --custom role=db"]]) {
    await installServingGuest(one.host, `/vms/ds/${name}.qcow2`);
    await one.must(`virtx vm create --name ${name} ${flags} --cpu-model maximum --memory 256MiB --net lan \
      --disk path=/vms/ds/${name}.qcow2,man=managed --user root --start`);
  }
  await using web = await ServingGuest.find(one, "web");
  await using db = await ServingGuest.find(two, "db");
  const address = await addressOf(one, "db");

  await t.step("they get their addresses, and find each other by name", async () => {
    for (const guest of [web, db]) await lease(guest);
    assert.ok((await db.run("ip address")).includes(`${address}/24`));
    await db.shows("ping -c 1 -s 1400 web", /1 packets received/);
    await web.shows(connect("db.lan.internal", 22), /open/);
  });

  await t.step("a TCP connection and the rules last through live migrations", async () => {
    await db.run("httpd -p 80 -h /run");
    await web.run("mkfifo /run/said && (setsid nc -l -p 7 <>/run/said >/dev/null 2>&1 &)");
    await web.shows("netstat -ltn", /:7 /);
    await db.run("mkfifo /run/quiet && (setsid nc web 7 <>/run/quiet >/run/heard 2>&1 &)");
    for (const [round, to] of [undefined, one, two].entries()) {
      if (to) {
        await one.must(`virtx vm migrate db --host ${to.host.name}`);
        await db.follow(to.host);
      }
      await web.run(`echo round-${round} >/run/said`);
      await db.shows("cat /run/heard", new RegExp(`round-${round}`));
      assert.equal(await web.run(connect("db", 80)), "closed");
    }
    await lease(db);
    assert.equal(await addressOf(two, "db"), address);
  });

  await t.step("a running guest gets a group and a NIC", async () => {
    const mac = await web.run("cat /sys/class/net/eth0/address");
    await one.must(`virtx firewall create shut && virtx vm update web --net mac=${mac},firewall=shut`);
    await db.shows(connect("web", 22), /closed/);
    await one.must("virtx network create back --subnet 10.9.0.0/24 --no-nat");
    await one.must("virtx vm update db --net back,ip=10.9.0.9 --apply now-or-refuse");
    await lease(db, "eth1");
    assert.match(await db.run("ip address"), /10\.9\.0\.9/);
    assert.deepEqual([await web.pending(), await db.pending()], [[], []]);
    assert.match((await one.sh("virtx network delete back")).stderr, /it is used by db/);
  });
});

Deno.test("HA restarts a VM with its address, rules and forward, on a host with a confined agent", async () => {
  await using ha = await HaLab.up({ hosts: 2, writers: [], watchdog: false });
  await using _lost = await HostProcess.spawn(ha.host(2), ["virtxd", "--network-agent"], { log: "agent" });
  await using _confined = await confinedAgent(ha.host(1));
  const cli = await CliHost.set(ha.cluster, 1);
  await cli.must("virtx network create lan && virtx firewall create db --in tcp:5432");
  await cli.shows("virtx network check lan", /works on 2/);
  await cli.must(`${CREATE} db --host virt1 --net lan,firewall=db --start`);
  const uuid = (await cli.must("virtx vm get db -o 'template={uuid}'")).trim(),
    address = await addressOf(cli, "db");
  const guests = new NamespaceGuests();
  const client = await guests.addClient("client", ha.host(1));
  await cli.must(
    `virtx firewall update db --in tcp:80@${client} && virtx network forward create lan tcp:443 db:80`,
  );
  const isReachedOn = async (n: number, through: readonly number[]): Promise<void> => {
    await guests.attach("db", ha.host(n), uuid);
    await guests.lease("db");
    await paths(guests, ...through.map((entry) => `client ${ha.host(entry).address} 443`));
    await guests.detach("db");
  };
  await isReachedOn(1, [1, 2]);
  await cli.must("virtx vm migrate db --host virt2");
  await isReachedOn(2, [1, 2]);
  await ha.protect(uuid);
  await cli.shows("nft list table bridge virtxd | grep -c 'dport 5432' || true", /^0$/m);
  await ha.host(2).crash();
  const first = "ip link show master vtx.lan | grep -q vtn- && nft list table bridge virtxd";
  const rules = await until(
    "the restart",
    async () => (await cli.sh(first)).stdout || undefined,
    600_000,
    500,
  );
  assert.ok(rules.includes("dport 5432") && rules.includes(`ip saddr ${address} accept`), rules);
  await cli.shows("virtx vm guest get db", new RegExp(address));

  await isReachedOn(1, [1]);

  using _hung = ha.hang(1);
  await cli.must("nft flush ruleset");
  await cli.shows("nft list ruleset", /dport 5432/);
});
