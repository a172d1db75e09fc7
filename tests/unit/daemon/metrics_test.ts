// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DaemonProcess, daemonStorage } from "../../support/daemon_process.ts";

Deno.test("/metrics has figures of the host, its VMs, its cluster and the process", async () => {
  await using root = await daemonStorage();
  await using daemon = DaemonProcess.spawn(root);
  const address = await daemon.ready();
  const { items: [vm] } = await (await fetch(`${address}/vms`)).json();
  const paused = await fetch(`${address}/vms/${vm.uuid}/runstate/pause`, { method: "POST" });
  await paused.body?.cancel();
  assert.equal(paused.status, 204);

  const response = await fetch(`${address}/metrics`);
  const text = await response.text();
  assert.equal(response.status, 200, text);
  const lines = text.trimEnd().split("\n");
  for (const line of lines) {
    assert.match(line, /^(# (HELP|TYPE) \w+ \S.*|\w+(\{(\w+="[^"]*",?)*\})? ([0-9.e+-]+|\+Inf))$/);
  }
  const values = new Map(
    lines.filter((line) => !line.startsWith("#")).map((line) => {
      const at = line.lastIndexOf(" ");
      return [line.slice(0, at), Number(line.slice(at + 1))];
    }),
  );
  const expected = {
    "virtxd_ready": 1,
    "virtxd_faults": 0,
    "virtxd_defects_total": 0,
    'virtxd_dependency_up{dependency="libvirt"}': 1,
    'virtxd_dependency_up{dependency="storage"}': 1,
    'virtxd_cluster_hosts{state="active"}': 1,
    'virtxd_cluster_hosts{state="failed"}': 0,
    'virtxd_gossip_records_total{result="refused"}': 0,
    "virtxd_operations_running": 0,
    'virtxd_operations_ended_total{state="completed"}': 1,
    'virtxd_operations_ended_total{state="failed"}': 0,
    'virtxd_vms{state="paused"}': 1,
    'virtxd_vms{state="running"}': 0,
    [`virtxd_vm_vcpus{uuid="${vm.uuid}",name="test"}`]: 2,
    [`virtxd_vm_memory_bytes{uuid="${vm.uuid}",name="test"}`]: 8 * 2 ** 30,
  };
  assert.deepEqual(
    Object.fromEntries(Object.keys(expected).map((name) => [name, values.get(name)])),
    expected,
  );
  for (const name of ["process_resident_memory_bytes", "process_open_fds", "virtxd_host_memory_bytes"]) {
    assert.ok((values.get(name) ?? 0) > 0, name);
  }
  assert.ok((values.get("process_max_fds") ?? 0) > (values.get("process_open_fds") ?? 0));
});
