// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { runInProcess } from "../../../support/cli_in_process.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { teamScene } from "../../../support/team_scene.ts";

const EVERY_BRIDGE = /effect: team "red" may connect VMs to every bridge, including the hosts' own LAN/;

Deno.test("a change that widens rights says so", async (t) => {
  const step = dependentSteps(t);
  await using scene = await teamScene();
  const { host, admin } = scene;
  const virtx = (line: string) => runInProcess(line, { env: { VIRTX_API_SERVER: `unix:${host.socket}` } });
  const apply = async (text: string, flags = "") => {
    await Deno.writeTextFile(host.root.at("access.yaml"), text);
    return await virtx(`apply ${host.root.at("access.yaml")} ${flags}`.trim());
  };
  const red = "kind: team\nname: red\nscope:\n  networks:\n    - bridge=br0,vlan=20\n";

  await step("apply refuses a key without a value where its absence means all", async () => {
    assert.equal((await apply(red)).code, 0);
    assert.equal((await apply(red.replace("    -", "#    -"))).code, 0);
    assert.deepEqual((await admin.does("GET /teams/red")).scope.networks, []);
    assert.equal((await apply(red, "--yes")).code, 0);
    assert.deepEqual((await admin.does("GET /teams/red")).scope.networks, ["bridge=br0,vlan=20"]);
    const user = "kind: user, role: operator";
    const scopes = ["name", "custom", "hosts", "limits"];
    const empty = [
      ["kind: team, scope: VALUE", "scope"],
      ...scopes.map((key) => [`kind: team, scope: {${key}: VALUE}`, `scope.${key}`]),
      ["kind: team, scope: {limits: {memory: VALUE}}", "scope.limits.memory"],
      [`${user}, team: VALUE`, "team"],
      [`${user}, scope: VALUE`, "scope"],
      ["kind: backup-job, selector: all, only: VALUE", "only"],
      ["kind: snapshot-job, selector: all, only: VALUE", "only"],
      ["kind: firewall, out: VALUE", "out"],
      ["kind: secret, target: VALUE", "target"],
    ].flatMap(([fields = "", key]) =>
      ["", '""'].map((value) => [fields.replace("VALUE", value), `${key} has no value`])
    );
    const cases = [
      ...empty,
      ["kind: network, range: ", "range has no value"],
      ["kind: port-forward, listen: ", "listen has no value"],
      ["memory: 64MiB, nets: [{managed: lan, firewall: }]", "nets[0] has the key firewall without a value"],
      [`${user}, team: false`, "team has no value"],
      ["kind: team, scope: []", "scope must be a table"],
      ["kind: team, scope: {limits: 5}", "scope.limits must be a table"],
      ["kind: team, scope: {private: 0}", "scope.private must be true or false"],
    ];
    const { stderr } = await apply(cases.map(([fields], at) => `- {name: case${at}, ${fields}}\n`).join(""));
    for (const [at, [fields, mistake]] of cases.entries()) {
      assert.ok(stderr.includes(`/case${at}: ${mistake}`), `${fields}\n${stderr}`);
    }
  });

  await step("apply takes an empty key that widens nothing", async () => {
    const { code, stderr } = await apply(`
      - {kind: user, name: ada, role: operator, team: red, scope: null}
      - {kind: user, name: bob, role: operator, team: "", scope: {name: bob*, networks: []}}
      - {kind: user, name: eve, role: admin, team: null}`);
    assert.equal(code, 0, stderr);
    assert.doesNotMatch(stderr, /effect:/);
  });

  await step("the CLI, a dry run of apply and its run name the effect once", async () => {
    const open = 'kind: team\nname: red\nscope: {networks: ["*"]}\n';
    assert.match((await virtx("team update red --net any")).stderr, EVERY_BRIDGE);
    assert.doesNotMatch((await apply(red)).stderr, /effect:/);
    assert.match((await apply(open, "--dry-run")).stderr, EVERY_BRIDGE);
    assert.equal((await apply(open)).stderr.split(EVERY_BRIDGE).length, 2);
    await virtx("token create ci --role operator --team red");
    const [{ effects }] = JSON.parse((await virtx("token update ci --reset-scope -o json")).stdout);
    const widening = { change: "widens", name: "", holder: "token:ci", vms: [], vmcount: 0 };
    assert.deepEqual(effects, ["view", "vms", "firewall-group"].map((kind) => ({ ...widening, kind })));
    assert.match(
      (await virtx("network create lan --user team:red")).stderr,
      /"red" may connect VMs to "lan"/,
    );
  });

  await step("an operator's account without a team is named, whether it is new or has left one", async () => {
    const users = "- {kind: user, name: ada, role: operator}\n- {kind: user, name: max, role: operator}";
    const { stderr } = await apply(users, "--dry-run");
    for (const name of ["ada", "max"]) {
      assert.ok(stderr.includes(`effect: user "${name}" may change VMs of any name and tag`), stderr);
    }
  });

  await step("a dry run invents no widening for objects that the same run creates", async () => {
    const { code, stderr } = await apply(`
      - {kind: firewall, name: web}
      - {kind: team, name: blue, scope: {private: true, networks: [], firewalls: [web], limits: {vms: 1}}}
      - {kind: user, name: kim, role: operator, team: blue}
      - {kind: user, name: lee, team: blue}
      - {kind: user, name: bob, role: operator, scope: {name: bob*, networks: [], firewalls: [web]}}`);
    assert.equal(code, 0, stderr);
    // Only bob exists already, and has had no group.
    assert.deepEqual(stderr.match(/effect:.*/g), ['effect: user "bob" may use the firewall groups web']);
  });
});
