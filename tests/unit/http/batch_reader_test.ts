// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { BatchReader } from "../../../lib/http/batch_reader.ts";
import { concatBytes } from "../../../lib/std/bytes.ts";
import { delay } from "../../../lib/std/delay.ts";

const RECORD = 16 * 1024;

/** Returns these pieces, one for each read. A number is a pause before the next. */
function readerOf(events: (Uint8Array | Error | number)[]): BatchReader {
  return new BatchReader({
    async read(into) {
      while (typeof events[0] === "number") await delay(events.shift() as number);
      const event = events.shift() as Uint8Array | Error | undefined;
      if (event instanceof Error) throw event;
      into.set(event ?? []);
      return event?.length ?? null;
    },
  });
}

Deno.test("records that have arrived are joined, and a late one is neither awaited nor lost", async () => {
  const records = Array.from({ length: 70 }, () => new Uint8Array(randomBytes(RECORD)));
  const reader = readerOf([...records.slice(0, 3), 5, ...records.slice(3)]);
  const batches: Uint8Array[] = [];
  for (let batch = await reader.read(); batch; batch = await reader.read()) batches.push(batch);
  assert.deepEqual(batches.map(({ length }) => length / RECORD), [3, 29, 32, 6]);
  assert.deepEqual(concatBytes(batches), concatBytes(records));
});

Deno.test("an error comes after the data before it", async () => {
  const reader = readerOf([new Uint8Array(RECORD), new Error("reset")]);
  assert.equal((await reader.read())?.length, RECORD);
  await assert.rejects(reader.read(), /reset/);
});
