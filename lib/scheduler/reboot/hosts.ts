// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import type { Drain, DrainedVm, DrainOptions } from "../../model/cluster/drain.ts";
import { HostState } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import type { HostSettingsRecords } from "../../registry/host_settings.ts";
import { byName } from "../../std/by_name.ts";
import type { OtherHosts } from "../../vm/interfaces/other_hosts.ts";
import { DrainSchema } from "../../wire/drains.ts";
import type { Drains } from "../drain/drains.ts";

/** A preview asks the targets about each VM. */
const PREVIEW_MS = 300_000;
const REQUEST_MS = 30_000;

/** What a rolling reboot needs of the hosts. Requests throw what the host answers, or that it does not. */
export interface RebootedHosts {
  /** The UUID of this host. */
  readonly self: string;
  /** By name. @throws VirtxError inventory_incomplete */
  all(): readonly { readonly host: string; readonly name: string }[];
  /** Why a host cannot be relied on now. */
  whyUnfit(host: string): string | undefined;
  isInMaintenance(host: string): Promise<boolean>;
  preview(host: string, options: DrainOptions, by: string): Promise<readonly DrainedVm[]>;
  drain(host: string, options: DrainOptions, by: string): Promise<void>;
  /** Undefined if it was never drained. */
  lastDrain(host: string): Promise<Drain | undefined>;
}

interface RebootedHostsOptions {
  readonly self: string;
  readonly inventory: Pick<Inventory, "host" | "hosts">;
  readonly hostSettings: Pick<HostSettingsRecords, "of">;
  readonly others: OtherHosts;
  readonly drains: () => Promise<Drains>;
  readonly preview: (options: DrainOptions) => Promise<readonly DrainedVm[]>;
}

/** Other hosts get the requests of an ordinary drain. */
export function rebootedHosts(o: RebootedHostsOptions): RebootedHosts {
  const { self, inventory, hostSettings, others, drains } = o;
  const post = (host: string, query: string, body: DrainOptions, by: string, timeoutMs: number) =>
    others.ask(host, { method: "POST", path: pathOf(host) + query, body, by, role: "admin", timeoutMs });
  return {
    self,
    all() {
      if (!others.areKnown) throw new VirtxError("inventory_incomplete", "not all hosts are known yet");
      return Array.from(inventory.hosts(), ({ uuid, def }) => ({ host: uuid, name: def.name })).sort(byName);
    },
    whyUnfit(host) {
      const known = inventory.host(host);
      return known?.cstate === HostState.active ? known.conditions?.[0]?.reason : "it is not active";
    },
    isInMaintenance: async (host) => (await hostSettings.of(host)).maintenance !== undefined,
    async preview(host, options, by) {
      if (host === self) return await o.preview(options);
      const answer = await post(host, "?dry_run=true", options, by, PREVIEW_MS);
      return understood(DrainSchema.pick({ vms: true }).safeParse(answer).data).vms;
    },
    async drain(host, options, by) {
      await (host === self ? (await drains()).drain(options, by) : post(host, "", options, by, REQUEST_MS));
    },
    async lastDrain(host) {
      try {
        if (host === self) return (await drains()).report();
        const answer = await others.ask(host, { method: "GET", path: pathOf(host), timeoutMs: REQUEST_MS });
        return understood(DrainSchema.safeParse(answer).data);
      } catch (error) {
        if (error instanceof VirtxError && error.code === "not_found") return undefined;
        throw error;
      }
    },
  };
}

function pathOf(host: string): string {
  return `/hosts/${host}/drain`;
}

function understood<T>(answer: T | undefined): T {
  if (answer !== undefined) return answer;
  throw new VirtxError("conflict", "its answer about its drain is not valid");
}
