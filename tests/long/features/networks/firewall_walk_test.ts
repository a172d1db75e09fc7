// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { FirewallExplanation, VmFirewall } from "../../../../lib/model/api.gen.ts";
import { HostProcess } from "../../../../scripts/lab/host_process.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { NamespaceGuests } from "../../../lab/support/namespace_guests.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";
import { tcpVerdict } from "../../../support/network/paths.ts";
import { seededRandom } from "../../../support/virtual_time.ts";
import { walkLength } from "../../../support/walk_length.ts";
import { CREATE } from "../../support/desk.ts";
import { print } from "../../../../scripts/progress.ts";

const SEED = Number(Deno.env.get("VIRTX_TEST_SEED") ?? 1);
/** Each round has every action once. */
const ROUNDS = walkLength("VIRTX_TEST_ROUNDS", { short: 1, long: 3 });
const GROUPS = ["red", "green", "blue"];
const PEERS = [
  "",
  "@network:lan",
  "@set:all",
  "@group:red",
  "@group:blue",
  "@tag:role=red",
  "@tag:role=none",
];
const PORTS = [22, 80];
const PATIENCE_MS = 60_000;

interface Nic {
  network: string;
  group: string;
}

interface Vm {
  readonly name: string;
  readonly uuid: string;
  readonly mac: string;
  host: number;
  /** Each group has the tag role=NAME. */
  role: string;
  running: Nic;
  defined: Nic;
  addresses: readonly string[];
}

interface Rule {
  readonly group: string;
  readonly direction: string;
  readonly action: string;
  readonly port: number;
  readonly peer: string;
}

/** What the manual promises. It shares no code with the product. */
class Model {
  /** By group and flag. */
  readonly rules = new Map<string, Rule>();
  lanGroup = "none";

  groupsOf({ running, role }: Vm): readonly string[] {
    return GROUPS.filter((group) =>
      [running.group, role, running.network === "lan" && this.lanGroup].includes(group)
    );
  }

  verdict(from: Vm, to: Vm, port: number): string {
    const out = this.#filter(from, "out", to, port);
    if (out !== "allow") return out;
    return from.running.network === to.running.network ? this.#filter(to, "in", from, port) : "drop";
  }

  #filter(vm: Vm, direction: string, other: Vm, port: number): string {
    const groups = this.groupsOf(vm);
    const own = [...this.rules.values()].filter((rule) =>
      groups.includes(rule.group) && rule.direction === direction
    );
    const names = [
      "",
      "@set:all",
      `@network:${other.running.network}`,
      `@tag:role=${other.role}`,
      ...this.groupsOf(other).map((group) => `@group:${group}`),
    ];
    const matching = own.filter((rule) => rule.port === port && names.includes(rule.peer)).map(({ action }) =>
      action
    );
    const isLimited = direction === "in" ? groups.length > 0 : own.some(({ action }) => action === "allow");
    return ["drop", "reject", "allow"].find((action) => matching.includes(action)) ??
      (isLimited ? "drop" : "allow");
  }
}

