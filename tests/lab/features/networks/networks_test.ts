// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { agentPaths } from "../../../../lib/model/network_agent.ts";
import { exists } from "../../../../scripts/files.ts";
import { HostProcess } from "../../../../scripts/lab/host_process.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { paths } from "../../../support/network/paths.ts";
import { CliHost } from "../../support/cli_host.ts";
import { LabCluster } from "../../support/lab_cluster.ts";
import { NamespaceGuests } from "../../support/namespace_guests.ts";
import { TestLab } from "../../support/test_lab.ts";

const PATIENCE_MS = 120_000;
/** The address that db asks for. */
const DB = "10.77.0.9";

Deno.test("a managed network connects guests on two hosts, and a firewall group filters them", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2 });
  await using cluster = await LabCluster.start(lab);
  await using agents = new AsyncDisposableStack();
  for (const host of lab.lab.hosts) {
    agents.use(await HostProcess.spawn(host, ["virtxd", "--network-agent"], { log: "agent" }));
    const socket = await host.path(agentPaths().socket);
    await until(`the agent of ${host.name}`, async () => await exists(socket) || undefined, PATIENCE_MS);
  }
  const desk = await CliHost.set(cluster, 1);
  const guests = new NamespaceGuests();
  /** Runs a command that warns of each host where its change is not in force. */
  const change = async (line: string) => {
    const { code, stderr } = await desk.sh(line);
    assert.deepEqual({ code, stderr }, { code: 0, stderr: "" });
  };
  let web = "";

  await step("the network works on both hosts", async () => {
    await change("virtx network create lan --subnet 10.77.0.0/24 --no-nat");
    assert.equal(await desk.must("virtx network check lan"), "lan: works on 2 hosts\n");
  });

  await step("guests get their addresses by DHCP, and names by DNS", async () => {
    await change("virtx firewall create db --in tcp:22 --tag role=db");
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
});
