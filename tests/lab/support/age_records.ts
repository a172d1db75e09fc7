// SPDX-License-Identifier: GPL-2.0-or-later
import type { LabHost } from "../../../scripts/lab/host.ts";
import { find } from "../../../scripts/lab/images.ts";

/**
 * Makes all records on the shared storage older than the time for which they count by themselves.
 * @param storage where the host has mounted it
 */
export async function ageRecords(host: LabHost, storage = "/vms"): Promise<void> {
  // Hosts may just be replacing some of them.
  const old = ["-exec", "touch", "--no-create", "-d", "10 minutes ago", "{}", "+"];
  const records = ["-name", "*.json", "-not", "-name", "storage.json"]; // by that the storage is known
  await find(host, `${storage}/.virtxd`, ...records, ...old);
}
