// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { lastOwnerRecords } from "../../../../lib/registry/ownership.ts";
import { LastOwners } from "../../../../lib/vm/ownership/last_owners.ts";
import { must } from "../../../../scripts/command.ts";
import { LoopDevice } from "../../../support/loop_device.ts";
import { SharedStorage } from "../../../support/shared_storage.ts";
import { numberedUuid } from "../../../support/vm_info.ts";

const [HERE, THERE] = [numberedUuid(1000), numberedUuid(2000)];

function domain(name: string): string {
  return `<domain><name>${name}</name><uuid>${numberedUuid(name === "blue" ? 1 : 2)}</uuid></domain>`;
}

Deno.test("the owner of a detached LUN follows its WWN, not its path", async () => {
  await using shared = await SharedStorage.create();
  await using one = await LoopDevice.create(4), two = await LoopDevice.create(4);
  const { libc, tree } = shared;
  const names = new Map<string, string>();
  libc.numberedDeviceName = (number) => names.get(number);
  const name = ({ path }: LoopDevice, digit: string) =>
    names.set(libc.blockDeviceNumber(path), `naa.${digit.repeat(32)}`);
  const storage = shared.storage({ blockDevices: ["/dev/loop*"] });
  const owners = new LastOwners({
    records: lastOwnerRecords(tree),
    storage,
    hostUuid: HERE,
    log: silentLogger,
  });
  const both = () => Promise.all([one, two].map(async ({ path }) => (await owners.find(path, HERE))?.name));

  name(one, "6");
  name(two, "5");
  await owners.record([one.path], domain("blue"));
  assert.deepEqual(await both(), ["blue", undefined]);
  assert.equal(await owners.find(one.path, THERE), undefined, "the path may be another LUN there");
  name(one, "5");
  name(two, "6");
  assert.deepEqual(await both(), [undefined, "blue"]);
  name(one, "6");
  await owners.supersede([two.path], domain("red"));
  assert.deepEqual(await both(), ["red", "red"]);
  await owners.record([one.path], domain("blue"), true);
  assert.deepEqual(await both(), ["red", "red"], "recovery takes nothing back");
  await owners.supersede([one.path]);
  assert.deepEqual(await both(), [undefined, undefined]);
});

Deno.test("detached and kept disks keep their owner on copied storage, and other files get none", async () => {
  await using shared = await SharedStorage.create();
  const records = lastOwnerRecords(shared.tree);
  const owners = new LastOwners({ records, storage: shared.storage(), hostUuid: HERE, log: silentLogger });
  const path = "/vms/ds/data.raw";
  const inPool = (script: string) => must(["sh", "-ec", script], { cwd: shared.at("/vms/ds") });
  // The originals stay, so that no inode is reused.
  const copy = (flags: string) => inPool(`cp ${flags} data.raw new; mv --backup=numbered new data.raw`);
  await inPool("truncate -s 1M data.raw; touch -d 2020-01-01 data.raw");
  await owners.record([path], domain("blue"));
  await copy("-a");
  assert.equal((await owners.find(path, HERE))?.name, "blue");

  await owners.record([path], domain("blue"));
  const [key = ""] = await records.keys();
  const asOf040 = { mark: undefined, kept: { label: "data", isLocal: false } };
  await records.update(key, (now) => Promise.resolve(now?.value && { value: { ...now.value, ...asOf040 } }));
  for (const year of [2021, 2022]) {
    await inPool(`touch -d ${year}-01-01 data.raw`);
    assert.equal((await owners.kept()).length, 1);
    await copy("-a");
    assert.equal((await owners.kept()).length, 1);
  }

  await copy("");
  assert.deepEqual(await owners.kept(), []);
  assert.equal(await owners.find(path, HERE), undefined);
});
