// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { withLeases } from "../../../../lib/domain_xml/devices/leases.ts";
import { DomainState, ShutoffReason } from "../../../../lib/libvirt/bindings/constants.ts";
import { Runstate } from "../../../../lib/model/enums.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { unlessMissing } from "../../../../lib/posix/unless_missing.ts";
import type { Timers } from "../../../../lib/std/timers.ts";
import { Autostart, type AutostartOptions } from "../../../../lib/vm/guest/autostart.ts";
import { eventually } from "../../../support/monitored_host.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { numberedUuid } from "../../../support/vm_info.ts";

const HERE = numberedUuid(100);

/** A VM that is off. By default it has leases, and libvirt has failed to start it. */
interface Case {
  readonly reason?: number;
  readonly autostart?: boolean;
  readonly hasLeases?: boolean;
  readonly host?: string;
  readonly isProtected?: boolean;
  /** What each start fails with. */
  readonly failure?: VirtxError;
  /** Whether it lost its lease, and no longer waits after so many attempts. */
  readonly restarts?: number;
  /** Its custom fields. */
  readonly fields?: Readonly<Record<string, string>>;
}

/** Returns how often each VM is started after a boot. tests/long/autostart_test.ts has the real thing. */
async function starts(cases: readonly Case[]): Promise<readonly number[]> {
  return (await startTimes(cases)).map(({ length }) => length);
}

/** The same with the time of each start, in milliseconds since the boot. */
async function startTimes(cases: readonly Case[]): Promise<readonly (readonly number[])[]> {
  await using directory = await TempDir.create();
  const due = directory.at("due");
  await Deno.writeTextFile(due, "");
  const vms = new Map(cases.map((one, at) => [numberedUuid(at + 1), { ...one, starts: [] as number[] }]));
  const of = (vm: string) => vms.get(vm) ?? assert.fail(vm);
  let now = 0;
  const timers: Timers = {
    now: () => now,
    after(ms, task) {
      now += ms;
      queueMicrotask(task);
      return { [Symbol.dispose]() {} };
    },
  };
  const leases = {
    areUsed: () => Promise.resolve(true),
    get member() {
      return now > 21_000 ? {} : undefined;
    },
  };
  const domains = Array.from(vms, ([uuid, { hasLeases = true, fields = {} }]) => {
    const custom = Object.entries(fields).map(([name, value]) => ({ name, value }));
    const xml = withLeases(`<domain><uuid>${uuid}</uuid></domain>`, hasLeases ? [uuid] : []);
    return { uuid, xml, summary: { custom }, runstate: Runstate.poweroff };
  });
  const lost = new Set([...vms.keys()].filter((vm) => of(vm).restarts !== undefined));
  function boot(vm: string): void {
    if (leases.member) of(vm).starts.push(now);
    if (of(vm).failure) throw of(vm).failure;
  }
  using autostart = new Autostart({
    due,
    monitor: {
      uuid: HERE,
      domains: () => domains,
      domain: (vm: string) => domains.find(({ uuid }) => uuid === vm),
    },
    hypervisor: {
      state: (vm: string) => ({ state: DomainState.shutoff, reason: of(vm).reason ?? ShutoffReason.failed }),
      kept: of,
      autostartDomains: () => Promise.resolve([...vms.keys()].filter((vm) => of(vm).autostart)),
    },
    storage: { leases, refusal: () => undefined },
    vmRecords: { read: (vm: string) => ({ value: { host: of(vm).host ?? HERE } }) },
    isProtected: (vm: string) => of(vm).isProtected,
    boot,
    restart: boot,
    ends: {
      of: (vm: string) => ({ restarts: of(vm).starts.length < (of(vm).restarts ?? 0) }),
      cancelRestart: (vm: string) => lost.delete(vm),
    },
    timers,
    log: silentLogger,
  } as unknown as AutostartOptions);
  if (lost.size > 0) {
    autostart.restart([...lost]);
    await eventually("all restarts to be dealt with", () => lost.size === 0);
    await Deno.remove(due);
  } else autostart.start();
  await eventually("all VMs to be dealt with", async () => await unlessMissing(Deno.stat(due)) === undefined);
  return Array.from(vms.values(), ({ starts }) => starts);
}

Deno.test("after a boot, the VMs start that libvirt was to start and could not", async () => {
  const wanted: readonly Case[] = [
    {},
    { reason: ShutoffReason.unknown, autostart: true },
    { hasLeases: false, autostart: true },
  ];
  assert.deepEqual(await starts(wanted), [1, 1, 1]);
  const others: readonly Case[] = [
    { reason: ShutoffReason.unknown },
    { reason: ShutoffReason.destroyed, autostart: true },
    { hasLeases: false },
    { host: numberedUuid(101) },
    { isProtected: true },
  ];
  assert.deepEqual(await starts(others), [0, 0, 0, 0, 0]);
});

Deno.test("VMs start with their host in their order, each after the delays of those before it", async () => {
  const ruled = (order: string, delay = "0"): Case => ({
    reason: ShutoffReason.unknown,
    hasLeases: false,
    fields: { "virtx.autostart": "yes", "virtx.start-order": order, "virtx.start-delay": delay },
  });
  const times = (await startTimes([ruled("none"), ruled("2", "10"), ruled("1", "60"), ruled("2")])).flat();
  const [last = 0, second = 0, first = 0, beside = 0] = times;
  assert.equal(times.length, 4);
  assert.ok(second - first >= 60_000 && beside === second && last - second >= 10_000, times.join());
});

Deno.test("such a start is repeated while its storage is away, but not while another host runs the VM", async () => {
  const failures = [new VirtxError("storage_unavailable", ""), new VirtxError("lease_held", "")];
  assert.deepEqual(await starts(failures.map((failure) => ({ failure }))), [18, 1]);
});

Deno.test("a VM that lost its lease restarts in its order, unless somebody else has decided about it", async () => {
  const lost = { restarts: 30, reason: ShutoffReason.crashed };
  const others = [
    { restarts: 0 },
    { isProtected: true },
    { host: numberedUuid(101) },
    { reason: ShutoffReason.destroyed },
  ];
  assert.deepEqual(await starts([lost, ...others.map((other) => ({ ...lost, ...other }))]), [1, 0, 0, 0, 0]);
  assert.deepEqual(await starts([{ ...lost, failure: new VirtxError("lease_held", "") }]), [30]);
  const fields = { "virtx.start-order": "1", "virtx.start-delay": "30" };
  assert.deepEqual(await startTimes([lost, { ...lost, fields }]), [[52_000], [22_000]]);
});
