// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { definitionFromFlags } from "../../../../lib/cli/definition/flags.ts";
import { grantOf, parseGrant } from "../../../../lib/model/access/network_grant.ts";
import { passwordDocument } from "../../../../lib/model/definition/cloud_init.ts";
import type { Vmdef } from "../../../../lib/model/vm.ts";
import { runInProcess } from "../../../support/cli_in_process.ts";
import { run } from "../../../support/run.ts";
import { teamScene } from "../../../support/team_scene.ts";
import { NETWORK_RULES } from "../../../../lib/api/privacy/network_routes.ts";
import { NetworkView } from "../../../../lib/api/privacy/network_view.ts";

function defined(name: string, ...net: readonly string[]): { readonly vmdef: Vmdef } {
  return { vmdef: definitionFromFlags({ name, memory: "64MiB", disk: ["8MiB"], net }) };
}

Deno.test("a grant has one spelling", async () => {
  const parts = fc.constantFrom(
    "bridge=",
    "network=",
    "vtx.",
    "lan",
    ",vlan=",
    "0",
    "20",
    "5000",
    ",",
    ":",
    "\n",
  );
  const texts = fc.array(parts, { maxLength: 4 }).map((all) => all.join(""));
  await fc.assert(
    fc.property(texts, (text) => {
      const segment = parseGrant(text);
      return segment === undefined || grantOf(segment) === text;
    }),
    { seed: 1, numRuns: 2_000 },
  );
  assert.deepEqual(parseGrant("bridge=br0,vlan=20"), { name: "br0", nettype: 1, vlan: 20 });
  assert.deepEqual(
    ["bridge=vtx.lan", "lan,vlan=2", "bridge=br0,vlan=4095", "bridge="].filter(parseGrant),
    [],
  );
});

Deno.test("a password replaces no user-data unasked", () => {
  const def = { ...defined("web").vmdef, user_data: "hidden:1" };
  assert.throws(() => definitionFromFlags({ password: "x" }, def), /do not describe a valid VM/);
  const { user_data } = definitionFromFlags({ password: "x", hardware: { user_data: ["none"] } }, def);
  assert.equal(user_data, passwordDocument("x"));
});

