// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { parseRule, ruleLists } from "../../../../lib/features/networks/cli/firewall_rules.ts";
import { checkOut } from "../../../../scripts/checkout.ts";
import { must } from "../../../../scripts/command.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { paths } from "../../../support/network/paths.ts";
import { network, port, privateMachine, WiredHosts } from "../../../support/network/wired_hosts.ts";
import { VIRTXD } from "../../../support/program.ts";

Deno.test("guests keep their deny rules and their network's group on a host that returns to 0.3.0", async (t) => {
  const step = dependentSteps(t);
  await using old = await checkOut("b9548cb0");
  // The hosts reach no registry.
  await must([Deno.execPath(), "install"], { cwd: old.directory, timeoutMs: 600_000 });
  await using machine = await privateMachine();
  const hosts = await WiredHosts.on(machine);
  const lan = network("lan", { subnet: "10.77.0.0/24" });
  const dmz = network("dmz", { subnet: "10.78.0.0/24", firewall: "web" });
  const networks = [lan, dmz];
  const open = { name: "open", rules: [parseRule("in", "any")] };
  const web = { name: "web", rules: [parseRule("in", "tcp:80")] };
  const block = {
    name: "block",
    ...ruleLists([parseRule("in", "drop:tcp:22"), parseRule("out", "drop:tcp:22")]),
  };
  const common = [port(lan, 2), port(lan, 3, "block", "open")];
  const current = { networks, groups: [block, open, web], ports: [...common, port(dmz, 4, "web")] };
  // What the virtxd of 0.3.0 makes of the same objects, without its stand-in for the outbound rule.
  const older = {
    networks,
    groups: [{ name: "block", rules: [] }, open],
    ports: [...common, port(dmz, 4)],
    forwards: undefined,
  };
  const isFiltered = (): Promise<void> =>
    paths(
      hosts,
      ...["g2 10.77.0.3 80", "g3 10.77.0.2 80", "h1 10.78.0.4 80", "h1 10.77.0.2 22"],
      ...["!g2 10.77.0.3 22", "!g3 10.77.0.2 22", "!h1 10.78.0.4 22"],
    );
  await hosts.apply(1, current);
  for (const [on, index] of [[lan, 2], [lan, 3], [dmz, 4]] as const) await hosts.boot(1, on, index);

  await step("the newer agent refuses the plan of the older virtxd", async () => {
    await assert.rejects(hosts.apply(1, older), /would remove firewall rules/);
    await isFiltered();
  });

  await step("the older agent enforces that plan, and the rules stay", async () => {
    await hosts.stopAgent(1);
    await hosts.startAgent(1, VIRTXD.with(-1, `${old.directory}/main.ts`));
    assert.deepEqual(await hosts.apply(1, older), {});
    assert.doesNotMatch(await hosts.in("h1", "nft list table bridge virtxd"), /dport 22/);
    await isFiltered();
  });

  await step("after the next upgrade they stay until the newer virtxd sends a plan", async () => {
    await hosts.stopAgent(1);
    await hosts.startAgent(1);
    await isFiltered();
    await hosts.apply(1, { ...older, networks: [lan, { ...dmz, firewall: "" }], forwards: [] });
    await paths(hosts, "g2 10.77.0.3 22", "g3 10.77.0.2 22", "h1 10.78.0.4 22");
    await hosts.stopAgent(1);
    assert.doesNotMatch(await hosts.in("h1", "nft list tables"), /downgrade/);
  });
});
