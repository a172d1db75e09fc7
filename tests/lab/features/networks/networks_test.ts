// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { until } from "../../../../scripts/lab/until.ts";
import { checkScene } from "../../../support/cli_documents.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { paths } from "../../../support/network/paths.ts";
import { CliHost } from "../../support/cli_host.ts";
import { LabCluster } from "../../support/lab_cluster.ts";
import { NamespaceGuests } from "../../support/namespace_guests.ts";
import { startNetworkAgent } from "../../support/network_agent.ts";
import { TestLab } from "../../support/test_lab.ts";

const PATIENCE_MS = 120_000;
/** The address that db asks for. */
const DB = "10.77.0.9";

Deno.test("a managed network connects guests on two hosts, and a firewall group filters them", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2 });
  await using cluster = await LabCluster.start(lab);
  await using agents = new AsyncDisposableStack();
  for (const host of lab.lab.hosts) agents.use(await startNetworkAgent(host));
  const desk = await CliHost.set(cluster, 1);
  const guests = new NamespaceGuests();
  /** Runs a command that warns of each host where its change is not in force. */
  const change = async (line: string, warning: string = "") => {
    const { code, stderr } = await desk.sh(line);
    assert.deepEqual({ code, stderr }, { code: 0, stderr: warning });
  };
  let web = "";

  await step("the network works on both hosts", async () => {
    await change("virtx network create lan --subnet 10.77.0.0/24 --no-nat");
    assert.equal(await desk.must("virtx network check lan"), "lan: works on 2 hosts\n");
  });

  await step("guests get their addresses by DHCP, and names by DNS", async () => {
    await change(
      "virtx firewall create db --in tcp:22 --tag role=db",
      "Warning: no VM has the tag role=db yet\n",
    );
    const start = async (name: string, n: number, flags: string) => {
      const hardware = "--cpu-model maximum --memory 64MiB --disk size=1MiB";
      const create = `virtx vm create --name ${name} --host virt${n} ${hardware} ${flags} --start -q`;
      await guests.attach(name, lab.host(n), (await desk.must(create)).trim());
      return await guests.lease(name);
    };
    const lease = await start("web", 1, "--net lan");
    web = lease.address;
    assert.deepEqual(
      await start("db", 2, `--net lan,ip=${DB} --custom role=db`),
      { address: DB, dns: "10.77.0.1", domain: "lan.internal" },
    );
    const network = JSON.parse(await desk.must("virtx network get lan -o json"));
    const assigned: { name: string; addresses: string[] }[] = network.addresses;
    assert.deepEqual(
      Object.fromEntries(assigned.map(({ name, addresses }) => [name, addresses[0]])),
      { web, db: DB },
    );
    checkScene("vm ip", await desk.must("virtx vm ip db -o json"));
    // virt1 hears of the other host's guest later.
    const lookUp = `busybox nslookup -type=a db.${lease.domain} ${lease.dns} || true`;
    const resolves = async () => (await guests.in("web", lookUp)).includes(DB) || undefined;
    await until("web to resolve db", resolves, PATIENCE_MS);
  });

  await step("only what the group allows reaches the tagged guest", async () => {
    await paths(guests, `web ${DB} 22`, `db ${web} 80`, `db ${web}`);
    await paths(guests, `!web ${DB} 80`, `!web ${DB}`);
  });

  await step("a changed group is in force on the other host when the command returns", async () => {
    await change("virtx firewall update db --in tcp:80 --in icmp --remove-in tcp:22");
    await paths(guests, `!web ${DB} 22`, `web ${DB} 80`, `web ${DB}`);
  });

  await step("a guest cannot use an address that is not its own", async () => {
    const renumber = (address: string) =>
      guests.in("web", `ip -4 address flush dev eth0; ip address add ${address}/24 dev eth0`);
    await renumber("10.77.0.200");
    await paths(guests, `!web ${DB} 80`);
    await renumber(web);
    await paths(guests, `web ${DB} 80`);
  });

  await step("a rule follows its named peer, and explain, vm get and the log tell of it", async () => {
    await change("virtx firewall update db --in 'drop:tcp:80@role=bad # quarantine'");
    await paths(guests, `web ${DB} 80`);
    await desk.must("virtx vm update web --custom role=bad");
    await desk.shows(
      "virtx firewall explain web db tcp:80 || true",
      /drop +inbound rule drop:tcp:80@tag:role=bad/,
    );
    await paths(guests, `!web ${DB} 80`);
    assert.match(
      await desk.must("virtx vm get db"),
      /filtered by db \(tag role=db\)\n.*\(quarantine\), \d+ packet/,
    );
    assert.match(
      await desk.must("virtx firewall log db"),
      RegExp(`drop +in +${web} +${DB} +tcp:80 +db: drop`),
    );
  });

  await step("a forward reaches the guest through either host, with the client's address", async () => {
    const client = await guests.addClient("client", lab.host(1));
    await change(`virtx network update lan --nat && virtx firewall update db --in tcp:22@${client}`);
    await guests.in("db", "ip route add default via 10.77.0.1");
    await change("virtx network forward create lan tcp:2222 db:22");
    await paths(guests, ...lab.lab.hosts.map(({ address }) => `client ${address} 2222`));
    assert.match(
      await desk.must(`virtx firewall explain ${client} ${lab.host(1).address} tcp:2222`),
      /port 22 of db/,
    );
    await desk.must("virtx vm create --name gone --memory 64MiB --disk size=1MiB --net lan");
    await desk.must("virtx network forward create lan tcp:2223 gone && virtx vm delete gone --yes");
    await desk.shows(
      `virtx firewall explain ${client} ${lab.host(1).address} tcp:2223 || echo closed`,
      /tcp-2223 leads to no VM[^]*closed/,
    );
  });

  await step("a NIC whose move is pending follows its groups, also after a restart of virtxd", async () => {
    const mac = await guests.in("web", "cat /sys/class/net/eth0/address");
    await change("virtx firewall create own --in tcp:22 --in tcp:80 && virtx network create next");
    await desk.must(`virtx vm update web --net mac=${mac},firewall=own`);
    await desk.shows("virtx vm get web", /filtered by own/);
    await desk.must(`virtx vm update web --net next,mac=${mac},firewall=none`);
    await cluster.startDaemon(1);
    await cluster.complete();
    await change("virtx firewall update own --remove-in tcp:80");
    await paths(guests, `db ${web} 22`, `!db ${web} 80`);
    assert.match((await desk.sh("virtx firewall delete own")).stderr, /used by web/);
  });

  await step("a group names the NIC that it cannot filter, and one command adopts it", async () => {
    await desk.must(
      "virtx vm create --name plain --host virt2 --memory 64MiB --disk size=1MiB --net bridge=br0 --custom a=b",
    );
    const group = "virtx firewall create tagged --tag a=b";
    assert.match((await desk.sh(group)).stderr, /cannot filter the NICs of plain on br0; .*network adopt/s);
    await desk.must(`virtx vm delete plain --storage --yes && ${group}`);
    assert.match(await desk.must("virtx trash restore plain 2>&1"), /NIC on br0 is disconnected/);
    // With its link up, it is like a VM from before an upgrade.
    const uuid = (await desk.must("virtx vm get plain -o template={uuid}")).trim();
    const connect = `virsh dumpxml ${uuid} | sed '/<link state/d' | virsh define /dev/stdin`;
    await lab.host(2).exec(["sh", "-ec", connect]);
    const remedy = /NIC \S+ of plain is on br0, where .* cannot filter it; run virtx network adopt plain/;
    await desk.shows("virtx problem list -o json || true", remedy);
    const create = "virtx vm create --host virt1 --memory 64MiB --disk size=1MiB --name";
    await desk.must(`${create} twin --net bridge=br0 --start --cpu-model maximum`);
    await desk.must(`${create} odd --net bridge=br0 --net bridge=br7`);
    for (const vms of ["odd", "plain odd"]) {
      assert.match((await desk.sh(`virtx network adopt ${vms}`)).stderr, /there is no device br7/);
    }
    assert.doesNotMatch(
      await desk.must("virtx network list; virtx vm export plain"),
      /bridge .*br0|managed: br0/,
    );
    // Two hosts find at once that the network is missing.
    const said = await desk.must("virtx network adopt plain twin");
    assert.equal(said.match(/moved to new network br0/g)?.length, 1, said);
    assert.match(said, /twin.* network br0; .*next start/);
    await desk.shows("virtx firewall get tagged", /plain .* br0 +tag a=b +filtered/);
    assert.match(await desk.must("virtx network adopt plain"), /has no NIC on a plain bridge/);
  });

  await step("a router is not adopted into a network with anti-spoofing", async () => {
    await desk.must("virtx vm create --name router --memory 64MiB --disk size=1MiB --net bridge=br0");
    assert.match(await desk.must("virtx network adopt router --no-guard"), /new network bridge1/);
    assert.equal(JSON.parse(await desk.must("virtx network get bridge1 -o json")).guard, false);
  });

  await step("flushed rules and a host firewall are reported", async () => {
    await lab.host(2).exec(["sh", "-ec", "nft flush ruleset; iptables -P FORWARD DROP"]);
    const named = /virt2.* a host firewall .*table ip filter/;
    assert.match((await desk.sh("virtx network create third")).stderr, named);
    assert.match((await desk.sh("virtx network check lan")).stdout, named);
    await desk.shows("virtx problem list -o json || true", /network_blocked[^]*network_repaired/);
  });
});
