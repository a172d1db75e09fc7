// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { ControlState, DomainState } from "../../../lib/libvirt/bindings/constants.ts";
import type { Domain } from "../../../lib/libvirt/bindings/domain.ts";
import { printUnlessOccupied } from "../../../lib/libvirt/calls/printing.ts";

const XML = "<domain/>";

/** Prints a running domain whose control state depends on the time since the first query. */
async function print(controlAfter: (ms: number) => { state: number; ms: number }) {
  let began: number | undefined;
  const domain = {
    state: () => Promise.resolve({ state: DomainState.running, reason: 0 }),
    control: () => {
      began ??= performance.now();
      return Promise.resolve(controlAfter(performance.now() - began));
    },
  };
  const result = await printUnlessOccupied(domain as unknown as Domain, () => Promise.resolve(XML));
  return typeof result === "string" ? result : result.reason;
}

Deno.test("a domain that is queried without a pause is printed", async () => {
  for (const state of [ControlState.occupied, ControlState.job]) {
    assert.equal(await print(() => ({ state, ms: 5 })), XML);
  }
});

Deno.test("a domain whose QEMU has just stopped answering is not printed", async () => {
  const result = await print((ms) => ({ state: ControlState.occupied, ms: ms + 50 }));
  assert.match(result, /its QEMU has not answered libvirt/);
});

Deno.test("a domain with one long job is not printed", async () => {
  const result = await print((ms) => ({ state: ControlState.job, ms: ms + 2000 }));
  assert.equal(result, "libvirt is busy with it");
});
