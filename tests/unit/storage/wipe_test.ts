// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Libc } from "../../../lib/posix/libc.ts";
import { BlockDevices } from "../../../lib/storage/drivers/lun/block_devices.ts";
import { wipeDevice } from "../../../lib/storage/drivers/lun/wipe.ts";
import { deviceWorker } from "../../support/device_worker.ts";
import { fakeDevices } from "../../support/fake_devices.ts";
import { LoopDevice } from "../../support/loop_device.ts";

const MIB = 2 ** 20;

Deno.test("a wipe covers every byte once, in steps that follow from its rate, and is not faster", async () => {
  const ranges: number[][] = [];
  const device = {
    ioctl: (_op: number, range: ArrayBuffer) =>
      Promise.resolve(ranges.push(Array.from(new BigUint64Array(range), Number))),
    sync: () => Promise.resolve(),
  };
  const how = {
    mode: "zero",
    signal: new AbortController().signal,
    beforeStep: () => Promise.resolve(),
  } as const;
  const began = performance.now();
  await wipeDevice(device, { ...how, bytes: 4 * MIB + 512, rate: 8, now: () => 0 });
  assert.ok(performance.now() - began >= 365);
  assert.deepEqual(ranges.splice(0), [[0, MIB], [MIB, 2 * MIB], [3 * MIB, MIB + 512]]);
  await wipeDevice(device, { ...how, mode: "discard", bytes: 300 * MIB, rate: 0 });
  assert.deepEqual(ranges, [[0, 256 * MIB], [256 * MIB, 44 * MIB]]);
});

Deno.test("a slow device gets no more zeros in one call than it writes within seconds", async () => {
  let [now, msPerMiB] = [0, 1];
  const calls: number[] = [];
  const device = {
    ioctl(_op: number, range: ArrayBuffer) {
      const mib = Number(new BigUint64Array(range)[1]) / MIB;
      now += mib * msPerMiB;
      return Promise.resolve(calls.push(mib));
    },
    sync: () => Promise.resolve(),
  };
  const { signal } = new AbortController();
  const wipe = async (mib: number, beforeStep = (_done: number) => Promise.resolve()) => {
    await wipeDevice(device, { bytes: mib * MIB, mode: "zero", rate: 0, signal, beforeStep, now: () => now });
    return calls.splice(0);
  };
  assert.deepEqual(await wipe(191), [1, 2, 4, 8, 16, 32, 64, 64]);
  const slowsDown = (done: number) => Promise.resolve(void (msPerMiB = done < 7 * MIB ? 1 : 4_000));
  assert.deepEqual(await wipe(23, slowsDown), [1, 2, 4, 8, 4, 2, 1, 1]);
  assert.deepEqual(await wipe(3), [1, 1, 1]);
});

Deno.test("a device is only opened if it is the expected one, and by one writer", async () => {
  await using loop = await LoopDevice.create(4);
  using libc = Libc.open();
  const [name, other] = ["6".repeat(32), "5".repeat(32)];
  libc.numberedDeviceName = () => `naa.${name}`;
  const devices = new BlockDevices(libc, [], deviceWorker);
  const how = { exclusive: true };
  await assert.rejects(devices.open(loop.path, other, how), { message: /it is 6+ by now, not 5+/ });
  await assert.rejects(devices.open("/dev/null", name, { exclusive: false }), { message: /another device/ });
  await using device = await devices.open(loop.path, name, how);
  assert.equal(await device.bytes(), 4 * MIB);
  await assert.rejects(devices.open(loop.path, name, how), { kind: "conflict", message: /holds it/ });
});

Deno.test("a new VM gets no device that is held, and one with partitions only if it is allowed by name", async () => {
  using libc = Libc.open();
  await using loop = await LoopDevice.create(4);
  const byPattern = new BlockDevices(libc, ["/dev/*"]);
  byPattern.requireUnused(loop.path);
  {
    await using partition = await loop.partition();
    assert.throws(() => byPattern.requireUnused(loop.path), { message: /it has partitions/ });
    byPattern.requireUnused(partition.path);
    new BlockDevices(libc, [loop.path]).requireUnused(loop.path);
  }
  fakeDevices(libc);
  assert.throws(() => byPattern.requireUnused("/dev/sdb"), { message: /has built \/dev\/dm-2 on it/ });
  assert.throws(() => byPattern.requireUnused("/dev/sda"), { message: /has built \/dev\/dm-0 on it/ });
  byPattern.requireUnused("/dev/vg0/web");
});
