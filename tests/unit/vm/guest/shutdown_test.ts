// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { DomainState } from "../../../../lib/libvirt/bindings/constants.ts";
import type { Hypervisor } from "../../../../lib/libvirt/hypervisor.ts";
import { VirtxError } from "../../../../lib/model/error.ts";
import { askToShutDown } from "../../../../lib/vm/guest/shutdown.ts";

const WITH_AGENT =
  `<domain><devices><channel><target name='org.qemu.guest_agent.0' state='connected'/></channel></devices></domain>`;

/** The agent is asked, and then libvirt refuses the power button of a guest in this state. */
function ask(state: number): Promise<void> {
  const hypervisor = {
    liveXml: () => Promise.resolve(WITH_AGENT),
    agents: { run: () => Promise.resolve() } as unknown as Hypervisor["agents"],
    shutdown: () => Promise.reject(new VirtxError("refused", "domain is not running")),
    state: () => Promise.resolve({ state, reason: 0 }),
  };
  return askToShutDown({ hypervisor, log: silentLogger }, "vm");
}

Deno.test("a guest that its agent has shut down needs no power button, even if its QEMU has not ended yet", async () => {
  await ask(DomainState.shutdown);
  await ask(DomainState.shutoff);
  await assert.rejects(ask(DomainState.paused), /not running/);
});
