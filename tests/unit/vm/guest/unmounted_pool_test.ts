// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { type LibvirtReason, VirtxError } from "../../../../lib/model/error.ts";
import { blamingUnmountedPool } from "../../../../lib/vm/guest/unmounted_pool.ts";
import { Mounted } from "../../../support/mounted.ts";
import { SharedStorage } from "../../../support/shared_storage.ts";

Deno.test("a start that misses a file names the pool that is not mounted", async () => {
  await using shared = await SharedStorage.create();
  const { pools } = shared.storage();
  const message = "Cannot access storage file '/vms/ds/safe/web/a.qcow2' (as uid:64055, gid:64055): " +
    "No such file or directory";
  const error = new VirtxError("refused", message, { libvirt: { message } as LibvirtReason });
  const explained = (): Promise<unknown> => blamingUnmountedPool(error, pools, "Cannot start");
  await Deno.mkdir(shared.at("/vms/ds/safe"));
  {
    await using _mount = await Mounted.tmpfs(shared.at("/vms/ds/safe"));
    assert.equal(await explained(), error);
  }
  await assert.rejects(Promise.reject(await explained()), {
    code: "refused",
    libvirt: error.libvirt,
    message: /^Cannot start with disk .*: no file system is mounted at "\/vms\/ds\/safe"/,
  });
});
