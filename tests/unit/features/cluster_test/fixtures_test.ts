// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { lastReport } from "../../../../lib/features/cluster_test/model/guest.ts";
import { Fixtures, type FixturesOptions } from "../../../../lib/features/cluster_test/server/fixtures.ts";
import { normaliseVmdef } from "../../../../lib/model/definition/normalise.ts";
import { TEST_FIELD, testName } from "../../../../lib/model/test_vm.ts";
import type { Vmdef } from "../../../../lib/model/vm.ts";

const TEST = "7a1de39b-2b7a-8d0f-9d5c-3c1b0f6f7a10";
const NAME = `${testName(TEST)}-1`;
const VM = normaliseVmdef({
  name: NAME,
  custom: [{ name: TEST_FIELD, value: TEST }],
  osdisk: { path: `/vms/ds/${NAME}/disk0.qcow2`, size: 16 },
});

/** Whether the cleanup deletes a VM that has changed since the inventory listed it. */
async function isDeleted(change: Partial<Vmdef>): Promise<boolean> {
  const routes: string[] = [];
  const call = (route: string): Promise<unknown> => {
    routes.push(route);
    return Promise.resolve({ def: { ...VM, ...change }, items: [] });
  };
  await new Fixtures({ api: { call } } as unknown as FixturesOptions).removeVm(TEST, "vm");
  return routes.includes("DELETE /vms/{uuid}");
}

Deno.test("the cleanup only deletes a VM of its own test that has nobody's data", async () => {
  assert.ok(await isDeleted({}));
  assert.ok(!await isDeleted({ name: "kept" }));
  assert.ok(!await isDeleted({ custom: [] }));
  assert.ok(!await isDeleted({ custom: [{ name: TEST_FIELD, value: TEST.replace("7", "8") }] }));
  const data = { ...VM.osdisk, path: "/vms/ds/data.qcow2" };
  for (const change of [{ disks: [data] }, { osdisk: data }, { osdisk: { ...VM.osdisk, size: 1024 } }]) {
    await assert.rejects(isDeleted(change), /changed its disks/);
  }
  await assert.rejects(isDeleted({ deletion_protection: true }), /protected/);
});

Deno.test("the guest's last complete line counts, whatever precedes it", async () => {
  const word = fc.integer({ min: 0, max: 0xffffffff });
  const line = (...words: number[]): string =>
    words.map((one) => `#${one.toString(16).toUpperCase().padStart(8, "0")}`).join("") + "\n";
  await fc.assert(
    fc.property(fc.string(), word, word, word, fc.nat(27), (noise, boot, keys, checksum, cut) => {
      const log = line(1, 2, 3) + noise + line(boot, keys, checksum) + line(4, 5, 6).slice(0, cut);
      assert.deepEqual(lastReport(log), { boot, keys, checksum });
      assert.equal(lastReport(noise), undefined);
    }),
    { seed: 1 },
  );
});
