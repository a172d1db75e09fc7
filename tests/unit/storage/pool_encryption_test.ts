// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { VirtxError } from "../../../lib/model/error.ts";
import type { Mount } from "../../../lib/posix/mounts.ts";
import { encryptionOf } from "../../../lib/storage/pool_encryption.ts";

/** A block device as sysfs shows it. */
interface Device {
  readonly name: string;
  readonly uuid?: string;
  readonly slaves?: readonly Device[];
  /** For a partition. */
  readonly disk?: Device;
}

const MOUNT: Mount = {
  id: "1",
  device: "8:0",
  root: "/",
  path: "/a",
  type: "ext4",
  source: "t/a",
  options: [],
};

function sysfs(top?: Device): Parameters<typeof encryptionOf>[0] {
  const files = new Map<string, string>();
  const slaves = new Map<string, readonly string[]>();
  const add = (at: string, { name, uuid, disk, slaves: below = [] }: Device): void => {
    files.set(`${at}/uevent`, `MAJOR=8\nDEVNAME=${name}\n`);
    if (uuid) files.set(`${at}/dm/uuid`, uuid);
    if (disk) files.set(`${at}/partition`, "1\n");
    if (disk) add(`${at}/..`, disk);
    slaves.set(`${at}/slaves`, below.map((one) => one.name));
    for (const one of below) add(`${at}/slaves/${one.name}`, one);
  };
  if (top) add("/sys/dev/block/8:0", top);
  return { findKernelFile: (path) => files.get(path), kernelNames: (path) => slaves.get(path) ?? [] };
}

Deno.test("encryptionOf finds dm-crypt only if it is below all of a device", async () => {
  const disk = { name: "sda" };
  const luks = { name: "dm-0", uuid: "CRYPT-LUKS2-0123-vault", slaves: [disk] };
  const volume = (...slaves: Device[]): Device => ({ name: "dm-9", uuid: "LVM-abc", slaves });
  const cases: readonly (readonly [Device | undefined, string])[] = [
    [luks, "dm-crypt"],
    [volume(luks, { ...luks, name: "dm-1" }), "dm-crypt"],
    [{ name: "md0p1", disk: { name: "md0", slaves: [luks] } }, "dm-crypt"],
    [volume(luks, { name: "sdb" }), "none"],
    [{ ...luks, uuid: "CRYPT-INTEGRITY-sums" }, "none"],
    [{ name: "sda1", disk }, "none"],
    [volume(luks, { name: "loop0" }), "unknown"],
    [undefined, "unknown"],
  ];
  for (const [device, expected] of cases) {
    assert.equal(await encryptionOf(sysfs(device), MOUNT), expected, JSON.stringify(device));
  }
});

Deno.test("encryptionOf believes ZFS only if it names a cipher, and gocryptfs only in forward mode", async () => {
  const ofZfs = (stdout: string) =>
    encryptionOf(
      sysfs(),
      { ...MOUNT, type: "zfs" },
      () =>
        stdout
          ? Promise.resolve({ code: 0, signal: null, stdout, stderr: "" })
          : Promise.reject(new VirtxError("conflict", "there is no zfs")),
    );
  assert.deepEqual(await Promise.all(["aes-256-gcm\n", "off\n", ""].map(ofZfs)), [
    "zfs",
    "unknown",
    "unknown",
  ]);
  const types = ["fuse.gocryptfs", "fuse.gocryptfs-reverse", "nfs4"];
  const found = await Promise.all(types.map((type) => encryptionOf(sysfs(), { ...MOUNT, type })));
  assert.deepEqual(found, ["gocryptfs", "unknown", "unknown"]);
});
