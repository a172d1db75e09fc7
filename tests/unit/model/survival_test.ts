// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { survivalInPool, survivalInTarget } from "../../../lib/model/storage/survival.ts";

const POOLS = [
  { path: "/vms", kind: "local", source: "/dev/sda2" },
  { path: "/vms/ds/bound", kind: "local", source: "/dev/sda2" },
  { path: "/vms/ds/usb", kind: "local", source: "/dev/sdb1" },
  { path: "/vms/ds/nas", kind: "nfs", source: "nas1:/disks" },
  { path: "/vms/ds/nas-backups", kind: "nfs", source: "nas1:/backups" },
  { path: "/vms/ds/far", kind: "nfs", source: "[2001:db8::7]:/backups" },
] as const;

Deno.test("survivalInPool credits a backup only with what its pool does not share with the disks", () => {
  const local = "/vms/ds/web/disk0.qcow2";
  const onNas = "/vms/ds/nas/web/disk0.qcow2";
  for (
    const [pool, disks, expected] of [
      ["/vms", [local], "deletion"],
      ["/vms/ds/bound", [local], "deletion"],
      ["/vms/ds/unknown", [local], "deletion"],
      ["/vms/ds/usb", [local], "pool"],
      ["/vms", [onNas], "pool"],
      ["/vms", ["/dev/vg/web"], "pool"],
      ["/vms/ds/nas", [local], "server"],
      ["/vms/ds/nas", [local, onNas], "deletion"],
      ["/vms/ds/nas-backups", [onNas], "pool"],
      ["/vms/ds/far", [local, onNas], "server"],
    ] as const
  ) assert.equal(survivalInPool(pool, disks, POOLS), expected, `${pool} for ${disks}`);
});

Deno.test("survivalInTarget withstands an attacker only under a lock that is confirmed", () => {
  const url = "s3:https://s3.example.org/bucket";
  assert.equal(survivalInTarget({ url, lockdays: 7, lockeduntil: 11 }, 10), "attack");
  assert.equal(survivalInTarget({ url, lockdays: 7, lockeduntil: 10 }, 10), "server");
  assert.equal(survivalInTarget({ url }, 10), "server");
  assert.equal(survivalInTarget({ url: "/mnt/offsite" }, 10), "deletion");
});
