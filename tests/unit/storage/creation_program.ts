// SPDX-License-Identifier: GPL-2.0-or-later
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { Libc } from "../../../lib/posix/libc.ts";
import { Storage } from "../../../lib/storage/host/storage.ts";
import { localTree } from "../../support/local_tree.ts";
import { diskAt } from "../../support/shared_storage.ts";
import { numberedUuid } from "../../support/vm_info.ts";

/** Creates a disk in a process of its own, which creation_test.ts traces or confines. */

const [root, path] = Deno.args;
if (!root || !path) throw new Error("usage: creation_program.ts ROOT PATH");
using libc = Libc.open();
const storage = new Storage({
  libc,
  tree: localTree(root, libc),
  hostUuid: numberedUuid(8),
  blockDevices: [],
  log: silentLogger,
});
const disk = diskAt(path);
const created = await storage.disks.plan(disk, "tag");
await storage.disks.provision(created, disk);
await storage.disks.commit(created);
