// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { mountOf } from "../../../lib/posix/mounts.ts";
import { leaseTimingFlaw } from "../../../lib/storage/mount_flaws.ts";

Deno.test("leases on CephFS need an I/O timeout that outlasts the eviction of a dead host", () => {
  const flaw = (type: string, seconds?: number) =>
    leaseTimingFlaw(mountOf("/vms", `1 0 0:1 / /vms rw - ${type} a rw`), seconds);
  for (const type of ["ceph", "fuse.ceph-fuse"]) {
    assert.match(flaw(type, 19) ?? "", /lease-io-timeout = 19.*at least 20/);
    assert.deepEqual([flaw(type, 20), flaw(type)], [undefined, undefined]);
  }
  assert.equal(flaw("nfs4", 1), undefined);
});