Deno.test("a team uses what it is granted", async (t) => {
  await using scene = await teamScene();
  const { host, admin, team } = scene;
  await admin.does("POST /networks/own", {});
  for (const group of ["web", "db"]) await admin.does(`POST /firewalls/${group}`, { rules: [] });
  const networks = ["own", "bridge=br1", "bridge=br0,vlan=20"];
  const blue = await team("blue", { name: "blue*", private: true, networks, firewalls: ["web"] });
  const refused = async (
    line: string,
    body?: unknown,
    why: RegExp = /is not given to your token/,
    user = blue,
  ) => {
    const { status, text } = await user.send(line, body);
    assert.ok(status >= 400 && status < 500, `${line}: ${status} ${text}`);
    assert.match(text, why, line);
    assert.doesNotMatch(text, /\(hidden\)|may concern another team/, line);
  };

  await t.step("a new VM gets no other bridge, VLAN or group", async () => {
    const ova = `${(await blue.does("GET /uploads/u")).path}/a.ova`;
    const others = [
      "bridge=br0",
      "bridge=br0,vlan=21",
      "bridge=br1,vlan=20",
      "bridge=br0,vlan=20,trunk=30",
      "network=br1",
      "own,firewall=db",
    ];
    for (const net of others) {
      await refused("POST /vms", defined("blue", "own", net));
      await refused("POST /launch", defined("blue", net));
      await refused("POST /ova/import", { ...defined("blue", net), ova });
    }
    await refused("POST /vms", { vmdef: { ...defined("blue", "bridge=br1").vmdef, vlanid: 5 } });
    await blue.does("POST /vms?dry_run=true", defined("blue", ...networks, "own,firewall=web"));
    assert.partialDeepStrictEqual(await blue.does("GET /launch"), {
      networks: ["own"],
      bridges: networks.slice(1),
    });
  });

  await t.step("a VM keeps an administrator's NIC, but nothing copies it or brings it back", async () => {
    const uuid: string = await admin.does("POST /vms", defined("blue1", "network=default"));
    const vm = `/vms/${uuid}`;
    const { def } = await blue.does(`GET ${vm}`);
    const withNics = (...nets: readonly object[]) => ({ vmdef: { ...def, nets } });
    const [nic] = def.nets;
    await blue.does(`PUT ${vm}`, withNics({ ...nic, mac: "" }));
    await refused(`PUT ${vm}`, withNics(nic, { ...nic, mac: "" }));
    await refused(`PUT ${vm}`, withNics({ ...nic, vlan: 7 }));
    await refused("POST /vms", { ...defined("blue2", "network=default"), clone_of: uuid });

    await admin.does(`POST ${vm}/template`, { name: "base" });
    assert.deepEqual((await blue.does("GET /images")).items[0].vmdef.nets.map(grantOf), ["own"]);

    const { name: backup } = await blue.does(`POST ${vm}/backups`);
    await blue.does(`POST ${vm}/restore?dry_run=true`, { backup });
    await refused(`POST ${vm}/backups/restore`, { backup, name: "blue2" });
    await blue.does(`POST ${vm}/backups/restore?dry_run=true`, { backup, name: "blue2", nets: [] });

    await blue.does(`POST ${vm}/snapshots`, { name: "before" });
    await blue.does(`PUT ${vm}`, withNics());
    const revert = [`POST ${vm}/snapshots/revert`, { name: "before", definition: true }] as const;
    await refused(...revert);
    await admin.does(...revert);
    await blue.does(`DELETE ${vm}`, { deletestorage: true });
    await refused(
      `POST /trash/${
        (await blue.does("GET /trash")).items.find((entry: { vm: string }) => entry.vm === uuid).id
      }/restore`,
    );
    await refused(`POST ${vm}/backups/restore`, { backup });
  });

  await t.step("a deleted VM comes back without the NICs that were not granted", async () => {
    await admin.does("POST /networks/foreign", {});
    for (const name of [undefined, "blue4"]) {
      const { vmdef } = defined(`blue3${name ?? ""}`, "foreign", "own", "network=default");
      const boot_order = ["net0", "net1", "disk0"];
      const uuid: string = await admin.does("POST /vms", { vmdef: { ...vmdef, boot_order } });
      const vm = `/vms/${uuid}`;
      const [first, own, last] = (await admin.does(`GET ${vm}`)).def.nets;
      await blue.does(`POST ${vm}/snapshots`, { name: "before" });
      await blue.does(`DELETE ${vm}`, { deletestorage: true });
      const restore = `POST /trash/${(await blue.does(`GET /trash?vm=${uuid}`)).items[0].id}/restore`;
      await refused(restore, { name }, new RegExp(`use --remove-net ${first.mac} --remove-net ${last.mac}"`));
      await refused(restore, { name, remove_nets: [first.mac] });
      await refused(restore, { name, remove_nets: ["eth0"] }, /has no NIC with/, admin);
      await blue.does(restore, { name, remove_nets: [first.mac, last.mac.toUpperCase()] });
      const { def } = await admin.does(`GET ${vm}`);
      assert.deepEqual([def.nets, def.boot_order], [[own], ["net0", "disk0"]]);
      await refused(`POST ${vm}/snapshots/revert`, { name: "before", definition: true });
      await blue.does(`POST ${vm}/snapshots/revert`, { name: "before" });
      await blue.does(`DELETE ${vm}`, { deletestorage: true, now: true });
    }
    await admin.does("DELETE /networks/foreign");
  });

  await t.step("the same holds on a managed network", async () => {
    await admin.does("POST /networks/ops", {});
    const vm = `/vms/${await admin.does("POST /vms", defined("blue3", "ops,firewall=db"))}`;
    const { def } = await blue.does(`GET ${vm}`);
    const withNics = (...nets: readonly object[]) => ({ vmdef: { ...def, nets } });
    const [{ name, nettype, model, mac }] = def.nets;
    const nic = { name, nettype, model, mac: "" };
    await blue.does(`PUT ${vm}`, withNics(nic));
    assert.deepEqual((await blue.does(`GET ${vm}`)).def.nets, def.nets);
    await refused(`PUT ${vm}`, withNics(nic, nic));
    await refused(`PUT ${vm}`, withNics(nic, { ...nic, mac }));
    await refused(`PUT ${vm}`, withNics({ ...nic, mac: "52:54:00:00:00:07" }));
    await refused(`PUT ${vm}`, withNics({ ...nic, ip: "10.0.0.9" }));
    await refused(`PUT ${vm}`, { vmdef: { ...withNics(nic).vmdef, cloud_init: { address: "10.0.0.9/24" } } });
  });

  await t.step("a tag leads into no other firewall group", async () => {
    const tagOf = { granted: "role=app", secret: "role=ops", base: "team=teal" };
    for (const [group, tag] of Object.entries(tagOf)) {
      await admin.does(`POST /firewalls/${group}`, { rules: [], tags: [tag] });
    }
    const teal = await team("teal", {
      custom: { name: "team", value: "teal" },
      private: true,
      networks: ["network=default"],
      firewalls: ["granted"],
    });
    const { vmdef } = defined("teal", "network=default");
    const set = [{ name: "role", value: "ops" }];
    const why = /the firewall group of tag role=ops is not given/;
    await refused("POST /vms", { vmdef: { ...vmdef, custom: set } }, why, teal);
    const custom = [{ name: "virtx.unfiltered", value: "default" }];
    const tagging = `POST /vms/${await teal.does("POST /vms", { vmdef: { ...vmdef, custom } })}/tags`;
    await refused(tagging, { set }, why, teal);
    await teal.does(tagging, { set: [{ name: "role", value: "app" }] });
    await admin.does(tagging, { set });
    await teal.does(tagging, { set: [{ name: "env", value: "test" }] });
  });

  await t.step("a token that has every bridge can be given a list instead", async () => {
    const old = await team("old", { name: "old*", private: true });
    const create = ["POST /vms?dry_run=true", defined("old", "bridge=br0")] as const;
    await old.does(...create);
    const grant = (net: string) => runInProcess(`token update old --net ${net} --server unix:${host.socket}`);
    assert.match((await grant("br0")).stderr, /write bridge=br0/);
    assert.equal((await grant("none")).code, 0);
    await refused(...create, undefined, old);
  });

  await t.step(
    "older hosts find no granted user in the lists that they read leniently or as a whole",
    async () => {
      const issuer = "http://127.0.0.1:1";
      await admin.does("PUT /oidc", {
        issuer,
        keys: `${issuer}/keys`,
        client: "virtx",
        claim: "groups",
        roles: { viewer: [], operator: [], admin: ["ops"] },
      });
      const group = {
        role: "operator",
        scope: { name: "dev*", networks: ["own"], private: true, firewalls: [] },
      };
      await admin.does("PUT /oidc/groups/dev", group);
      await team("plain", { name: "plain*", networks: [] });
      const { limited, oidc } = JSON.parse(
        JSON.parse(await Deno.readTextFile(host.root.at(".virtxd/access/latest.json"))).list,
      );
      assert.deepEqual([limited, oidc.groups, oidc.grantedGroups], [[], [], [{ name: "dev", ...group }]]);
      await refused(
        "DELETE /networks/own",
        undefined,
        /granted to token ..blue.., SSO group ..dev/,
        admin,
      );
      await refused("DELETE /firewalls/web", undefined, /granted to token/, admin);
    },
  );

  await t.step("a private scope with a network grant joins no firewall group by default", async () => {
    const guesses = (name: string): readonly object[] => [
      defined(name, "open,firewall=secret"),
      { vmdef: { ...defined(name, "open").vmdef, custom: [{ name: "role", value: "ops" }] } },
    ];
    await admin.does("POST /networks/open", { users: ["mint", "sage"] });
    const mint = await team("mint", { name: "mint*", private: true, networks: [] });
    for (const body of guesses("mint")) {
      await refused("POST /vms", body, /firewall group .* is not given/, mint);
    }
    await mint.does("POST /vms?dry_run=true", defined("mint", "open"));
    const released = await team("sage", { name: "sage*", private: true });
    for (const body of guesses("sage")) await released.does("POST /vms?dry_run=true", body);
  });

  await t.step("the rules of its VMs' groups are readable, without the peers of other teams", async () => {
    const rules: object[] = [{ direction: "in", protocol: "tcp", ports: ["5432"], description: "payroll" }];
    const others = { direction: "in", protocol: "udp", ports: ["53"] };
    rules.push({ ...others, remote: "tag:team=rivals", description: "for rivals" });
    await admin.does("POST /firewalls/unused", { rules });
    await admin.does("POST /firewalls/named", { rules });
    await admin.does("POST /firewalls/tagged", { rules, tags: ["role=hr"] });
    await admin.does("POST /networks/shared", { users: ["fern"] });
    const scope = { name: "fern*", private: true };
    const fern = await team("fern", scope);
    const granted = await team("moss", { ...scope, firewalls: ["named", "tagged"] });
    const { vmdef } = defined("fern", "shared,firewall=named");
    await fern.does("POST /vms", {
      vmdef: { ...vmdef, custom: [{ name: "role", value: "hr" }] },
    });
    const paths = ["", "/named", "/tagged", "/named/status"].map((rest) => `/firewalls${rest}`);
    for (const path of paths) {
      for (const user of [fern, granted]) {
        const { text } = await user.send(`GET ${path}`);
        assert.match(text, /payroll/, path);
        assert.doesNotMatch(text, /rivals|unused|set:hidden/, path);
      }
    }
    const group = await fern.does("GET /firewalls/named");
    assert.deepEqual([group.rules, group.hidden_rules], [rules.slice(0, 1), [others]]);
    const counters = (await fern.does("GET /firewalls/named/status")).rules;
    assert.deepEqual(counters.map(({ rule, peer_hidden }: Record<string, unknown>) => [rule, peer_hidden]), [
      ["tcp:5432", undefined],
      ["udp:53@(hidden)", true],
    ]);
    assert.equal((await admin.does("GET /firewalls/named")).hidden_rules, undefined);
    await refused("GET /firewalls/unused", undefined, /There is no firewall group/, fern);
  });

  await t.step("the backups of a batch cannot exceed the quota together", async () => {
    const plum = await team("plum", { name: "plum*", limits: { disk: 26 } });
    const items = [];
    for (const name of ["plum1", "plum2"]) {
      items.push({ uuid: await plum.does("POST /vms", defined(name)) });
      await run("qemu-io", "-c", "write -P 7 0 6M", host.root.at(`ds/${name}/disk0.qcow2`));
    }
    const batch = { route: "POST /vms/{uuid}/backups", parallel: 2, items };
    const [first, second] = (await plum.does("POST /batches", batch)).items;
    assert.deepEqual([first.state, second.error?.code], ["completed", "limit_exceeded"]);
    assert.equal((await plum.does("GET /quota")).space.backups, 7);
  });

  await t.step("its own backups count towards its quota, and it can delete only those", async () => {
    const navy = await team("navy", { name: "navy*", private: true, limits: { disk: 20 } });
    const rival = await team("rival", { name: "rival*", limits: { disk: 20 }, file_restore: true });
    const vm = `/vms/${await navy.does("POST /vms", defined("navy"))}`;
    await run("qemu-io", "-c", "write -P 7 0 6M", host.root.at("ds/navy/disk0.qcow2"));
    const free = await admin.does(`POST ${vm}/backups`);
    assert.equal((await navy.does("GET /quota")).used.disk, 8);
    const own = await navy.does(`POST ${vm}/backups`, { full: true });
    assert.equal((await navy.does("GET /quota")).space.backups, 7);
    for (const line of [`POST ${vm}/backups`, `POST ${vm}/backups?dry_run=true`]) {
      await refused(line, { quota: 999 }, /"invalid"/, navy);
      await refused(line, { full: true }, /disk quota exceeded: [67] MiB requested, 5 MiB left/, navy);
    }
    await refused("POST /vms", defined("navy2"), /5 MiB of 20 MiB left .disks 8 MiB, backups 7 MiB/, navy);
    await navy.does(`DELETE ${vm}`, { deletestorage: true });
    assert.deepEqual(
      [(await navy.does("GET /quota")).used.disk, (await rival.does("GET /quota")).used.disk],
      [7, 0],
    );
    for (const line of [`DELETE ${vm}/backups`, `POST ${vm}/backups/fold`]) {
      await refused(`${line}?name=${free.name}`, undefined, /needs the admin role/, navy);
      await refused(`${line}?name=${own.name}`, undefined, /"denied"/, rival);
    }
    for (const part of ["files", "file"]) {
      const line = `GET ${vm}/backups/${part}?name=${own.name}&path=/`;
      await refused(line, undefined, /has allowed file restores/, navy);
      await refused(line, undefined, /"denied"/, rival);
    }
    await navy.does(`DELETE ${vm}/backups?name=${own.name}`);
    assert.equal((await navy.does("GET /quota")).used.disk, 0);
  });
});

