// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { rebalanceOnce } from "../../../lib/scheduler/timed_rebalancing.ts";

type Ports = Parameters<typeof rebalanceOnce>;

Deno.test("a timed rebalancing ends at a setback, and warns unless the VM is busy or has left", async () => {
  const moves = ["web", "db"].map((vm) => ({ vm, name: vm, source: "here", target: "there", live: true }));
  const advisor = { rebalancing: () => Promise.resolve({ moves }) } as unknown as Ports[0];
  for (const [code, expected] of [["vm_busy", 0], ["no_such_vm", 0], ["unreachable", 1]] as const) {
    const tried: string[] = [];
    let warnings = 0;
    const host: Ports[1] = {
      uuid: "here",
      log: { ...silentLogger, warn: () => warnings++ },
      departures: () => new Map(),
      nameOf: (uuid) => uuid,
      migrate(vm) {
        tried.push(vm);
        return Promise.reject(new VirtxError(code, "no"));
      },
    };
    await rebalanceOnce(advisor, host, { moves: 2, signal: new AbortController().signal });
    assert.deepEqual([tried, warnings], [["web"], expected], code);
  }
});
