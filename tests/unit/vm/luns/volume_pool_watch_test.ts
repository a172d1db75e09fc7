// SPDX-License-Identifier: GPL-2.0-or-later
/** The rules of the watch. platforms/kernel_hosts_test.ts has it with a real LUN that is full or gone. */
import assert from "node:assert/strict";
import { Health } from "../../../../lib/diagnostics/health.ts";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { delay } from "../../../../lib/std/delay.ts";
import type { GroupReport } from "../../../../lib/storage/drivers/lvm/lvm.ts";
import {
  NO_VOLUME_POOLS,
  type VolumePoolRecord,
} from "../../../../lib/storage/drivers/lvm/volume_pool_records.ts";
import type { Volumes } from "../../../../lib/storage/drivers/lvm/volumes.ts";
import { VolumePoolWatch } from "../../../../lib/vm/luns/volume_pool_watch.ts";
import { until } from "../../../../scripts/lab/until.ts";

const MIB = 2 ** 20;
const ROOMY: GroupReport = { bytes: 100 * MIB, freeBytes: 50 * MIB, volumes: [] };

/** A watch of pools with these names. Each answers as its function says. */
function watched(pools: Map<string, () => Promise<GroupReport>>) {
  const health = new Health();
  const counts = { records: 0 };
  const volumes = {
    mappings: { requireUsable: () => Promise.resolve() },
    groups: { reports: ({ name }: VolumePoolRecord) => ({ recent: pools.get(name) ?? (() => ROOMY) }) },
  } as unknown as Volumes;
  const all = () => {
    counts.records++;
    return Promise.resolve(Array.from(pools.keys(), (name) => ({ name, lun: name, ready: true })));
  };
  const watch = new VolumePoolWatch({
    storage: {
      refusal: () => Promise.resolve(undefined),
      volumePools: { ...NO_VOLUME_POOLS, all },
      volumes: () => Promise.resolve(volumes),
    },
    health,
    log: silentLogger,
    times: { lookMs: 5, silentMs: 20 },
  });
  const told = () => health.conditions.map(({ reason }) => reason).sort().join("\n");
  const tells = (pattern: RegExp) =>
    until(String(pattern), () => pattern.test(told()) || undefined, 60_000, 5);
  return { watch, counts, tells, [Symbol.dispose]: () => watch[Symbol.dispose]() };
}

Deno.test("a pool that hangs, fails or is full is told without a list, until it is in order or gone", async () => {
  const hang = Promise.withResolvers<GroupReport>();
  const pools = new Map([["a", () => hang.promise], ["b", () => Promise.resolve(ROOMY)]]);
  using host = watched(pools);
  await host.watch.start();
  await host.tells(/^pool a cannot be used: its LUN has not answered yet$/);
  pools.set("b", () => Promise.reject(new VirtxError("storage", "not found")));
  await host.tells(/^pool a .*\npool b cannot be used: not found$/);
  hang.resolve(ROOMY);
  pools.set("b", () => Promise.resolve({ ...ROOMY, freeBytes: MIB }));
  await host.tells(/^pool b is full: 1 MiB are free.*$/);
  pools.delete("b");
  await host.tells(/^$/);
});

Deno.test("a host without pools of volumes does not look for them by itself", async () => {
  const pools = new Map<string, () => Promise<GroupReport>>();
  using host = watched(pools);
  await host.watch.start();
  await delay(50);
  assert.equal(host.counts.records, 1);
  pools.set("a", () => Promise.resolve(ROOMY));
  await host.watch.list();
  pools.set("a", () => Promise.reject(new VirtxError("storage", "not found")));
  await host.tells(/not found/);
  pools.clear();
  await host.tells(/^$/);
  const before = host.counts.records;
  await delay(50);
  assert.equal(host.counts.records, before);
});