Deno.test("a VM's counters and packet log do not reveal the peers of other teams", () => {
  const view = new NetworkView({ kind: "user", name: "fern", role: "operator" }, new Set(["group:web"]));
  const own = { group: "web", rule: "tcp:80@group:web", packets: 1 };
  const rules = [own, { group: "web", rule: "tcp:5432@group:payroll", packets: 2 }];
  const byDefault = { group: "", rule: "" };
  const shown = NETWORK_RULES.VmFirewallGet?.json?.(
    { nics: [{ rules }], log: [...rules, byDefault] } as never,
    view,
  );
  const hidden = { group: "web", rule: "tcp:5432@(hidden)", peer_hidden: true, packets: 2 };
  assert.deepEqual(shown, { nics: [{ rules: [own, hidden] }], log: [own, hidden, byDefault] });
});

Deno.test("a network's users pass to no later team of the same name, and a missing team is named", async () => {
  await using scene = await teamScene();
  const { admin } = scene;
  const warningOf = async (line: string, body?: unknown) => {
    const { status, text, headers } = await admin.send(line, body);
    assert.ok(status < 300, text);
    return headers;
  };
  const users = async () => (await admin.does("GET /networks/lan")).users;
  const named = ["team:blue", "team:red*", "ci"];
  assert.match(await warningOf("POST /networks/lan", { users: named }), /no team called \W+blue\W+;/);
  assert.match(await warningOf("PUT /teams/blue", {}), /already name it as a user: lan/);
  assert.doesNotMatch(await warningOf("PUT /networks/lan", { users: named }), /no team/);
  assert.match(await warningOf("DELETE /teams/blue?dry_run=true"), /removed from the users .*: lan/);
  assert.deepEqual(await users(), named);
  await admin.does("DELETE /teams/blue");
  assert.deepEqual(await users(), ["team:red*", "ci"]);
  assert.doesNotMatch(await warningOf("PUT /teams/blue", {}), /lan/);
  const idle = /operators may forward have no effect/;
  assert.doesNotMatch(await warningOf("PUT /networks/lan", { forward_ports: ["20000"] }), idle);
  assert.match(await warningOf("PUT /networks/lan", { nat: false }), idle);
});
