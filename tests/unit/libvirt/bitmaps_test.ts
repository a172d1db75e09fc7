// SPDX-License-Identifier: GPL-2.0-or-later
/** The cases that tests/lab/migration_bitmaps_test.ts does not reach. */
import assert from "node:assert/strict";
import {
  type BitmapAction,
  type BlockNode,
  hidingActions,
  qcow2Disks,
  removalActions,
  renewalActions,
  revealingActions,
} from "../../../lib/libvirt/migration/bitmaps.ts";

const DISKS = qcow2Disks(`<domain><devices>
  <disk><driver type='qcow2'/><source file='/a' index='1'/><target dev='vda'/>
    <backingStore index='2'><source file='/b'/><backingStore/></backingStore></disk>
  <disk><driver type='raw'/><source file='/c' index='3'/><target dev='vdb'/></disk>
</devices></domain>`);

const bitmap = (name: string, more = {}) => ({
  name,
  granularity: 65_536,
  recording: true,
  persistent: true,
  busy: false,
  ...more,
});
const node = (name: string, bitmaps: BlockNode["dirty-bitmaps"], stored: string[] = []): BlockNode => ({
  "node-name": `libvirt-${name}`,
  "dirty-bitmaps": bitmaps,
  image: { "format-specific": { data: { bitmaps: stored.map((name) => ({ name })) } } },
});
const summary = (actions: readonly BitmapAction[]) =>
  actions.map(({ type, data }) => {
    const { node, name, target } = data as Record<string, string>;
    return `${type.replace("block-dirty-bitmap-", "")} ${node} ${name ?? target}`;
  });
const TRANSIENT = { persistent: false, recording: false };

Deno.test("a bitmap is hidden in a raw base that has no format node, and only once", () => {
  const top = node("1-format", [bitmap("a"), bitmap("broken", { inconsistent: true })]);
  assert.deepEqual(summary(hidingActions(DISKS, [top, node("2-storage", [])])), [
    "add libvirt-2-storage a",
    "add libvirt-2-storage virtxd-hidden:a",
  ]);
  const hidden = [top, node("2-storage", [bitmap("a", TRANSIENT), bitmap("virtxd-hidden:a", TRANSIENT)])];
  assert.deepEqual(hidingActions(DISKS, hidden), []);
  assert.deepEqual(summary(revealingActions(hidden)), [
    "remove libvirt-2-storage a",
    "remove libvirt-2-storage virtxd-hidden:a",
  ]);
});

Deno.test("a bitmap that somebody else has disabled is never enabled", () => {
  const nodes = [node("1-format", [bitmap("a")]), node("2-format", [bitmap("a", { recording: false })])];
  assert.deepEqual([...hidingActions(DISKS, nodes), ...revealingActions(nodes)], []);
});

Deno.test("a bitmap that its image lists is not renewed, and an interrupted renewal is finished", () => {
  const copy = bitmap("virtxd-renewed:b", { persistent: false });
  const nodes = [node("1-format", [bitmap("a"), copy], ["a"])];
  assert.deepEqual(removalActions(DISKS, nodes), []);
  assert.deepEqual(summary(renewalActions(nodes)), [
    "add libvirt-1-format b",
    "merge libvirt-1-format b",
    "remove libvirt-1-format virtxd-renewed:b",
  ]);
});
