// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { msg } from "../../model/message.ts";
import type { Timers } from "../../std/timers.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import { HostState, Runstate } from "../../model/enums.ts";
import type { Health } from "../../diagnostics/health.ts";
import type { Logger } from "../../diagnostics/log.ts";

/** During a migration two hosts have the VM for a moment, and the news of its end takes time. */
const GRACE_MS = 30_000;

/** Dependencies of {@link DoubleDefinitions}. */
export interface DoubleDefinitionsOptions {
  readonly inventory: Pick<Inventory, "contested">;
  readonly monitor: Pick<HostMonitor, "uuid">;
  /** The hosts from which HA has taken a VM. Each removes its definition once it is in the lockspace. */
  readonly formerHosts: (vm: string) => readonly string[];
  readonly health: Health;
  readonly hostName: (uuid: string) => string;
  readonly timers: Pick<Timers, "now">;
  readonly log: Logger;
}

/**
 * Reports VMs of this host that another host's libvirt has as well: either host could start the VM, on the
 * same disks. Both hosts report it. Only an administrator can tell which host should keep the VM.
 */
export class DoubleDefinitions {
  readonly #o: DoubleDefinitionsOptions;
  /** When each VM was first seen on two hosts, in milliseconds of the timers' clock. */
  readonly #since = new Map<string, number>();

  constructor(options: DoubleDefinitionsOptions) {
    this.#o = options;
  }

  /** Checks once, and reports or clears problems. */
  look(): void {
    const { inventory, monitor, formerHosts, health, hostName, timers, log } = this.#o;
    const present = new Set<string>();
    for (const claims of inventory.contested()) {
      const [first] = claims;
      const settled = claims.filter(({ uuid, host, cstate, runstate }) =>
        cstate === HostState.active && !PASSING.includes(runstate) &&
        !(runstate === Runstate.poweroff && formerHosts(uuid).includes(host))
      );
      if (!first || settled.length < 2 || settled.every(({ host }) => host !== monitor.uuid)) continue;
      const { uuid, name } = first;
      present.add(uuid);
      const since = this.#since.get(uuid) ?? timers.now();
      this.#since.set(uuid, since);
      if (timers.now() - since < GRACE_MS) continue;
      const hosts = settled.map(({ host }) => hostName(host)).sort();
      const reason = msg`VM "${name}" (${uuid}) is defined on hosts ${
        hosts.join(" and ")
      }; on the one that should not
          have it, run virsh undefine --keep-nvram --keep-tpm ${uuid}`;
      if (health.report(causeOf(uuid), { code: "vm_defined_twice", subject: `vm:${uuid}`, reason })) {
        log.error("a VM is defined on two hosts", { vm: uuid, reason: String(reason) });
      }
    }
    for (const uuid of this.#since.keys()) {
      if (present.has(uuid)) continue;
      this.#since.delete(uuid);
      if (health.clear(causeOf(uuid))) log.info("a VM is defined on one host again", { vm: uuid });
    }
  }
}

/** The states of a VM that is arriving or leaving, or whose state is unknown. */
const PASSING: readonly Runstate[] = [Runstate.migrating, Runstate.startup, Runstate.none, Runstate.deleted];

function causeOf(vm: string): string {
  return `VM ${vm} on two hosts`;
}
