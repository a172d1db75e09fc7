// SPDX-License-Identifier: GPL-2.0-or-later
import { HOST_EVENTS, VM_EVENTS } from "../../model/simulate/scenario.ts";

function commented(events: Readonly<Record<string, string>>): string {
  return Object.entries(events).map(([kind, text]) => `#   ${kind.padEnd(17)}${text}`).join("\n");
}

/** A scenario that explains all fields. */
export const EXAMPLE = `# A scenario for virtx simulate. Only hosts, vms and events must be given.
io_timeout: 2              # of sanlock; by default 10
watchdog_fire_timeout: 30  # by default 60
watchdog: true
fence_devices: false
boot: 60s                  # from power to a running virtxd

hosts:                     # memory is 64GiB by default; "old: true" is a virtxd without high availability
  - {name: virt1, memory: 16GiB}
  - {name: virt2, memory: 16GiB}
  - virt3

# All VMs have high availability, and run at first. They can also have max_restarts, max_host_losses,
# start_order, start_delay, affinity, and "leased: false" for a guest started before leases were set up.
vms:
  - {name: db1, host: virt2, memory: 8GiB, priority: 10}
  - {name: web1, host: virt2, memory: 2GiB, order: 1, anti_affinity: web}
  - {name: web2, host: virt1, memory: 2GiB, order: 1, anti_affinity: web}

events:                    # without "for" a fault never ends
  - {at: 10s, what: network-cut, host: virt1, for: 1m}
  - {at: 2m, what: power-cut, host: virt2, for: 3m}
  - {at: 8m, what: guest-crash, vm: web2}

# With "host", which is a name, a list or all. storage-slow, promises-late and clock-jump need "by: 20s".
# The host ...
${commented(HOST_EVENTS)}
# With "vm". A migration needs the "host" to which it goes. The VM ...
${commented(VM_EVENTS)}
# With "for" only:
#   ha-freeze        no VM is restarted
`;
