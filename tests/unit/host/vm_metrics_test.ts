// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Metrics } from "../../../lib/diagnostics/metrics.ts";
import { readDefinition } from "../../../lib/host/definition.ts";
import type { LocalDomain } from "../../../lib/host/monitor.ts";
import { HostUsage } from "../../../lib/host/usage.ts";
import { NO_FIGURES } from "../../../lib/host/vm_figures.ts";
import { addVmMetrics } from "../../../lib/host/vm_metrics.ts";
import { Runstate } from "../../../lib/model/enums.ts";
import { guestStats } from "../../support/guest_stats.ts";
import { numberedUuid } from "../../support/vm_info.ts";

const uuid = numberedUuid(1);

function named(name: string): LocalDomain {
  const xml = `<domain type="kvm"><name>${uuid}</name><uuid>${uuid}</uuid><title>${name}</title>
    <memory>2097152</memory><vcpu>2</vcpu></domain>`;
  const { summary } = readDefinition(xml, uuid);
  const runstate = Runstate.running;
  return { uuid, summary, xml, flaw: undefined, runstate, arriving: false, stats: NO_FIGURES, ts: 0 };
}

Deno.test("the figures of a VM and of its devices have its present name, escaped", () => {
  let vm = named("web");
  const [usage, metrics] = [new HostUsage(Date.now, 15_000), new Metrics()];
  addVmMetrics(metrics, { domains: () => [vm].values(), cpuSeconds: () => 1.5, usage }, []);
  usage.take({ atMs: 0, host: { cpu: 0, memory: 0 }, stats: [guestStats(uuid, 4096)], domain: () => vm });
  for (const [name, written] of [["web", "web"], ['a "b"', 'a \\"b\\"']] as const) {
    vm = named(name);
    const [lines, labels] = [metrics.text().split("\n"), `uuid="${uuid}",name="${written}"`];
    const expected = [
      `virtxd_vm_info{${labels}} 1`,
      `virtxd_vm_state{${labels},state="running"} 1`,
      `virtxd_vm_state{${labels},state="paused"} 0`,
      `virtxd_vm_cpu_seconds_total{${labels}} 1.5`,
      `virtxd_vm_disk_read_bytes_total{${labels},device="vdb"} 4096`,
      `virtxd_vm_network_transmit_packets_total{${labels},device="vnet0"} 1`,
    ];
    assert.deepEqual(expected.filter((line) => !lines.includes(line)), []);
  }
});
