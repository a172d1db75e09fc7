// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DEFAULT_OWNER_POLICY as policy } from "../../../lib/model/cluster/ha.ts";
import { firstRecord } from "../../../lib/model/cluster/ha_record.ts";
import { HaRecords, type StoredHaRecord } from "../../../lib/registry/ha_records.ts";
import type { RecordSeal } from "../../../lib/registry/record_seal.ts";
import { localTree } from "../../support/local_tree.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { numberedUuid } from "../../support/vm_info.ts";
import { SealedHosts } from "./support/sealed_hosts.ts";

const [ONE = "", TWO = "", VM = "", OTHER = ""] = [1, 2, 3, 4].map(numberedUuid);
const RECORD: StoredHaRecord = {
  ...firstRecord({ host: ONE, hostGeneration: 1 }, "running", policy),
  policy,
};

function recordsOf(storage: TempDir, seal?: RecordSeal): HaRecords {
  return new HaRecords({ tree: localTree(storage.path), seal });
}

Deno.test("of two hosts that claim a VM at the same instant, one gets it, and both know which", async () => {
  await using storage = await TempDir.create();
  const hosts = [ONE, TWO].map((host) => ({ host, records: recordsOf(storage) }));
  await recordsOf(storage).put(VM, () => RECORD);
  const seen = await recordsOf(storage).read(VM);
  const won = await Promise.all(
    hosts.map(({ host, records }) => records.replace(VM, seen, { ...RECORD, host })),
  );
  assert.deepEqual(won.toSorted(), [false, true]);
  for (const { records } of hosts) assert.equal((await records.read(VM))?.value?.host, won[0] ? ONE : TWO);
});

Deno.test("a record that is not signed, is of another VM, or was put back is not used", async () => {
  await using storage = await TempDir.create();
  await using hosts = await SealedHosts.create();
  await using one = await hosts.start(ONE, { kind: "ha" });
  await using two = await hosts.start(TWO, { kind: "ha" });
  const [writer, reader] = [recordsOf(storage, one.seal), recordsOf(storage, two.seal)];
  const file = (vm: string, generation: number) => storage.at(`.virtxd/ha/${vm}/${generation}.json`);
  const flawOf = async (vm: string) => {
    assert.equal(await reader.isProtected(vm), false);
    return (await reader.read(vm))?.flaw ?? "";
  };
  await writer.put(VM, () => RECORD);
  const running = await Deno.readTextFile(file(VM, 1));
  await writer.change(VM, (record) => ({ ...record, desired: "stopped" }));
  const stopped = await reader.read(VM);
  assert.equal(stopped?.value?.desired, "stopped");
  assert.deepEqual([writer, reader].map((records) => records.needsSigning(stopped)), [false, true]);

  await Deno.writeTextFile(file(VM, 3), running);
  assert.match(await flawOf(VM), /older than what this host has seen/);
  await recordsOf(storage).put(OTHER, () => RECORD);
  assert.match(await flawOf(OTHER), /not signed/);
  await Deno.writeTextFile(file(OTHER, 2), running);
  assert.match(await flawOf(OTHER), /not what a host of this cluster has signed/);
  await writer.put(OTHER, () => RECORD);
  assert.equal(await reader.isProtected(OTHER), true);
});

Deno.test("an eviction needs a signature, also while records without one are still used", async () => {
  await using storage = await TempDir.create();
  await using hosts = await SealedHosts.create();
  await using one = await hosts.start(ONE, { kind: "ha", isRequired: () => false });
  await using two = await hosts.start(TWO, { kind: "ha", isRequired: () => false });
  const eviction = { host: ONE, hostGeneration: 1, by: "me", at: 1, graceMs: 0, avoid: [], isBegun: false };
  const read = async () => (await recordsOf(storage, one.seal).read(VM))?.value;
  await recordsOf(storage).put(VM, () => ({ ...RECORD, eviction }));
  assert.deepEqual(await read(), { ...RECORD, eviction: undefined });
  await recordsOf(storage, two.seal).put(VM, () => ({ ...RECORD, eviction }));
  assert.deepEqual(await read(), { ...RECORD, eviction });
});

Deno.test("fields of a later version are kept, and a record with an unknown word is left alone", async () => {
  await using storage = await TempDir.create();
  const records = recordsOf(storage);
  await records.put(VM, () => ({ ...RECORD, later: 1, policy: { ...policy, later: 2 } }));
  await records.change(VM, (record) => ({ ...record, attempts: 1 }));
  assert.match(JSON.stringify((await records.read(VM))?.value), /"later":2.*"later":1/);

  await records.put(OTHER, () => ({ ...RECORD, phase: "dreaming" as "running" }));
  await records.change(OTHER, (record) => ({ ...record, attempts: 1 }));
  const all = await records.all();
  assert.deepEqual([all.get(OTHER)?.generation, all.get(VM)?.flaw], [1, undefined]);
  assert.match(all.get(OTHER)?.flaw ?? "", /later version/);
});

Deno.test("the record of a VM without high availability stays until its former hosts have given it up", async () => {
  await using storage = await TempDir.create();
  const records = recordsOf(storage);
  await records.put(VM, () => ({ ...RECORD, formerHosts: [TWO], isDisabled: true }));
  assert.equal(await records.isProtected(VM), false);
  assert.deepEqual((await records.read(VM))?.value?.formerHosts, [TWO]);
  await records.change(VM, (record) => ({ ...record, formerHosts: [] }));
  assert.equal((await records.read(VM))?.value, undefined);
});

Deno.test("a freeze ends by the clock of the storage, whatever that of its author said", async () => {
  await using storage = await TempDir.create();
  const order = { since: 1_000, until: 3_601_000, by: "me", reason: "" };
  await recordsOf(storage).setFreeze(order);
  assert.deepEqual((await recordsOf(storage).freeze())?.order, order);
  assert.equal((await recordsOf(storage).all()).size, 0);
  const earlier = new Date(Date.now() - 3_700_000);
  await Deno.utime(storage.at(".virtxd/ha/00000000-0000-0000-0000-000000000000/1.json"), earlier, earlier);
  assert.equal(await recordsOf(storage).freeze(), undefined);
});
