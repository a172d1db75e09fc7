// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DEFAULT_DRAIN, type DrainOptions } from "../../../lib/model/cluster/drain.ts";
import { Runstate } from "../../../lib/model/enums.ts";
import type { DrainedHost } from "../../../lib/scheduler/drain/ports.ts";
import { preview } from "../../../lib/scheduler/drain/preview.ts";
import { host, vm } from "../../support/placement.ts";

/** Two guests, and another host with room for one. The host has no port that could change a VM. */
async function outcomes(policy: string, canMigrateLive: boolean, options: Partial<DrainOptions> = {}) {
  const custom = policy ? [{ name: "virtx.drain", value: policy }] : [];
  const guests = ["a", "b"].map((name) => ({
    uuid: name,
    name,
    runstate: Runstate.running,
    memoryMiB: 3_000,
    custom,
  }));
  const drained = {
    uuid: "here",
    vms: () => guests,
    isPersistent: () => Promise.resolve(true),
    targets(_vm: string, isLive: boolean) {
      const obstacles = isLive && !canMigrateLive
        ? [{ code: "device", message: "it has a host device" }]
        : [];
      return Promise.resolve([{
        host: "other",
        name: "other",
        fits: obstacles.length === 0,
        obstacles,
        load: 0,
      }]);
    },
  } as unknown as DrainedHost;
  const facts = {
    hosts: [host("here", 8_000, 6_000), host("other", 4_000)],
    vms: guests.map(({ name }) => vm(name, 3_000, undefined, { host: "here" })),
  };
  const entries = await preview(drained, facts, { ...DEFAULT_DRAIN, ...options });
  return entries.map(({ name, state, host }) => `${name} ${state} ${host}`);
}

Deno.test("a drain's preview gives the room on a host to one guest only", async () => {
  assert.deepEqual(await outcomes("", true), ["a moved other", "b stayed here"]);
  assert.deepEqual(await outcomes("", true, { shutdown: true }), ["a moved other", "b stopped here"]);
});

Deno.test("a drain's preview leaves a guest off only if the drain would", async () => {
  assert.deepEqual(await outcomes("restart", false), ["a restarted other", "b stayed here"]);
  assert.deepEqual(await outcomes("shutdown", false), ["a restarted other", "b stopped here"]);
  assert.deepEqual(await outcomes("keep-running", false, { shutdown: true }), [
    "a stayed here",
    "b stayed here",
  ]);
});
