// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { effectsIn, setEffects } from "../../../lib/http/effects.ts";
import {
  EffectList,
  effectOn,
  effectsBetween,
  effectSentences,
  parseEffects,
} from "../../../lib/model/effect.ts";
import { numberedUuid } from "../../support/vm_info.ts";

const job = (name: string) => ({ kind: "backup-job", name });
const vm = (n: number, name = `vm${n}`) => ({ name, uuid: numberedUuid(n) });

Deno.test("a VM that moves from one job to another is not left without one", () => {
  assert.deepEqual(effectSentences(effectsBetween(vm(1), [job("a")], [job("b")])), [
    'VM vm1 loses backup job "a"',
    'VM vm1 gains backup job "b"',
  ]);
});

Deno.test("an effect on 10,000 VMs names ten, and counts each VM once", () => {
  const each = Array.from({ length: 10_000 }, (_, n) => effectOn(vm(n), "loses", job("a")));
  const { items } = new EffectList().add(each).add(each);
  assert.deepEqual(items.map(({ vms, vmcount }) => [vms.length, vmcount]), [[10, 10_000]]);
  assert.deepEqual(new EffectList().add(items).add(items).items, items);
  assert.deepEqual(effectSentences(items), ['10000 VMs (vm0, vm1, vm10, …) lose backup job "a"']);
});

Deno.test("the header of effects stays short, keeps any name, and admits what it leaves out", () => {
  for (const count of [1, 5, 12, 200]) {
    const effects = Array.from(
      { length: count },
      (_, n) => effectOn(vm(1, 'wéb "一"\n'), "loses", job(`j${n}`)),
    );
    const { headers } = setEffects(new Response(), effects);
    assert.ok((headers.get("x-virtx-effects") ?? "").length <= 1_500);
    const read = effectsIn(headers);
    if (count <= 5) assert.deepEqual(read, effects);
    assert.equal(read.at(-1)?.change === "unknown", read.length < count);
  }
});

Deno.test("malformed effects of another host still make sentences", () => {
  for (
    const json of [
      null,
      1,
      "x",
      {},
      [null],
      [1],
      [{ vms: [7], vmcount: "x" }],
      [{
        change: "later",
        kind: 1,
      }],
    ]
  ) {
    for (const sentence of effectSentences(parseEffects(json))) assert.doesNotMatch(sentence, /undefined/);
  }
});
