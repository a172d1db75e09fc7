// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Monitors } from "../../../lib/storage/drivers/rbd/answers.ts";
import { blocklist, earlyExpiry } from "../../../lib/storage/drivers/rbd/blocklist.ts";
import { batchesOf } from "../../../lib/storage/drivers/rbd/changes.ts";
import { monitorsReport } from "../../../lib/storage/drivers/rbd/report.ts";
import { seededRandom } from "../../support/virtual_time.ts";

const MIB = 2 ** 20;
const DOWN = { severity: "HEALTH_ERR", summary: { message: "all is down" } };

function usage(...pools: readonly unknown[]): string {
  return JSON.stringify({ stats: { total_bytes: 1_000 * MIB }, pools });
}

function pool(name: string, freeMiB: number): unknown {
  return { name, stats: { stored: 10 * MIB, max_avail: freeMiB * MIB, percent_used: 0.5 } };
}

/** Monitors with answers that no real one gives on demand. */
function answering(answers: Readonly<Record<string, string>>): Monitors {
  const usual = {
    versions: '{"mon":{"ceph version 21.2.0 (0abc) next (stable)":3}}',
    health: '{"checks":{}}',
    df: usage(pool("vms", 90)),
  };
  const all: Record<string, string> = { ...usual, ...answers };
  return { command: (json) => Promise.resolve(all[JSON.parse(json).prefix] ?? "") };
}

Deno.test("an unreadable pool in ceph df costs only itself, and is quoted with the version", async () => {
  const df = usage(null, { name: "odd", stats: "new" }, pool("vms", 90)).replace("0.5", "-nan");
  assert.deepEqual(await monitorsReport(answering({ df }), "vms", "vms"), {
    space: { capacity: 100, free: 90 },
    trouble: undefined,
    isExhausted: false,
  });
  assert.equal(
    (await monitorsReport(answering({ df }), "odd", "odd")).trouble,
    'cannot parse the answer of ceph df (version 21.2.0): {"name":"odd","stats":"new"}',
  );
});

Deno.test("an unreadable health check hides neither the others nor the space", async () => {
  const health = JSON.stringify({ checks: { NEW: 7, DOWN } });
  const { space, trouble = "" } = await monitorsReport(answering({ health }), "vms", "vms");
  assert.equal(space?.free, 90);
  assert.match(trouble, /ceph health \(version 21.2.0\): {"NEW":7}; Ceph reports: all is down$/);
});

Deno.test("a truncated answer of Ceph is never taken for good health", async () => {
  const whole = {
    df: usage(...Array(5).fill(pool("vms", 90))),
    health: JSON.stringify({ checks: { DOWN } }),
  };
  for (const [command, text] of Object.entries(whole)) {
    for (let length = 0; length < text.length; length++) {
      const { trouble = "" } = await monitorsReport(
        answering({ [command]: text.slice(0, length) }),
        "vms",
        "vms",
      );
      assert.match(trouble, new RegExp(`^cannot parse the answer of ceph ${command} .{1,220}$`));
    }
  }
});

Deno.test("an RBD pool has the space of its data pool, unless it is full itself", async () => {
  for (const [own, free] of [[5, 190], [0, 0]] as const) {
    const monitors = answering({ df: usage(pool("vms", own), pool("data", 190)) });
    assert.deepEqual((await monitorsReport(monitors, "vms", "data")).space, { capacity: 200, free });
    assert.match((await monitorsReport(monitors, "vms", "gone")).trouble ?? "", /data pool "gone"/);
  }
});

Deno.test("an unreadable blocklist entry stops only the start that depends on it", async () => {
  const lasting = "[2001:db8::1]:0/1";
  const odd = "192.0.2.1:0/2";
  const monitors = answering({
    "osd blocklist ls": `${lasting} 2999-01-01T00:00:00.000000+0000\n${odd} in 1 hour\nlisted 2 entries\n`,
  });
  assert.deepEqual([...(await blocklist(monitors)).keys()], [lasting, odd]);
  assert.equal(await earlyExpiry(monitors, [lasting]), undefined);
  assert.match(await earlyExpiry(monitors, [odd]) ?? "", /blocklist ls \(version 21.2.0\): .* in 1 hour/);
});

Deno.test("the ranges to compare cover each candidate once, in bounded batches within the window", () => {
  const random = seededRandom(1);
  const block = 4 * MIB;
  for (const density of [0, 0.001, 0.05, 0.2, 0.9, 1]) {
    const blocks = Uint8Array.from({ length: 5_000 }, () => Number(random() < density));
    const window = { offset: 2 ** 40, length: blocks.length * block - 512 };
    const left = blocks.slice();
    let end = window.offset;
    for (const batch of batchesOf(blocks, window)) {
      assert.ok(batch.reduce((sum, { length }) => sum + length, 0) <= 1_024 * block);
      for (const { offset, length } of batch) {
        assert.ok(offset >= end && length > 0);
        end = offset + length;
        const covered = left.subarray(
          (offset - window.offset) / block,
          Math.ceil((end - window.offset) / block),
        );
        assert.doesNotMatch(covered.join(""), /^0|0{9}|0$/);
        covered.fill(0);
      }
    }
    assert.ok(end <= window.offset + window.length && !left.includes(1));
  }
});
