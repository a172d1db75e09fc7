// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { mountsIn, mountsParser, nfsLeaseSeconds } from "../../../lib/posix/mounts.ts";

Deno.test("the list of mounts is only parsed again when it has changed", () => {
  const parse = mountsParser();
  const text = "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n";
  assert.equal(parse(text), parse(text));
  const more = `${text}2 1 0:53 / /vms rw - nfs4 filer:/vms rw\n`;
  assert.deepEqual(parse(more).map(({ path }) => path), ["/", "/vms"]);
});

Deno.test("a mount is read with what is mounted there, also if a name has spaces", () => {
  const text =
    "36 21 0:50 / /vms/ds/fast\\040pool rw,relatime shared:20 - nfs4 nas:/my\\040vms rw,vers=4.2\n";
  assert.deepEqual(mountsIn(`${text}garbage\n`), [
    {
      id: "36",
      device: "0:50",
      root: "/",
      path: "/vms/ds/fast pool",
      type: "nfs4",
      source: "nas:/my vms",
      options: ["rw", "vers=4.2"],
    },
  ]);
});

Deno.test("the kernel tells after how long an NFSv4 server frees the locks of a lost host", () => {
  const stats = [
    "device /dev/sda1 mounted on / with fstype ext4",
    "device nas:/vms mounted on /vms with fstype nfs4 statvers=1.1",
    "\topts:\trw,vers=4.2,hard",
    "\tnfsv4:\tbm0=0xfdffbfff,bm1=0x40f9be3e,acl=0x3,sessions,pnfs=not configured,lease_time=15,lease_expired=0",
    "device nas:/old mounted on /vms/ds/old\\040one with fstype nfs statvers=1.1",
    "\topts:\trw,vers=3,hard",
    "",
  ].join("\n");
  assert.equal(nfsLeaseSeconds("/vms", stats), 15);
  for (const path of ["/", "/vms/ds/old one", "/vms/ds"]) {
    assert.equal(nfsLeaseSeconds(path, stats), undefined);
  }
  assert.equal(nfsLeaseSeconds("/vms", ""), undefined);
});
