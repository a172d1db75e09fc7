// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Opens two sites that 0.4.0 has stored, with its faults. The fixture state.sites.json has the lines that
 * made them.
 */
import assert from "node:assert/strict";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { recording, RECORDINGS } from "../../../support/releases/recordings.ts";
import { clockAfter, CREATE, shellWith, unpack } from "../../../support/releases/stored_state.ts";
import { CliHost } from "../../support/cli_host.ts";
import { LabCluster } from "../../support/lab_cluster.ts";
import { FAST_POLLING, TestLab } from "../../support/test_lab.ts";

const RELEASE = "0.4.0";
const DEPARTED_MAC = "52:54:00:aa:bb:02";

Deno.test(`the wrong copies and the departed VM of ${RELEASE} are found after an upgrade`, async (t) => {
  const step = dependentSteps(t);
  const { hostUuids, recordedAt } = recording<{ hostUuids: string[]; recordedAt: number }>(
    "state.sites.json",
    RELEASE,
  );
  await using lab = await TestLab.up({
    hosts: 2,
    sites: 2,
    uuids: hostUuids,
    timeScale: FAST_POLLING,
    certified: false, // the archives have the certificates
    prepare: (host) =>
      unpack(host, `${RECORDINGS}/${RELEASE}/state.${host.name.replace("virt", "site")}.tar.gz`),
  });
  await using hosts = LabCluster.running(lab);
  const env = clockAfter(recordedAt);
  await Promise.all(hosts.numbers.map((n) => hosts.startDaemon(n, { env })));
  const a = shellWith(await CliHost.set(hosts, 1), env);
  const b = shellWith(await CliHost.set(hosts, 2), env);
  const untilShown = (vm: string, template: string, pattern: string) =>
    `until virtx replica get ${vm} -o 'template=${template}' | grep -x '${pattern}'; do sleep 0.5; done`;

  await step("a VM that has left keeps its name and its MAC address", async () => {
    assert.match(await a(`! ${CREATE} departed 2>&1`), /"departed" is at remote "b"/);
    assert.match(
      await a(`! ${CREATE} new --net bridge=br0,mac=${DEPARTED_MAC} 2>&1`),
      /keeps the MAC address/,
    );
  });

  await step("the sites find each other at their new addresses", async () => {
    // No scheduled verification may come before the switchover's.
    await a("virtx vm replicate web --verify none");
    await a(`virtx remote update b --address ${lab.host(2).address}:8080`);
    await b(`virtx remote update a --address ${lab.host(1).address}:8080`);
  });

  await step("a chain whose disks were exchanged is flagged, and a sound one continues", async () => {
    assert.match(await a("! virtx backup verify db 2>&1"), /is based on another disk/);
    await a("virtx vm start db web");
    assert.match(await a("virtx vm backup db"), /is based on another disk/);
    assert.match(await a("virtx backup list db"), /full[^]*damaged[^]*full/);
    assert.match(await a("virtx vm backup web"), /only the changes/);
  });

  await step("the schedule verifies at once, and a switchover repairs a wrong replica first", async () => {
    await a(`virtx replica sync db && ${untilShown("db", "{verified}", "[1-9].*")}`);
    assert.match(await a("virtx vm switchover web --force --yes"), /differed in .*a.qcow2.* was repaired/);
    await b("virtx vm kill web --yes && has web 0 1");
  });

  await step("the departed VM is promoted, and its outdated copy stays only by choice", async () => {
    await a("virtx replica promote departed --no-start --yes");
    assert.doesNotMatch(await a("virtx remote vms -o name"), /departed/);
    await b(untilShown("departed", "{role}", "superseded"));
    assert.match(await b("virtx remote vms -o name"), /^departed$/m);
    await b("virtx replica delete departed --force --yes && virtx vm start departed");
  });
});
