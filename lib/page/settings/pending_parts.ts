// SPDX-License-Identifier: GPL-2.0-or-later
import type { PendingChange } from "../../model/live_edit.ts";
import { entryOf, HARDWARE_FIELDS } from "../../model/vm_fields.ts";
import { diskPart, nicPart } from "./hardware_parts.ts";

/** The parts of the fields that are not in the table of VM fields, by the start of their names. */
const PARTS: Readonly<Record<string, string>> = {
  cpudef: "cpu",
  memory: "memory",
  numa: "memory",
  machine: "machine",
  emulated: "machine",
  devices: "machine",
  genid: "machine",
  os: "machine",
  tpm: "machine",
  name: "general",
  description: "general",
  osdisk: "startup",
  boot_order: "startup",
  network_boot: "startup",
  on_io_error: "failures",
  watchdog: "failures",
  cloud_init: "cloud-init",
};

/** The part in whose row a pending change belongs, see hardware_parts.ts. A removed device has none. */
export function partOfChange({ field, device }: PendingChange): string | undefined {
  if (device) return field === "disks" ? diskPart({ path: device }) : nicPart({ mac: device });
  const name = HARDWARE_FIELDS.find((one) => one === field);
  return (name && entryOf(name).form?.section.toLowerCase()) ?? PARTS[field.split(".")[0] ?? ""];
}
