// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import {
  type CopyBase,
  originAfter,
  type TrackedDisk,
  whyUntrusted,
} from "../../../lib/model/storage/bitmap_trust.ts";

const BASE: CopyBase = { checkpoint: "first", origin: { file: "base", inode: "7" } };
const DISK: TrackedDisk = {
  chain: ["layer", "base"],
  run: "now",
  inodeOf: () => Promise.resolve("7"),
  hasBitmap: (checkpoint) => Promise.resolve(["first", "second"].includes(checkpoint)),
};

Deno.test("a bitmap is only trusted if it covers all that its copy has", async () => {
  const cases: readonly (readonly [RegExp, Partial<CopyBase>, Partial<TrackedDisk>?])[] = [
    [/^trusted/, {}],
    [/^trusted/, { origin: { file: "base" } }],
    [/^trusted/, { newerData: { until: "second" } }],
    [/^trusted/, { newerData: { run: "now" } }],
    [/not recorded/, { origin: undefined }],
    [/deleted or reverted/, { origin: { file: "other" } }],
    [/replaced/, { origin: { file: "base", inode: "8" } }],
    [/lost/, { checkpoint: "gone", newerData: { until: "second" } }],
    [/back in time/, { newerData: { until: "gone" } }],
    [/back in time/, { newerData: { run: "before" } }],
    [/back in time/, { newerData: {} }, { run: undefined }],
  ];
  for (const [expected, base, disk] of cases) {
    const why = await whyUntrusted({ ...BASE, ...base }, { ...DISK, ...disk });
    assert.match(why ?? "trusted", expected, JSON.stringify(base));
  }
});

Deno.test("the origin of a bitmap follows its merge, and is lost with a move", () => {
  const from = { file: "layer", inode: "1" };
  const into = { file: "root", inode: "2" };
  const merge = { names: ["virtxd-old"], from, into };
  const loss = { names: ["virtxd-old"], from: { file: "root" } };
  const replaced = { ...from, inode: "3" };
  assert.equal(originAfter([merge], { checkpoint: "old", origin: from }), into);
  assert.equal(originAfter([merge], { checkpoint: "old", origin: replaced }), replaced);
  for (const origin of [from, into]) {
    assert.equal(originAfter([merge, loss], { checkpoint: "old", origin }), undefined);
  }
  assert.equal(originAfter([loss], { checkpoint: "new", origin: into }), into);
});
