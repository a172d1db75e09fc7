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
