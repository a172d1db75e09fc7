// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostSettingsListItemMaintenance } from "../../model/api.gen.ts";
import { useJson } from "./answers.ts";

const REFRESH_MS = 15_000;

/** By the UUID of the host. */
export type Maintenances = ReadonlyMap<string, HostSettingsListItemMaintenance>;

/** The hosts that are in maintenance. Their records do not tell, so this is polled. */
export function useMaintenances(): Maintenances {
  const { items = [] } = useJson("GET /placement/hosts", {}, { everyMs: REFRESH_MS }).value ?? {};
  return new Map(items.flatMap(({ host, maintenance }) => maintenance ? [[host, maintenance]] : []));
}
