// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { PRIVACY_RULES } from "../../../../lib/api/privacy/routes.ts";
import { TeamView } from "../../../../lib/api/privacy/team_view.ts";
import { Health } from "../../../../lib/diagnostics/health.ts";
import { findBottlenecks } from "../../../../lib/features/bottlenecks/server/findings.ts";
import { limitsIn } from "../../../../lib/features/bottlenecks/server/limits.ts";
import type { GuestRates } from "../../../../lib/features/bottlenecks/server/meter.ts";
import { Bottlenecks, LASTING_MS } from "../../../../lib/features/bottlenecks/server/service.ts";
import { Runstate } from "../../../../lib/model/enums.ts";
import { numberedUuid } from "../../../support/vm_info.ts";

const XML = `<domain><memory unit="MiB">1024</memory><vcpu current="2">4</vcpu>
  <cputune><global_period>100000</global_period><global_quota>150000</global_quota></cputune><devices>
  <disk type="file"><source file="/vms/ds/a.qcow2"/><target dev="vda"/>
    <iotune><total_iops_sec>5</total_iops_sec></iotune></disk>
  <disk type="file"><source file="/vms/ds/b.qcow2"/><target dev="vdb"/>
    <iotune><write_bytes_sec>2097152</write_bytes_sec></iotune></disk>
  <disk type="file"><source file="/vms/ds/c.qcow2"/><target dev="vdc"/></disk>
  <interface type="bridge"><mac address="52:54:00:00:00:01"/><target dev="vnet0"/>
    <bandwidth><outbound average="1024"/></bandwidth></interface></devices></domain>`;
const IDLE: GuestRates = {
  seconds: 15,
  cpuWait: 1,
  vcpuUse: [3, 2],
  cpu: 5,
  disks: [],
  nets: [],
  majorFaults: 0,
  hostSwappedKiB: 0,
  guestSwapInKiBPerS: 0,
  guestUsedKiB: 100 * 1024,
};
const disk = (target: string, writes: number, latencyMs: number, bytes = 0) => ({
  disks: [{ target, iops: [0, writes], bytes: [0, bytes], latencyMs } as const],
});

Deno.test("findBottlenecks names each cause, and none for a load within the limits", () => {
  const host = { cpu: 98, memoryStall: 0, poolOf: () => "/vms" };
  const cases: [Partial<GuestRates>, string][] = [
    [{}, ""],
    [{ ...disk("vda", 3, 2), hostSwappedKiB: 9_999 }, ""],
    [disk("vda", 4.9, 187), "Disk /vms/ds/a.qcow2 is at its limit of 5 IOPS: requests take 187 ms"],
    [
      disk("vdb", 9, 3, 2 ** 21),
      "Disk /vms/ds/b.qcow2 is at its limit of 2 MiB/s for writes: requests take 3 ms",
    ],
    [disk("vdc", 9, 80), "Pool /vms is slow: requests take 80 ms on disk /vms/ds/c.qcow2"],
    [
      { cpuWait: 60 },
      "It waits for a host CPU 60 % of the time: its host is 98 % busy; its CPU limit of 150 % may delay bursts",
    ],
    [{ cpuWait: 25, cpu: 149 }, "It is at its CPU limit of 150 % of one CPU"],
    [{ vcpuUse: [99, 2], cpu: 101 }, "The guest keeps 1 of its 2 vCPUs fully busy"],
    [
      { nets: [{ device: "vnet0", received: 2 ** 30, sent: 2 ** 20 }] },
      "NIC 52:54:00:00:00:01 is at its outbound limit of 1 MiB/s",
    ],
    [
      { hostSwappedKiB: 2048, majorFaults: 40 },
      "Its host has swapped out 2 MiB of its memory, and reads it back 40 times a second",
    ],
    // Windows reports the files that it reads as swapped in.
    [{ guestSwapInKiBPerS: 50_000 }, ""],
    [
      { guestSwapInKiBPerS: 512, guestUsedKiB: 850 * 1024 },
      "The guest is short of memory: it reads 512 KiB/s from its swap space",
    ],
  ];
  for (const [rates, expected] of cases) {
    const found = findBottlenecks({ ...IDLE, ...rates }, limitsIn(XML), host);
    assert.equal(found.map(({ message }) => message).join(". "), expected);
  }
  assert.equal(findBottlenecks(IDLE, limitsIn(XML), { ...host, memoryStall: 35 })[0]?.kind, "host_memory");
});

function scene() {
  const domains = ["azure", "crimson", "azure2"].map((name, at) => ({
    uuid: numberedUuid(at),
    name,
    custom: [],
    summary: { name },
    runstate: Runstate.running,
    xml: XML,
  }));
  const rates = new Map<string, GuestRates>(domains.map(({ uuid }) => [uuid, { ...IDLE, cpu: 80 }]));
  const find = (uuid: string) => domains.find((vm) => vm.uuid === uuid);
  const cpu = { used: 10, total: 100 };
  const health = new Health();
  const service = new Bottlenecks({
    hostUuid: numberedUuid(9),
    hypervisor: { liveXml: () => Promise.resolve(XML) },
    monitor: { domain: find, domains: () => domains, usage: { counters: () => undefined } } as never,
    inventory: { host: () => ({ def: { name: "virt1" }, resources: { cpu } }) } as never,
    poolWatch: { list: () => [{ path: "/vms" }] },
    libc: { findKernelFile: () => undefined },
    meter: { ratesOf: (vm) => rates.get(vm), waitsOf: () => ({ ts: [], cpuwait: [] }) },
    health,
  });
  return { service, health, rates, cpu, inventory: { vm: find, vms: () => domains, hosts: () => [] } };
}

Deno.test("a bottleneck becomes a problem once it has lasted, and ends with its cause", async () => {
  const { service, health, rates, cpu } = scene();
  const reasons = async (atMs: number) => {
    await service.reportLasting(atMs);
    return health.conditions.map(({ code, reason }) => `${code}: ${reason}`);
  };
  rates.set(numberedUuid(0), { ...IDLE, ...disk("vda", 5, 187) });
  assert.deepEqual([await reasons(0), await reasons(LASTING_MS - 1)], [[], []]);
  assert.deepEqual(await reasons(LASTING_MS), [
    'vm_slow: VM "azure": Disk /vms/ds/a.qcow2 is at its limit of 5 IOPS: requests take 187 ms',
  ]);
  rates.set(numberedUuid(0), IDLE);
  cpu.used = 95;
  assert.deepEqual(await reasons(2 * LASTING_MS), []);
  assert.match(
    (await reasons(3 * LASTING_MS)).join(),
    /^host_cpu_busy: .* 95 % busy; the busiest are VM "crimson"/,
  );
});

Deno.test("a private team reads the whole diagnosis, and only its own neighbours", async () => {
  const { service, rates, inventory } = scene();
  rates.set(numberedUuid(0), { ...IDLE, ...disk("vdc", 9, 80), cpuWait: 50 });
  const answer = await service.diagnose(numberedUuid(0), 0);
  assert.deepEqual(answer.neighbours.map(({ name }) => name), ["crimson", "azure2"]);
  const view = new TeamView("blue", { name: "azure*" }, inventory as never, { uuid: numberedUuid(0) });
  const shown = view.messages(PRIVACY_RULES.get("VmBottlenecks")?.json?.(answer as never, view));
  assert.deepEqual(shown, { ...answer, neighbours: answer.neighbours.slice(1) });
});
