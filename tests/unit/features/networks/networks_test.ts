// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { ClusterObjects } from "../../../../lib/registry/cluster_objects.ts";
import { FIREWALLS } from "../../../../lib/features/networks/server/objects.ts";
import { must } from "../../../../scripts/command.ts";
import { Realm } from "../../../../scripts/lab/realm.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { runInProcess } from "../../../support/cli_in_process.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { localTree } from "../../../support/local_tree.ts";
import { VIRTXD } from "../../../support/program.ts";
import { SecuredDaemon } from "../../../support/secured_daemon.ts";

const CREATE = "vm create --memory 64MiB --disk size=1MiB --name";

Deno.test("managed networks on one host, with the real agent", { ignore: Deno.uid() !== 0 }, async (t) => {
  const step = dependentSteps(t);
  await using host = await SecuredDaemon.start();
  await using held = new AsyncDisposableStack();
  // The agent gets a network namespace of its own, so that it changes nothing on this machine.
  const realm = held.adopt(await Realm.start(`agent-${crypto.randomUUID()}`, ["net"]), (one) => one.end());
  const inside = (script: string): Promise<string> =>
    must(realm.enter(["net", "pid"], ["sh", "-ec", script]));
  const admin = { VIRTX_API_SERVER: `unix:${host.socket}`, HOME: host.root.path };
  const virtx = async (line: string, env: Record<string, string> = admin): Promise<string> => {
    const { code, stdout, stderr } = await runInProcess(line, { env });
    assert.equal(code, 0, `${line}: ${stderr}`);
    return stdout + stderr;
  };
  const refused = async (line: string, why: RegExp, env: Record<string, string> = admin): Promise<void> => {
    const { code, stderr } = await runInProcess(line, { env });
    assert.match(code === 0 ? `${line} passes` : stderr.replace(/\s+/g, " "), why);
  };
  const shows = (ask: () => Promise<string>, pattern: RegExp): Promise<unknown> =>
    until(`${pattern}`, async () => pattern.test(await ask().catch(String)) || undefined, 60_000, 300);
  const rules = (): Promise<string> => inside("nft list ruleset");

  await step("without the agent no guest starts", async () => {
    assert.match(await virtx("network create lan --subnet 198.51.100.0/24"), /Warning: not in force on/);
    await virtx(`${CREATE} web --net lan`);
    await refused("vm start web", /needs the network "lan", but the service virtxd-network does not answer/);
    await inside(`ip link set lo up; chmod 755 ${host.root.path}
      VIRTX_TEST_ROOT=${host.root.path} ${VIRTXD.join(" ")} --network-agent >/dev/null 2>&1 &`);
    await shows(() => virtx("network check lan"), /works on 1 host/);
  });

  await step(
    "a start puts addresses and rules in force, and shows them without a guest agent",
    async () => {
      await virtx("firewall create db --in tcp:5432");
      await virtx(`${CREATE} db --net lan,ip=198.51.100.9,firewall=db --start`);
      assert.match(await rules(), /dport 5432[^]*ip saddr 198.51.100.9 accept/);
      assert.match(await virtx("vm export db"), /managed: lan[^]*ip: "?198.51.100.9[^]*firewall/);
      await shows(() => virtx("vm list --addresses"), /db .*198.51.100.9/);
      assert.match(
        await virtx("firewall create web --in tcp:443 --tag role=web"),
        /Warning: no VM has the tag role=web yet\n/,
      );
      await virtx("vm update web --custom role=web");
      await shows(rules, /dport 443/);
      assert.match(await virtx("firewall update db --tag role=bd"), /no VM has the tag role=bd/);
      await virtx("vm update web --custom role=bd");
      assert.match(await virtx("vm get web"), /filtered by db \(tag role=bd\)/);
      await virtx("vm update web --custom role=web");
      assert.doesNotMatch(await virtx("firewall update web --tag role=web"), /no VM/);
    },
  );

  await step("refusals change nothing", async () => {
    const before = await virtx("network list -o json");
    await refused("network create lan", /it exists/);
    await refused("network create Lan", /at most 11 of a-z/);
    await refused("network create two --subnet 198.51.0.0/16", /overlaps 198.51.100.0\/24 of network "lan"/);
    await refused("network create two --vlan 20 --uplink eno99", /there is no device eno99/);
    await refused("network create two --bridge lo", /lo is not a Linux bridge/);
    await refused("network create two --bridge nobody=br0", /there is no host "nobody"/);
    await refused("network create two --mtu 500", /mtu.*1280/);
    await refused("network update lan --mtu 1300", /used by db, web/);
    await refused("network delete lan", /used by db, web/);
    await refused("firewall delete web", /used by web/);
    await refused("firewall update web --in icmp:8", /need the protocol tcp or udp/);
    await refused(`${CREATE} new --net lan,ip=198.51.100.9`, /belongs to VM "\w+" \(/);
    await refused(`${CREATE} new --net lan,firewall=typo`, /no firewall group "typo"/);
    await refused(`${CREATE} new --net bridge=br0,firewall=db`, /needs a managed network/);
    await refused(`${CREATE} new --net br0`, /use bridge=br0/);
    assert.equal(await virtx("network list -o json"), before);
  });

  await step("a clone gets its own address, and a restored VM its old one", async () => {
    await shows(() => virtx("network get lan"), /web .* 198.51.100.2\b/);
    for (const line of ["vm backup web", "vm delete web --storage --yes", "vm kill db --yes"]) {
      await virtx(line);
    }
    for (const line of ["vm clone db copy", "vm start copy", "backup restore web --yes", "vm start web"]) {
      await virtx(line);
    }
    assert.match(await virtx("network get lan"), /web .*100.2\b.*\n +copy .*100.3\b.*\n +db .*100.9\b/);
    assert.match(await virtx("vm get copy"), /firewall db/);
  });

  await step("copies, renames, reverts and the trash keep groups, and share no address", async () => {
    for (const line of ["vm backup db", "backup restore db --name twin", "vm start twin"]) await virtx(line);
    assert.match(await virtx("network get lan"), /twin .*100.4\b/);
    for (
      const line of [
        "vm kill twin --yes",
        "snapshot create twin one",
        "vm update twin --name other",
        "snapshot revert other one --yes",
        "vm delete other --storage --yes",
        "trash restore other",
        "vm start other",
      ]
    ) await virtx(line);
    assert.match(await virtx("vm get other"), /firewall db/);
    await shows(() => Deno.readTextFile(host.root.at("virtxd-network/lan.names")), /100.4 other.lan/);
    for (const line of ["vm kill other --yes", "vm delete other --storage --yes"]) await virtx(line);
  });

  await step("an import says that it leaves groups out", async () => {
    await virtx("vm export-ova db /vms/ds/db.ova");
    assert.match(
      await virtx("vm import-ova /vms/ds/db.ova --name new --net lan"),
      /firewall\s+groups/,
    );
    await virtx("vm delete new --yes");
  });

  await step("a scoped token uses only the networks given to it", async () => {
    const [token = ""] =
      /vx\w_\S+/.exec(await virtx("token create blue --role operator --vms blue* --no-private")) ?? [];
    const blue = { VIRTX_CONFIG: host.root.at("config.toml"), VIRTX_PROFILE: "blue" };
    await Deno.writeTextFile(blue.VIRTX_CONFIG, `[profiles.blue]\nservers = ["${host.url}"]\n`);
    await Deno.mkdir(host.root.at("credentials"));
    await Deno.writeTextFile(host.root.at("credentials/blue.pem"), host.authority.certificate);
    await Deno.writeTextFile(host.root.at("credentials/blue.token"), token, { mode: 0o600 });
    for (const net of ["lan", "bridge=vtx.lan"]) {
      await refused(`${CREATE} blue --net ${net}`, /not given to/, blue);
    }
    await virtx("network update lan --user blue --range 198.51.100.2-198.51.100.99");
    for (
      const flags of [
        "lan,ip=198.51.100.200",
        "lan,extra-ips=198.51.100.200",
        "lan --address 198.51.100.98/24 --address 198.51.100.200/24",
        "lan --address 198.51.100.200/24",
      ]
    ) {
      await refused(`${CREATE} blue --net ${flags}`, /outside the range/, blue);
    }
    await virtx(`${CREATE} blue --net lan,ip=198.51.100.99`, blue);
    await refused("firewall disconnect", /admin/, blue);
    const forward = "network forward create lan";
    await refused(`${forward} tcp:20443 blue`, /offers operators no ports/, blue);
    await virtx("network update lan --forward-ports 20000-20999");
    await virtx(`${forward} tcp:20001 web`);
    await virtx(`${forward} tcp:20443 blue:443`, blue);
    await refused(`${forward} tcp:20999-21000 blue`, /only the ports 20000-20999/, blue);
    await refused(`${forward} tcp:20999,21000 blue`, /only the ports 20000-20999/, blue);
    await refused(`${forward} tcp:20002 blue --listen 192.0.2.1`, /needs the role admin/, blue);
    for (const line of ["create lan tcp:20002 web", "update tcp-20001 blue", "delete tcp-20001"]) {
      await refused(`network forward ${line}`, /not allowed/, blue);
    }
    await virtx("network forward delete tcp-20443", blue);
    await virtx("network forward delete tcp-20001");
    await virtx("network update lan --user none");
    await refused(`${forward} tcp:20443 blue`, /not given to/, blue);
    await virtx("vm update blue --memory 96MiB", blue);
    await refused("vm update blue --net lan", /not given to/, blue);
    await refused("vm clone blue blue2", /not given to/, blue);
    await virtx("vm update blue --remove-net lan", blue);
  });

  await step("no guest starts while a group that may be its own is rejected", async () => {
    const unsigned = new ClusterObjects(FIREWALLS, { tree: localTree(host.root.path) });
    await unsigned.change("lost", () => ({ name: "lost", rules: [], tags: ["role=db"] }));
    await refused("vm start db", /a firewall group cannot be read: firewalls\/lost/);
    assert.match(await virtx("firewall update db --in tcp:5432"), /not in force on \S+ firewalls\/lost/);
    for (const line of ["firewall create lost", "vm start db", "vm kill db --yes"]) await virtx(line);
  });

  await step("apply passes a guest's address on only if it stops that guest", async () => {
    const file = host.root.at("pair.json");
    const write = (...vms: (readonly [last: number, state: string])[]): Promise<void> =>
      Deno.writeTextFile(
        file,
        JSON.stringify(vms.map(([last, state], at) => ({
          name: `pair${at}`,
          state,
          memory: "64MiB",
          disks: [{ size: "1MiB" }],
          nets: [{ managed: "lan", ip: `198.51.100.${last}` }],
        }))),
      );
    await write([50, "running"], [51, "stopped"]);
    await virtx(`apply ${file}`);
    await shows(() => virtx("network get lan"), /pair0 .*100.50\b.*\n +pair1 .*100.51\b/);
    await write([51, "running"], [50, "running"]);
    await refused(`apply ${file}`, /Nothing was changed: .* of VM pair0, which keeps it while it runs/);
    await write([51, "stopped"], [50, "running"]);
    await virtx(`apply ${file}`);
    await shows(() => virtx("network get lan"), /pair1 .*100.50\b.*\n +pair0 .*100.51\b/);
    for (const line of ["vm kill pair1 --yes", "vm delete pair0 pair1 --yes"]) await virtx(line);
  });

  await step("a running NIC follows its groups while its move is pending", async () => {
    const mac = "52:54:00:00:00:77";
    await virtx("network create next");
    await virtx("firewall create own --in tcp:7001");
    await virtx(`${CREATE} moved --net lan,mac=${mac} --start`);
    await virtx(`vm update moved --net mac=${mac},firewall=own`);
    await shows(() => virtx("vm get moved"), /on lan: filtered by own \(NIC\)\n +in +own: tcp:7001\n/);
    await virtx(`vm update moved --net next,mac=${mac},firewall=none`);
    await virtx("firewall update own --remove-in tcp:7001 --in tcp:7002@role=web");
    assert.deepEqual((await rules()).match(/dport 700\d/g), ["dport 7002", "dport 7002"]);
    assert.match(
      await virtx("firewall explain web moved tcp:7002"),
      /allow +inbound rule tcp:7002@tag:role=web/,
    );
    assert.match(await virtx("firewall get own"), /moved +\S+ +lan +NIC +filtered/);
    await refused("firewall delete own", /used by moved/);
    for (
      const line of [
        "vm kill moved --yes",
        "firewall delete own",
        "vm delete moved --yes",
        "network delete next",
      ]
    ) await virtx(line);
  });

  await step("a forward takes no port that is in use, and warns of the VM's firewall", async () => {
    const forward = "network forward create lan";
    assert.match(await virtx(`${forward} tcp:20080-20089 copy:80`), /firewall of copy drops tcp:80-89/);
    await refused(`${forward} tcp:20089 web --listen 0.0.0.0`, /"tcp-20080-20089" already has/);
    await refused(`${forward} tcp:20-25 web`, /the hosts need tcp:22 for SSH/);
    await refused(`${forward} tcp:20100-20200 web:65500`, /would end at 65600/);
    await refused(`${forward} tcp:20100 web --listen 127.0.0.1`, /loopback/);
    await refused(`${forward} tcp:20100 blue`, /blue has no NIC on network "lan"/);
    await refused("network update lan --no-nat", /its port forwards need NAT/);
    using service = Deno.listen({ port: 0 });
    await refused(`${forward} tcp:${service.addr.port} web`, /a service of \S+ uses|for migrations/);
    await virtx("network forward delete tcp-20080-20089");
  });

  await step("a NIC has several addresses, which no other VM gets", async () => {
    const statics = ["198.51.100.60", "198.51.100.61", "192.0.2.7"].map((ip) => `--address ${ip}/24`).join(
      " ",
    );
    const nic = "mac=52:54:00:00:00:60";
    assert.match(
      await virtx(`${CREATE} many --net lan,${nic},extra-ips=198.51.100.62 ${statics}`),
      /drops\s+192.0.2.7/,
    );
    await shows(rules, /ip saddr { 198.51.100.60, 198.51.100.61, 198.51.100.62 } accept/);
    assert.match(await virtx("firewall explain web 198.51.100.62 icmp"), /many has no firewall group/);
    for (
      const flags of [
        ",ip=198.51.100.61",
        ",extra-ips=198.51.100.62",
        " --address 198.51.100.70/24 --address 198.51.100.62/24",
      ]
    ) {
      await refused(`${CREATE} new --net lan${flags}`, /belongs to VM "many"/);
    }
    await refused(`${CREATE} new --net lan,extra-ips=198.51.100.1`, /not an address for guests/);
    await refused(`${CREATE} new --net bridge=br0,extra-ips=198.51.100.70`, /needs a managed network/);
    await virtx(`vm update many --net ${nic},extra-ips=198.51.100.63`);
    await shows(rules, /100.61, 198.51.100.63 } accept/);
    for (
      const line of [
        "vm clone many few",
        "vm delete many --storage --yes",
        "trash restore many",
      ]
    ) await virtx(line);
    await shows(rules, /100.61, 198.51.100.63 } accept/);
    assert.match(await virtx("vm export many"), /extra_ips:\W+198.51.100.63/);
    assert.doesNotMatch(await virtx("vm export few"), /extra_ips/);
    await virtx("vm delete many few --yes");
  });

  await step("apply moves an extra address between running VMs", async () => {
    const file = host.root.at("service.json");
    for (const owner of ["right", "left"]) {
      const vms = ["left", "right"].map((name) => ({
        name,
        state: "running",
        memory: "64MiB",
        disks: [{ size: "1MiB" }],
        nets: [{ managed: "lan", ...name === owner && { extra_ips: ["198.51.100.80"] } }],
      }));
      await Deno.writeTextFile(file, JSON.stringify(vms));
      await virtx(`apply ${file}`);
      await shows(() => virtx("network get lan"), RegExp(`${owner} .*100.80\\b`));
    }
    for (const line of ["vm kill left right --yes", "vm delete left right --yes"]) await virtx(line);
  });

  await step("a forward with a list of ports stays with its NIC", async () => {
    const [first, second] = ["52:54:00:00:00:90", "52:54:00:00:00:40"];
    const file = host.root.at("forward.json");
    const forward = { kind: "port-forward", name: "two", network: "lan", ports: "20080,20443", vm: "two" };
    await Deno.writeTextFile(file, JSON.stringify(forward));
    await virtx(`${CREATE} two --net lan,mac=${first},ip=198.51.100.90,extra-ips=198.51.100.30`);
    await virtx(`apply ${file}`);
    await shows(rules, /dport 20080 dnat ip to 198.51.100.90[^]*dport 20443 dnat ip to 198.51.100.90/);
    await refused("network forward create lan tcp:20001,20443 web", /"two" already has/);
    await refused("network forward create lan tcp:20001,20002 web:80", /must keep its port numbers/);
    await refused("network forward create lan tcp:20001,20000-20002 web", /overlaps another entry/);
    await refused("network forward create lan tcp:20001, web", /must be a port/);
    await virtx(`vm update two --net lan,mac=${second},ip=198.51.100.40`);
    await shows(() => virtx("network get lan"), /two .*100.40\b/);
    assert.match(await virtx(`apply ${file}`), /1 unchanged/);
    await virtx("network forward update two two");
    assert.match(await virtx("network forward get two"), /100.90\b/);
    await refused(`network forward update two web --nic ${second}`, /web has no NIC 52:/);
    await virtx(`network forward update two two --nic ${second}`);
    assert.match(await rules(), /dport 20443 dnat ip to 198.51.100.40/);
    await virtx(`vm update two --remove-net ${second}`);
    await shows(() => virtx("network forward get two"), /none: no NIC/);
    await Deno.writeTextFile(file, JSON.stringify({ ...forward, vm: "web" }));
    await virtx(`apply ${file}`);
    assert.match(await virtx("network forward get two"), /100.2\b/);
    for (const line of ["network forward delete two", "vm delete two --yes"]) await virtx(line);
  });

  await step("dead rules, blocked forwards and absent NAT addresses get warnings", async () => {
    assert.match(
      await virtx("firewall update web --in drop:any"),
      /tcp:443 can never match: drop:any outranks it/,
    );
    assert.match(
      await virtx("network forward create lan tcp:20443 web:443"),
      /blocks tcp:443 by rule drop:any/,
    );
    assert.match(
      await virtx("firewall create more --in icmp --tag role=web"),
      /of group web outranks it on VMs/,
    );
    await virtx("firewall update more --remove-tag role=web");
    assert.doesNotMatch(await virtx("firewall update web --remove-in drop:any"), /Warning/);
    await virtx("network forward delete tcp-20443");
    assert.equal(await virtx("firewall disconnect"), "Ended 0 connections\n");
    await refused("network update lan --nat-address 127.0.0.1", /cannot be a NAT address/);
    assert.match(await virtx("network update lan --nat-address 203.0.113.7"), /no IPv4 NAT address is on/);
    await virtx("network update lan --nat-address none");
  });

  await step("apply creates and prunes objects that name each other", async () => {
    const file = host.root.at("site.json");
    const apply = async (...objects: object[]): Promise<string> => {
      await Deno.writeTextFile(file, JSON.stringify([{ kind: "stack", name: "site" }, ...objects]));
      return `apply ${file} --prune --yes`;
    };
    const set = { kind: "address-set", name: "office", addresses: ["192.0.2.0/24"] };
    const site = [
      { kind: "network", name: "site", firewall: "one" },
      {
        kind: "firewall",
        name: "one",
        in: ["tcp:80@group:two", "drop:any@set:office # no", { reject: "gre", remote: "site" }],
      },
      { kind: "firewall", name: "two", out: ["log:any@group:one"] },
      { name: "shop", memory: "64MiB", disks: [{ size: "1MiB" }], nets: [{ managed: "site" }] },
      { kind: "port-forward", name: "shop", network: "site", ports: 20080, vm: "shop", target_port: 80 },
    ];
    await refused(await apply(...site), /Nothing was changed.*needs address-set\/office/);
    await virtx(await apply(set, ...site));
    assert.match(await virtx(`apply ${file}`), /6 unchanged/);
    await virtx(`export ${host.root.at("exported")}`);
    await virtx(`apply ${host.root.at("exported")} --dry-run`);
    await shows(rules, /dport 20080 dnat/);
    await refused("firewall address-set delete office", /used by firewall group one/);
    await refused("firewall delete one", /used by firewall group two, network site/);
    await refused("firewall update one --in drop:any@group:typo", /no firewall group "typo"/);
    await virtx(await apply(set));
    assert.doesNotMatch(await virtx("firewall list") + await virtx("network forward list"), /one|two|shop/);
  });

  await step("a restored VM keeps its last groups, and starts closed if one is gone", async () => {
    await virtx("firewall create late --in tcp:25 --tag role=late");
    await virtx("firewall create named --in tcp:26");
    await virtx(`${CREATE} back --net lan,name=main`);
    await virtx("vm backup back");
    await virtx("vm update back --tag role=late --net name=main,firewall=named");
    await virtx("vm delete back --storage --now --yes");
    await virtx("firewall delete named");
    await virtx("backup restore back --start");
    assert.match(await virtx("vm export back"), /firewall:[^]*named[^]*late/);
    await shows(() => virtx("problem list -o json"), /closed until firewall group named exists/);
    await virtx("vm kill back --yes");
    await virtx("vm delete back --storage --now --yes");
  });

  await step(
    "no change leaves a selected VM's NIC on a plain bridge open, unless the VM says so",
    async () => {
      const open = /selects the tag role=late, but cannot filter a NIC on br0; .* virtx.unfiltered=br0/;
      await refused(`${CREATE} gate --net lan --net bridge=br0 --tag role=late`, open);
      await virtx(`${CREATE} gate --net lan --net bridge=br0,name=wan --tag role=gate`);
      await virtx("vm backup gate");
      await refused("vm tag gate --set role=late", open);
      await refused("firewall create gate --tag role=gate", /cannot filter the NICs of gate on br0/);
      await refused("firewall update late --tag role=gate", /cannot filter the NICs of gate on br0/);
      await virtx("vm update gate --tag role=late --custom virtx.unfiltered=br0");
      assert.match(await virtx("vm get gate"), /on br0: open\n/);
      await refused("vm update gate --net bridge=br1", /on br1; .* virtx.unfiltered=br0,br1/);
      await refused("vm update gate --remove-tag virtx.unfiltered", open);
      await virtx("vm update gate --remove-tag virtx.unfiltered --net name=wan,link=down");
      await refused("vm update gate --net name=wan,link=up", open);

      await virtx("vm delete gate --storage --now --yes");
      assert.match(await virtx("backup restore gate"), /NIC on br0 is disconnected/);
      assert.match(await virtx("vm export gate"), /link: down/);
      await shows(() => virtx("problem list -o json"), /nic_disconnected/);
      await virtx("vm delete gate --storage --now --yes");
    },
  );

  await step("a revert, an undo or an undelete brings no unfiltered NIC back connected", async () => {
    const disconnected = /NIC on br0 is disconnected/;
    const isDown = async (): Promise<boolean> => /link: down/.test(await virtx("vm export door"));
    await virtx(`${CREATE} door --net bridge=br0,name=wan --tag role=door`);
    await virtx("snapshot create door open");
    await virtx("vm backup door");
    await virtx("backup restore door --yes");
    await virtx("vm update door --net name=wan,link=down --tag role=late");
    await virtx("trash restore door --yes");
    assert.ok(await isDown());

    await virtx("vm update door --remove-net br0");
    assert.match(await virtx("snapshot revert door open --definition --dry-run"), disconnected);
    assert.match(await virtx("snapshot revert door open --definition --yes"), disconnected);
    assert.ok(await isDown());
    await shows(() => virtx("problem list -o json"), /nic_disconnected[^]*door/);

    // The group comes while the VM is in the trash.
    await virtx("vm update door --net name=wan,link=up --tag role=door --yes");
    await virtx("vm delete door --storage --yes");
    await virtx("firewall create door --tag role=door");
    assert.match(await virtx("trash restore door --dry-run"), disconnected);
    assert.match(await virtx("trash restore door"), disconnected);
    assert.ok(await isDown());

    // Only the return of a rejected group leaves a VM unfiltered, as 0.7.0 did.
    await virtx("vm update door --net name=wan,link=up --tag role=old --yes");
    const unsigned = new ClusterObjects(FIREWALLS, { tree: localTree(host.root.path) });
    await unsigned.change("old", () => ({ name: "old", rules: [], tags: ["role=old"] }));
    await virtx("firewall create old --tag role=old");
    await shows(() => virtx("problem list -o json"), /nic_unfiltered[^]*door/);
    for (const line of [
      "snapshot revert door open --definition --yes",
      "vm delete door --storage --yes",
      "trash restore door",
    ]) {
      assert.doesNotMatch(await virtx(line), disconnected);
    }
    assert.ok(!await isDown());
    await virtx("vm delete door --storage --now --yes");
  });

  await step("a deleted table for transit stays deleted, unlike a flushed one", async () => {
    const afterFlush = async (): Promise<string> => {
      await inside("nft flush ruleset");
      await shows(rules, /table bridge virtxd /);
      await virtx("vm get web"); // waits for the agent
      return await rules();
    };
    assert.match(await afterFlush(), /table ip virtxd-transit/);
    await inside("nft delete table ip virtxd-transit");
    await virtx("vm get web");
    assert.doesNotMatch(await afterFlush(), /table ip virtxd-transit/);
  });

  await step("deleting the last network leaves nothing on the host", async () => {
    await virtx("vm kill web copy --yes");
    await virtx("vm delete web db copy --yes");
    await virtx("network delete lan");
    assert.doesNotMatch(await inside("nft list ruleset; ip link; ss -lnu"), /virtxd|vtx|:67/);
  });
});
