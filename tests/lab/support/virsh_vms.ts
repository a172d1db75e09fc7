// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { until } from "../../../scripts/lab/until.ts";
import { CliHost } from "./cli_host.ts";
import type { LabCluster } from "./lab_cluster.ts";

/** Checks on two hosts that what was done with virsh and qemu-img is shown, and stays as it is. */
export async function checkVirshVms(cluster: LabCluster): Promise<void> {
  const [one, two, desk] = [cluster.host(1), cluster.host(2), await CliHost.set(cluster, 2)];
  const shows = (pattern: RegExp) =>
    until(
      `the list to match ${pattern}`,
      async () => pattern.test(await desk.must("virtx vm list")) || undefined,
      60_000,
    );
  const xml = (name: string) => `<domain type='qemu'><name>${name}</name><memory unit='MiB'>64</memory>
    <metadata><o:note xmlns:o='urn:other'><![CDATA[<!DOCTYPE html>]]></o:note></metadata>
    <os><type arch='x86_64' machine='pc'>hvm</type></os><cpu mode='maximum'/>
    <devices><disk type='file' device='disk'><driver name='qemu' type='qcow2' cache='none'/>
      <source file='/vms/ds/${name}.qcow2'/><target dev='vda'/></disk></devices></domain>`;
  for (const file of ["fleeting.qcow2", "saved.qcow2", "misnamed.raw"]) {
    await one.exec(["qemu-img", "create", "-f", "qcow2", `/vms/ds/${file}`, "8M"]);
  }

  await one.exec(["virsh", "create", "/dev/stdin"], { stdin: xml("fleeting") });
  await shows(/fleeting +running +virt1/);
  for (const [name, host] of [["virt2", two], ["virt1", one]] as const) {
    await desk.must(`virtx vm migrate fleeting --host ${name}`);
    assert.match(await host.exec(["virsh", "dominfo", "fleeting"]), /State: +running[^]*Persistent: +no/);
    await shows(new RegExp(`fleeting +running +${name}`));
  }
  await one.exec(["virsh", "destroy", "fleeting"]);
  await shows(/^(?![^]*fleeting)/);

  await one.exec(["virsh", "define", "/dev/stdin"], { stdin: xml("saved") });
  await shows(/saved +poweroff +virt1/);
  await desk.must("virtx vm update saved --memory 96MiB");
  await one.exec(["virsh", "start saved; managedsave saved"]);
  await shows(/saved +poweroff \(saved\)/);
  await cluster.startDaemon(1);
  await cluster.settled();
  await shows(/saved +poweroff \(saved\)/);
  const { state, managedsave } = JSON.parse(await desk.must("virtx vm get saved -o json"));
  assert.deepEqual([state, managedsave], ["poweroff", true]);
  await one.exec(["virsh", "managedsave-remove", "saved"]);
  await shows(/saved +poweroff +virt1/);

  const created = await desk.sh("virtx vm create --name misnamed --memory 64MiB --disk /vms/ds/misnamed.raw");
  assert.match(created.stdout + created.stderr, /is read as raw .* a qcow2 image/);
}
