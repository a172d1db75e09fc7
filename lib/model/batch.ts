// SPDX-License-Identifier: GPL-2.0-or-later

/** How many VMs one batch can have. */
export const BATCH_MAX = 10_000;

export const START_ROUTE = "POST /vms/{uuid}/runstate/boot";
export const STOP_ROUTE = "DELETE /vms/{uuid}/runstate/boot";
export const MIGRATE_ROUTE = "POST /vms/{uuid}/runstate/migrate";

/** What a batch may still begin after a restart of virtxd. */
export const RESUMABLE_ROUTES = [
  START_ROUTE,
  STOP_ROUTE,
  "POST /vms/{uuid}/runstate/restart",
  "POST /vms/{uuid}/runstate/pause",
  "DELETE /vms/{uuid}/runstate/pause",
  MIGRATE_ROUTE,
] as const;

/** The others cannot be undone, or rest on what the user knew at the time, such as that a site is down. */
export const BATCH_ROUTES = [
  ...RESUMABLE_ROUTES,
  "POST /vms/{uuid}/runstate/reset",
  "DELETE /vms/{uuid}",
  "POST /vms/{uuid}/switchover",
  "POST /replicas/{uuid}/promote",
] as const;
export type BatchRoute = (typeof BATCH_ROUTES)[number];

export const BATCH_ITEM_STATES = [
  "waiting",
  "running",
  "stopping",
  "completed",
  "failed",
  "skipped",
] as const;

/** Whether a batch has finished with a VM. */
export function isSettled({ state }: { readonly state?: string | undefined }): boolean {
  return state === "completed" || state === "failed" || state === "skipped";
}
