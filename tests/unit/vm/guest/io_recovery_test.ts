// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { buildDomainXml } from "../../../../lib/domain_xml/mod.ts";
import type { IoPause } from "../../../../lib/host/io_errors.ts";
import type { LocalDomain } from "../../../../lib/host/monitor.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import type { Operation } from "../../../../lib/model/operation.ts";
import type { PoolFault, PoolView } from "../../../../lib/model/storage/pool.ts";
import { IoRecovery } from "../../../../lib/vm/guest/io_recovery.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";
import { numberedUuid } from "../../../support/vm_info.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";

const SINCE = 1_000_000;
const CONTEXT = {
  arch: "x86_64",
  domainType: "qemu",
  libvirtVersion: 9_000_000,
  capabilities: undefined,
} as const;

/** Guests that are paused because these disks are full. No attempt helps. */
function paused(disks: readonly string[], operations: readonly Operation[] = []) {
  const time = new VirtualTime();
  const pool = { free: 100, ts: SINCE + 1, fault: undefined as PoolFault | undefined };
  const ioPauses = new Map<string, IoPause>(
    disks.map((
      disk,
      at,
    ) => [numberedUuid(at), { name: disk, why: "", since: SINCE, disks: [{ disk, isFull: true }] }]),
  );
  /** The second of each attempt. */
  const attempts: number[] = [];
  let reportError = (_vm: string) => {};
  const recovery = new IoRecovery({
    monitor: {
      ioPauses,
      onIoPause: (watcher) => {
        reportError = watcher;
        return new DisposableStack();
      },
      domain: (vm) => ({ xml: buildDomainXml(vm, SMALL_VMDEF, CONTEXT, operations) }) as LocalDomain,
    },
    storage: {
      refusal: () => Promise.resolve(undefined),
      disks: {
        measure: (path) =>
          path.includes("hung")
            ? new Promise(() => {})
            : Promise.resolve({ capacity: 0, allocation: 0, physical: 0 }),
      },
    },
    pools: { list: () => [{ path: "/vms", figures: pool, fault: pool.fault } as unknown as PoolView] },
    recover: () => {
      attempts.push(time.now() / 1_000);
      return Promise.reject(new VirtxError("conflict", "it was paused again"));
    },
    timers: time,
    log: silentLogger,
  });
  const pass = async (seconds: number) => {
    for (let second = 0; second <= seconds; second++) await time.pass(second < seconds ? 1_000 : 0);
  };
  return { pool, attempts, pass, reportError, [Symbol.dispose]: () => recovery[Symbol.dispose]() };
}

Deno.test("attempts to resume get rarer up to five minutes, and a disk that hangs holds up no other VM", async () => {
  using guests = paused(["/vms/ds/hung.raw", "/vms/ds/a.raw"]);
  await guests.pass(1_000);
  assert.deepEqual(guests.attempts, [5, 15, 35, 75, 155, 315, 615, 915]);
});

Deno.test("a guest waits while its pool has a fault, too little room, or only figures from before the error", async () => {
  using guests = paused(["/vms/ds/a.raw"]);
  const healthy = { ...guests.pool };
  for (const flaw of [{ free: 31 }, { ts: SINCE - 1 }, { fault: { health: "read_only", reason: "" } }]) {
    Object.assign(guests.pool, healthy, flaw);
    await guests.pass(60);
  }
  assert.deepEqual(guests.attempts, []);
  Object.assign(guests.pool, healthy);
  await guests.pass(5);
  assert.equal(guests.attempts.length, 1);
});

Deno.test("a person's pause after the error holds a guest, and an earlier one does not", async () => {
  for (const [te, attempts] of [[SINCE + 1, 0], [SINCE - 1, 1]] as const) {
    using guests = paused(["/vms/ds/a.raw"], [{ op: "VmPause", ts: te, te, status: "completed", msg: "" }]);
    await guests.pass(10);
    assert.equal(guests.attempts.length, attempts);
  }
});

Deno.test("a resume waits for 3 s after the latest error, so that QEMU reports the next one", async () => {
  using guests = paused(["/vms/ds/a.raw"]);
  await guests.pass(14);
  guests.reportError(numberedUuid(0));
  await guests.pass(6);
  assert.deepEqual(guests.attempts, [5, 20]);
});
