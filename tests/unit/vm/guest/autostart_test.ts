// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { withLeases } from "../../../../lib/domain_xml/leases.ts";
import { DomainState, ShutoffReason } from "../../../../lib/libvirt/constants.ts";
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
  using autostart = new Autostart({
    due,
    monitor: { uuid: HERE, domains: () => domains },
    hypervisor: {
      state: (vm: string) => ({ state: DomainState.shutoff, reason: of(vm).reason ?? ShutoffReason.failed }),
      kept: of,
    },
    storage: { leases, refusal: () => undefined },
    vmRecords: { read: (vm: string) => ({ value: { host: of(vm).host ?? HERE } }) },
    isProtected: (vm: string) => of(vm).isProtected,
    boot(vm: string) {
      if (leases.member) of(vm).starts.push(now);
      if (of(vm).failure) throw of(vm).failure;
    },
    timers,
    log: silentLogger,
  } as unknown as AutostartOptions);
  autostart.start();
  await eventually("all VMs to be dealt with", async () => await unlessMissing(Deno.stat(due)) === undefined);
  return Array.from(vms.values(), ({ starts }) => starts);
}

Deno.test("after a boot, the VMs start that libvirt was to start and could not", async () => {
  const wanted: readonly Case[] = [{}, { reason: ShutoffReason.unknown, autostart: true }];
  assert.deepEqual(await starts(wanted), [1, 1]);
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
