// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostFault } from "../model/cluster/host_condition.ts";
import { regularly } from "../std/regularly.ts";
import type { LocalHost } from "./local_host.ts";
import type { SharedStorage } from "./shared_storage.ts";

/** How often the parts are checked. */
const LOOK_MS = 1_000;
/** A part counts as away after this many checks in a row. That is longer than a restart of libvirtd takes. */
const LOOKS = 3;

/** Something on which this host depends. */
export interface Footing {
  readonly part: HostFault;
  /** Must answer from memory. */
  readonly isAway: () => boolean;
}

/** The libvirt and the storage of this host. */
export function footingsOf(
  { hypervisor, monitor, files, mount }: LocalHost & SharedStorage,
): readonly Footing[] {
  return [
    { part: "libvirt", isAway: () => !hypervisor.connected || monitor.staleSince !== undefined },
    { part: "storage", isAway: () => (files.refusal() ?? mount.refusal) !== undefined },
  ];
}

/** Reports which parts are away, periodically. Disposing the result stops that. */
export function followFaults(
  footings: readonly Footing[],
  tell: (faults: readonly HostFault[]) => void,
): Disposable {
  const away = new Map<HostFault, number>();
  return regularly(LOOK_MS, () => {
    for (const { part, isAway } of footings) away.set(part, isAway() ? (away.get(part) ?? 0) + 1 : 0);
    tell(footings.flatMap(({ part }) => (away.get(part) ?? 0) >= LOOKS ? [part] : []));
  });
}