Deno.test("real packets agree with firewall explain, whatever changes", async () => {
  const random = seededRandom(SEED);
  const pick = <T>(items: readonly T[]): T => items[Math.floor(random() * items.length)] ?? assert.fail();
  await using lab = await TestLab.up({ hosts: 2 });
  await using cluster = await LabCluster.start(lab);
  await using held = new AsyncDisposableStack();
  const agents = new Map<number, HostProcess>();
  const startAgent = async (n: number): Promise<void> => {
    // No systemd would end the dnsmasq of a killed agent.
    agents.get(n)?.kill("SIGTERM");
    await agents.get(n)?.status;
    const host = lab.host(n);
    await host.exec(["rm", "-f", "/run/virtxd-network/private/socket"]);
    agents.set(n, await HostProcess.spawn(host, ["virtxd", "--network-agent"], { log: "agent" }));
    await host.exec([
      "timeout",
      "60",
      "sh",
      "-c",
      "until test -S /run/virtxd-network/private/socket; do sleep 0.2; done",
    ]);
  };
  for (const n of [1, 2]) {
    await startAgent(n);
    held.defer(() => agents.get(n)?.[Symbol.asyncDispose]());
  }
  const cli = await CliHost.set(cluster, 1);
  const guests = new NamespaceGuests();
  const model = new Model();
  const history = [`seed ${SEED}`];
  const virtx = (line: string): Promise<string> => {
    history.push(line);
    return cli.must(`virtx ${line}`);
  };
  const get = async <T>(path: string): Promise<T> => await cluster.daemon(1).json("GET", path) as T;
  const attach = async (vm: Vm): Promise<void> => {
    await guests.attach(vm.name, lab.host(vm.host), vm.uuid);
    const { address } = await guests.lease(vm.name);
    const address6 = address.replace(/^10\.(\d+)\.0\./, "fd$1::");
    await guests.in(
      vm.name,
      `ip address add ${address6}/64 dev eth0 nodad; ip route replace default via fe80::1 dev eth0
      while ip address | grep -q tentative; do sleep 0.2; done`,
    );
    vm.addresses = [address, address6];
  };

  await virtx("network create lan --subnet 10.77.0.0/24 --subnet6 fd77::/64");
  await virtx("network create far --subnet 10.78.0.0/24 --subnet6 fd78::/64");
  await virtx("firewall address-set create all 10.0.0.0/8 fd00::/8");
  for (const group of GROUPS) await virtx(`firewall create ${group} --tag role=${group}`);
  const vms: Vm[] = [];
  for (const [at, group] of GROUPS.entries()) {
    const name = `vm${at}`;
    const mac = `52:54:00:00:00:0${at}`;
    const host = 1 + at % 2;
    const flags = `--host virt${host} --net lan,mac=${mac},firewall=${group} --custom role=none --start -q`;
    const uuid = (await cli.must(`${CREATE} ${name} ${flags}`)).trim();
    const nic = { network: "lan", group };
    vms.push({ name, uuid, mac, host, role: "none", running: nic, defined: nic, addresses: [] });
  }
  for (const vm of vms) await attach(vm);

  const flagOf = ({ direction, action, port, peer }: Rule): string =>
    `${direction} ${action}:tcp:${port}${peer}`;
  const addRules = async (group: string): Promise<void> => {
    const rules = ["allow", "allow", pick(["drop", "reject"])].map((action) => (
      { group, action, direction: pick(["in", "in", "in", "out"]), port: pick(PORTS), peer: pick(PEERS) }
    ));
    for (const rule of rules) model.rules.set(`${group} --remove-${flagOf(rule)}`, rule);
    await virtx(`firewall update ${group} ${rules.map((rule) => `--${flagOf(rule)}`).join(" ")}`);
  };
  const setNic = async (vm: Vm, network: string): Promise<void> => {
    vm.defined = { network, group: pick([...GROUPS, "none"]) };
    if (network === vm.running.network) vm.running = vm.defined;
    await virtx(`vm update ${vm.name} --net ${network},mac=${vm.mac},firewall=${vm.defined.group}`);
  };
  const actions: Readonly<Record<string, (vm: Vm) => Promise<unknown>>> = {
    addRules: () => addRules(pick(GROUPS)),
    removeRule() {
      const removal = pick([...model.rules.keys()]);
      model.rules.delete(removal);
      return virtx(`firewall update ${removal}`);
    },
    tag: (vm) => virtx(`vm update ${vm.name} -y --custom role=${vm.role = pick([...GROUPS, "none"])}`),
    networkGroup: () => virtx(`network update lan -y --firewall ${model.lanGroup = pick(["green", "none"])}`),
    nicGroup: (vm) => setNic(vm, vm.defined.network),
    moveNic: (vm) => setNic(vm, vm.defined.network === "lan" ? "far" : "lan"),
    async migrate(vm) {
      await guests.detach(vm.name);
      vm.host = 3 - vm.host;
      await virtx(`vm migrate ${vm.name} --host virt${vm.host}`);
      await attach(vm);
    },
    async restartVm(vm) {
      await guests.detach(vm.name);
      await virtx(`vm kill ${vm.name} --yes && virtx vm start ${vm.name}`);
      vm.running = vm.defined;
      await attach(vm);
    },
    async restartServices({ host }) {
      await startAgent(host);
      await cluster.startDaemon(host);
      await cluster.complete();
    },
  };

  const connections = vms.flatMap((from) =>
    vms.filter((to) => to !== from).flatMap((to) => PORTS.map((port) => ({ from, to, port })))
  );
  const seen = new Map<string, number>();
  const check = async (): Promise<void> => {
    const eventually = async (
      what: string,
      read: () => Promise<unknown>,
      expected: unknown,
    ): Promise<void> => {
      let found: unknown;
      await until(
        what,
        async () => `${found = await read().catch(String)}` === `${expected}` || undefined,
        PATIENCE_MS,
        500,
      )
        .catch(() => assert.fail(`${what}: ${found} instead of ${expected}, after\n${history.join("\n")}`));
    };
    for (const vm of vms) {
      const read = async (): Promise<unknown> =>
        (await get<VmFirewall>(`/vms/${vm.uuid}/firewall`)).nics.map((
          { network, groups },
        ) => [network, groups.map(({ name }) => name)]);
      await eventually(`the NIC of ${vm.name}`, read, [vm.running.network, model.groupsOf(vm).toSorted()]);
    }
    await Promise.all(connections.map(async ({ from, to, port }) => {
      const what = `${from.name} to ${to.name}:${port}`;
      const verdict = model.verdict(from, to, port);
      const path = `/firewall-explanation?from=${from.uuid}&to=${to.uuid}&protocol=tcp&port=${port}`;
      const explained = async (): Promise<unknown> =>
        (await get<FirewallExplanation>(path)).paths.map((one) => [one.destination, one.verdict]);
      await eventually(what, explained, to.addresses.map((address) => [address, verdict]));
      const met = await Promise.all(
        to.addresses.map((address) =>
          tcpVerdict(guests, from.name, address, port, verdict === "drop" ? 1 : 15)
        ),
      );
      assert.deepEqual(
        met,
        [verdict, verdict],
        `${what}: ${met} instead of ${verdict}, after\n${history.join("\n")}`,
      );
      seen.set(verdict, (seen.get(verdict) ?? 0) + met.length);
    }));
  };

  for (const group of GROUPS) await addRules(group);
  await check();
  // The first rules may all miss by chance.
  for (let round = 0; round < ROUNDS + (seen.size > 1 ? 0 : 2); round++) {
    // One VM has most turns, so that it also migrates and restarts with a change pending.
    const favourite = pick(vms);
    const turns = Object.entries(actions).map(([name, act]) => ({ name, act, order: random() }));
    for (const { name, act } of turns.sort((a, b) => a.order - b.order)) {
      const vm = random() < 0.7 ? favourite : pick(vms);
      history.push(`# ${name} ${vm.name}`);
      await act(vm);
      await check();
    }
  }
  print(`Connections with --seed ${SEED}: ${JSON.stringify(Object.fromEntries(seen))}\n`);
  assert.ok(seen.size > 1, "the rules made no difference");
});
