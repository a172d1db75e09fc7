// SPDX-License-Identifier: GPL-2.0-or-later
import { unlessDefect } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { hasConnectedAgent } from "../../domain_xml/devices/standard_devices.ts";
import { DomainState } from "../../libvirt/bindings/constants.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { ignoreNotFound } from "../../libvirt/ignore_not_found.ts";
import { settlesWithin } from "../../std/timeout.ts";

/** libvirt only answers when the guest is off, or when its agent has failed. */
const AGENT_MS = 2_000;

/**
 * Asks a guest to shut down. Its agent comes first, because a desktop may ignore the power button, or ask its
 * user. Unless the guest is off soon, the button is pressed as well, which does no harm while it shuts down.
 */
export async function askToShutDown(
  { hypervisor, log }: {
    readonly hypervisor: Pick<Hypervisor, "agents" | "liveXml" | "shutdown" | "state">;
    readonly log: Logger;
  },
  uuid: string,
): Promise<void> {
  const aside = unlessDefect(log, "the agent of a guest has not shut it down", { vm: uuid });
  if (!await hypervisor.liveXml(uuid).then(hasConnectedAgent, aside)) return await hypervisor.shutdown(uuid);
  await settlesWithin(AGENT_MS, hypervisor.agents.run("shut down", uuid, { kind: "shutdown" }).catch(aside));
  await hypervisor.shutdown(uuid).catch(async (error) => {
    // A guest that is down is still active until its QEMU has ended.
    const { state = DomainState.shutoff } = await hypervisor.state(uuid).catch(ignoreNotFound) ?? {};
    if (state !== DomainState.shutdown && state !== DomainState.shutoff) throw error;
  });
}
