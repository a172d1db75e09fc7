// SPDX-License-Identifier: GPL-2.0-or-later
import { Libc } from "../../../lib/posix/libc.ts";
import type { CreatedDisk } from "../../../lib/storage/drivers/driver.ts";
import type { FileMark } from "../../../lib/storage/drivers/file_mark.ts";
import { killAtPoint } from "../../support/killed.ts";
import { diskAt } from "../../support/shared_storage.ts";
import { deleteDisk, type DriverSite, storageAt } from "../../support/storage_drivers.ts";

/** Takes one step of a disk's life cycle, to be killed on the way: driver_contract_test.ts. */

const [point, step, json = ""] = Deno.args;
const { site, created, mark }: { site: DriverSite; created: CreatedDisk; mark: FileMark } = JSON.parse(json);
using libc = Libc.open();
const storage = storageAt(site, libc, killAtPoint(Number(point)));
await using _drivers = storage.network.drivers;
if (step === "create") await storage.disks.provision(created, diskAt(created.path));
else if (step === "commit" || step === "undo") await storage.disks[step](created);
else if (step === "resize") await storage.disks.resize({ ...diskAt(created.path), size: 32 });
else await deleteDisk(storage, created.path, mark);
