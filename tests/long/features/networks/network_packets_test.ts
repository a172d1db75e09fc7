// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { ensureOnly } from "../../../../scripts/packages.ts";
import { silentProgress } from "../../../../scripts/progress.ts";
import { dataPlaneSteps } from "../../../support/network/data_plane_steps.ts";
import { network, port, privateMachine, WiredHosts } from "../../../support/network/wired_hosts.ts";

// For DHCPv6. It is not among the lab's packages, because Debian unstable has dropped it.
await ensureOnly(silentProgress, ["isc-dhcp-client"]);

Deno.test("managed networks on this machine's kernel", async (t) => {
  await using machine = await privateMachine();
  await dataPlaneSteps(t, await WiredHosts.on(machine));
});

Deno.test("a guest keeps its IPv6 address when its DHCPv6 identity changes", async () => {
  await using machine = await privateMachine();
  const hosts = await WiredHosts.on(machine);
  const lan = network("lan", { subnet: "10.77.0.0/24", subnet6: "fd77::/64" });
  await hosts.apply(1, { networks: [lan], ports: [port(lan, 2)] });
  await hosts.boot(1, lan, 2);
  for (const duid of ["LL", "LLT"]) {
    const lease = await hosts.in(
      "g2",
      `timeout 120 dhclient -6 -1 -D ${duid} -sf /bin/true -lf /run/${duid} -pf /run/${duid}.pid eth0 >/dev/null 2>&1
      until test -s /run/${duid}.pid; do sleep 0.1; done; kill $(cat /run/${duid}.pid); cat /run/${duid}`,
    );
    assert.match(lease, /iaaddr fd77::2 /, duid);
  }
});
