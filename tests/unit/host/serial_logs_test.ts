// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { SERIAL_LOG_BYTES, SerialLogs } from "../../../lib/host/serial_logs.ts";
import { newDrillUuid } from "../../../lib/model/storage/drill.ts";
import { TempDir } from "../../support/temp_dir.ts";

const [HERE, GONE] = [crypto.randomUUID(), crypto.randomUUID()];
const HOUR_MS = 3_600_000;

Deno.test("the log of a console is its latest output, also across a rotation, and stays small", async () => {
  await using directory = await TempDir.create();
  const logs = new SerialLogs(directory.path);
  const read = async () => new TextDecoder().decode(await logs.read(HERE));
  assert.equal(await read(), "");
  await Deno.writeTextFile(`${logs.path(HERE)}.0`, "old ");
  await Deno.writeTextFile(logs.path(HERE), "new");
  assert.equal(await read(), "old new");

  await Deno.writeTextFile(logs.path(HERE), "x".repeat(5_000_000) + "end");
  await logs.tidy(() => true, Date.now());
  assert.equal((await Deno.stat(logs.path(HERE))).size, 0);
  await Deno.writeTextFile(logs.path(HERE), "!", { append: true });
  assert.ok(await read() === "x".repeat(SERIAL_LOG_BYTES - 4) + "end!");
});

Deno.test("only the logs of VMs that have left are removed, and not while one may be arriving", async () => {
  await using directory = await TempDir.create();
  const logs = new SerialLogs(directory.path);
  const kept = [logs.path(HERE), `${directory.path}/${GONE}.log`];
  for (const path of [...kept, logs.path(GONE), `${logs.path(GONE)}.1`]) await Deno.writeTextFile(path, "x");
  const left = async (now: number) => {
    await logs.tidy((uuid) => uuid === HERE, now);
    return Array.from(Deno.readDirSync(directory.path), ({ name }) => `${directory.path}/${name}`).sort();
  };
  assert.equal((await left(Date.now())).length, 4);
  assert.deepEqual(await left(Date.now() + HOUR_MS), kept.sort());
});

Deno.test("QEMU's log of a drill is removed after a day", async () => {
  await using directory = await TempDir.create();
  await Deno.writeTextFile(directory.at(`${newDrillUuid()}.log`), "x");
  const countAfter = async (hours: number) => {
    await new SerialLogs(directory.path).tidy(() => false, Date.now() + hours * HOUR_MS);
    return [...Deno.readDirSync(directory.path)].length;
  };
  assert.deepEqual([await countAfter(23), await countAfter(25)], [1, 0]);
});
