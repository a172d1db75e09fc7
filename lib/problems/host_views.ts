// SPDX-License-Identifier: GPL-2.0-or-later
/** Says of each host whether it can be asked for its problems, and how serious it is if not. */
import type { Inventory } from "../cluster/inventory/inventory.ts";
import type { HostCondition } from "../model/api.gen.ts";
import { virtxdAway } from "../model/cluster/host_condition.ts";
import { HostState } from "../model/enums.ts";
import type { Timers } from "../std/timers.ts";
import type { HostView } from "./problem_list.ts";

/** How long a host that has shut down in an orderly way may be rebooting. */
const REBOOT_MS = 600_000;

interface HostViewsOptions {
  readonly self: string;
  readonly inventory: Pick<Inventory, "hosts" | "watch">;
  readonly conditionsOf: (host: string) => readonly HostCondition[];
  readonly digestOf: (host: string) => number | undefined;
  /** The settings of the hosts, by UUID. */
  readonly settings: () => ReadonlyMap<string, { readonly maintenance?: unknown }>;
  readonly timers: Pick<Timers, "now">;
}

export class HostViews implements Disposable {
  readonly #o: HostViewsOptions;
  /** Since when each host is not active, by the monotonic clock. */
  readonly #downSince = new Map<string, number>();
  readonly #watch: Disposable;

  constructor(options: HostViewsOptions) {
    this.#o = options;
    // The time runs from the shutdown, although nobody may ask for the list until much later.
    this.#watch = options.inventory.watch({
      host: (uuid, host) => {
        if (host === undefined || host.cstate === HostState.active) this.#downSince.delete(uuid);
        else this.#downSince.getOrInsert(uuid, options.timers.now());
      },
    });
  }

  [Symbol.dispose](): void {
    this.#watch[Symbol.dispose]();
  }

  all(): HostView[] {
    const { self, inventory, conditionsOf, digestOf, timers } = this.#o;
    const settings = this.#o.settings();
    return Array.from(inventory.hosts(), ({ uuid, def: { name }, cstate, ts }): HostView => {
      const conditions = conditionsOf(uuid);
      const isInMaintenance = settings.get(uuid)?.maintenance !== undefined;
      const view = { uuid, name, conditions, digest: digestOf(uuid), isInMaintenance };
      const isMachineUp = cstate === HostState.active;
      if (uuid === self || isMachineUp && !virtxdAway(conditions)) return view;
      const { reason, since } = conditions[0] ??
        { reason: "it is shut down, or has left the cluster", since: ts };
      const mayBeRebooting = conditions.length === 0 &&
        timers.now() - this.#downSince.getOrInsert(uuid, timers.now()) < REBOOT_MS;
      const severity = isInMaintenance || mayBeRebooting ? "warning" : "critical";
      return { ...view, isMachineUp, down: { reason, since, severity } };
    });
  }
}
