// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CliHost } from "../../../lab/support/cli_host.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { TestLab } from "../../../lab/support/test_lab.ts";

const ADDRESS = "198.51.100.50";
const MAC = "52:54:00:00:00:50";

Deno.test("vm exec gives up on a guest that has an address but does not answer, and says why", async () => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const cli = await CliHost.set(cluster);
  // The guest has no OS, so a fixed entry stands in for its answer to ARP.
  await cli.must(`set -e; ip link add quiet up type bridge; ip address add 198.51.100.1/24 dev quiet
    virtx vm create web --memory 32MiB --disk 1MiB --net bridge=quiet,mac=${MAC} --address ${ADDRESS}/24
    virtx vm start web; ip neighbour replace ${ADDRESS} lladdr ${MAC} dev quiet nud permanent`);
  const { code, stderr } = await cli.sh("timeout 60 virtx vm exec web -- ls");
  assert.match(stderr, /198\.51\.100\.50 port 22: Connection timed out/);
  assert.equal(code, 255);
});
