// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { runInProcess } from "../../../../support/cli_in_process.ts";
import { DaemonProcess, daemonStorage } from "../../../../support/daemon_process.ts";

Deno.test("a restore works at a site that lacks the VM's networks", async (t) => {
  await using root = await daemonStorage();
  await using daemon = DaemonProcess.spawn(root);
  const server = await daemon.ready();
  const virtx = (line: string) => runInProcess(`${line} --server ${server}`);
  const must = async (line: string) => {
    const { code, stdout, stderr } = await virtx(line);
    assert.equal(code, 0, `${line}: ${stderr}`);
    return stderr + stdout;
  };
  const netsOf = async (vm: string): Promise<Record<string, unknown>[]> =>
    JSON.parse((await virtx(`vm get ${vm} -o json`)).stdout).def.nets ?? [];
  await must("network create lan --subnet 198.51.100.0/24");
  await must("firewall create web");
  const nets = "--net managed=lan,firewall=web --net bridge=gone0 --net network=default";
  await must(`vm create --name web --memory 64MiB --disk size=1MiB ${nets} --network-boot first`);
  const macs = (await netsOf("web")).map(({ mac }) => mac);
  await must("vm backup web");
  await must("vm delete web --storage --yes");
  await must("network delete lan --yes");
  await must("firewall delete web --yes");

  await t.step("and is otherwise refused with both ways out", async () => {
    const { code, stderr } = await virtx("backup restore web");
    assert.notEqual(code, 0);
    assert.match(stderr, /--net from=lan,bridge=NAME[^]*--isolated[^]*no managed network "lan"/);
  });

  await t.step("in isolation, with only the NICs that it can have", async () => {
    const said = await must("backup restore web --name check --isolated --start");
    assert.match(said, /NIC on lan is left out[^]*NIC on bridge=gone0 is left out/);
    assert.deepEqual((await netsOf("check")).map(({ network }) => network), ["default"]);
    assert.match(await must("vm get check"), /Isolated/);
  });

  await t.step("by mapping them, as the deleted VM and in place", async () => {
    await must("backup restore web --yes --net from=lan,network=default");
    await must("backup restore web --yes --net from=gone0,network=default");
    assert.deepEqual(
      (await netsOf("web")).map(({ network, mac }) => [network, mac]),
      macs.map((mac) => ["default", mac]),
    );
    await must(`backup restore web --yes --remove-net ${macs[0]}`);
    assert.deepEqual((await netsOf("web")).map(({ mac }) => mac), macs.slice(1));
  });
});
