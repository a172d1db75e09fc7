// SPDX-License-Identifier: GPL-2.0-or-later
import type { DiskUsage } from "../model/disk_usage.ts";
import { fieldsOf } from "./fields.ts";
import type { Server } from "./server.ts";

/** What the disks of a VM take on the storage. */
export async function measureDisks(server: Server, vm: string): Promise<readonly DiskUsage[]> {
  const list = fieldsOf((await server.request("GET", `/vms/${vm}/disks`)).body, "the list of disks");
  return list.list("items").map((item) => ({
    path: item.text("path"),
    size: item.number("size"),
    physical: item.number("physical"),
    snapshots: item.number("snapshots"),
  }));
}
