// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { parseRule } from "../../../lib/features/networks/cli/firewall_rules.ts";
import { paths } from "./paths.ts";
import { network, port, type WiredHosts } from "./wired_hosts.ts";

/** What the agent makes of tools and devices that misbehave. */
export async function toolSteps(t: Deno.TestContext, hosts: WiredHosts): Promise<void> {
  const lan = network("lan", { subnet: "10.77.0.0/24" });
  const allow = async (rule: string): Promise<void> => {
    const groups = [{ name: "own", rules: [parseRule("in", rule)] }];
    const ports = [port(lan, 2), port(lan, 3, "own")];
    assert.deepEqual(await hosts.apply(1, { networks: [lan], groups, ports }), {});
  };
  /** Gives the first agent, and nothing else, a script for a tool. It has the real one in /run/real. */
  const wrap = (tool: string, script: string): Promise<string> =>
    hosts.sh(
      `mkdir -p /run/real; cp /usr/sbin/${tool} /run/real; cat >/run/${tool}; chmod +x /run/${tool}
      nsenter --mount --target $(cat /run/h1/pid) mount --bind /run/${tool} /usr/sbin/${tool}`,
      `#!/bin/sh\n${script}\nexec /run/real/${tool} "$@"\n`,
    );

  await t.step(
    "neither an ip that cannot show details nor foreign VXLAN devices cost a network",
    async () => {
      await wrap("ip", `case "$*" in *-j*|*-d*) echo '[{"id":7 fan-map }]'; exit;; esac`);
      await hosts.in(
        "h1",
        `ip link add theirs0 type vxlan external dstport 8472
      ip link add theirs1 type vxlan id 7 gbp group 239.1.1.1 dev br0 dstport 8473`,
      );
      await allow("tcp:80");
      for (const index of [2, 3]) await hosts.boot(1, lan, index);
      await paths(hosts, "g2 10.77.0.3 80", "!g2 10.77.0.3 22");
    },
  );

  await wrap(
    "nft",
    `case "$*" in
      -f*) if rm /run/flush-first 2>/dev/null; then /run/real/nft flush ruleset; fi
        if rm /run/flush; then /run/real/nft "$@"; exec /run/real/nft flush chain bridge virtxd to-guest; fi;;
      "list counters"*) if test -e /run/garble; then echo '<counters/>'; exit; fi;;
    esac`,
  );

  await t.step("a chain that is flushed just after it was loaded does not pass for our rules", async () => {
    await hosts.sh("touch /run/flush");
    await allow("tcp:22");
    await hosts.sh("test ! -e /run/flush");
    await paths(hosts, "g2 10.77.0.3 22", "!g2 10.77.0.3 80");
  });

  await t.step("a ruleset that is flushed just before a change is reported as restored", async () => {
    assert.doesNotMatch(await hosts.sh("cat /run/h1/log"), /restored the nftables rules/);
    await hosts.sh("touch /run/flush-first");
    await allow("tcp:21-22");
    assert.match(await hosts.sh("cat /run/h1/log"), /restored the nftables rules/);
    await paths(hosts, "g2 10.77.0.3 22", "!g2 10.77.0.3 80");
  });

  await t.step("counters that cannot be parsed are not taken for zero, and stop no change", async () => {
    await hosts.sh("touch /run/garble");
    await assert.rejects(hosts.enforced(1), /cannot parse the counters from nft \d\S+: "<counters\/>"/);
    await allow("tcp:80");
    await paths(hosts, "g2 10.77.0.3 80", "!g2 10.77.0.3 22");
  });
}
