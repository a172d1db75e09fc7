// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Connections } from "../../../lib/libvirt/calls/connections.ts";
import { LibvirtConnections } from "../../support/libvirt_connections.ts";

Deno.test("idle connections are kept while they are needed, and closed afterwards", async () => {
  await using libvirt = new LibvirtConnections("test:///default");
  let opened = 0;
  await using connections = new Connections(() => {
    opened++;
    return libvirt.open();
  });
  const use = async (count: number) => {
    const taken = [];
    for (let n = 0; n < count; n++) taken.push(await connections.take());
    for (const connection of taken) await connections.give(connection);
  };
  await use(3);
  connections.trim();
  await use(3);
  assert.equal(opened, 3, "all were needed since the start");
  connections.trim();
  await use(1);
  connections.trim();
  await use(1);
  assert.equal(opened, 3, "the one that is used stays");
  await use(3);
  assert.equal(opened, 5, "the two others were closed");
});

Deno.test("a stale connection ends the use of all that are as old", async () => {
  await using libvirt = new LibvirtConnections("test:///default");
  await using connections = new Connections(() => libvirt.open());
  const old = [await connections.take(), await connections.take(), await connections.take()] as const;
  const [idle, stale, busy] = old;
  Object.defineProperty(stale, "isStale", { value: true });
  for (const connection of [idle, stale, busy]) await connections.give(connection);
  const next = await connections.take();
  assert.ok(!old.includes(next));
  await connections.give(next);
  assert.equal(await connections.take(), next);
  await connections.give(next);
});
