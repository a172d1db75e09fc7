// SPDX-License-Identifier: GPL-2.0-or-later
import { hasConnectedAgent } from "../../domain_xml/devices/standard_devices.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { VirtxError } from "../../model/error.ts";
import type { Clock } from "../../std/clock.ts";
import { delay } from "../../std/delay.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import type { Agents } from "./agents.ts";

/** libvirt finds the agent of a restored guest a moment after the guest runs. */
const LOOKS = 10;
const LOOK_MS = 200;

/** Sets the clock of a guest that has resumed from a snapshot, or warns that it is behind. */
export async function setResumedClock(
  { hypervisor, agents, clock }: {
    readonly hypervisor: Pick<Hypervisor, "liveXml">;
    readonly agents: Pick<Agents, "run">;
    readonly clock: Clock;
  },
  uuid: string,
  control: OperationControl | undefined,
): Promise<void> {
  try {
    for (let left = LOOKS; left > 0 && !hasConnectedAgent(await hypervisor.liveXml(uuid)); left--) {
      await delay(LOOK_MS);
    }
    await agents.run(uuid, { kind: "time", now: clock() });
  } catch (error) {
    if (!(error instanceof VirtxError)) throw error;
    const why = error.message.replace(/^Cannot set the clock of .*?: /, "");
    control?.warn(`its clock was not set, and is behind by the age of the snapshot: ${why}`);
  }
}
